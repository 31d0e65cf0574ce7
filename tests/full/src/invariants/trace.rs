//! The trace of a violation: the events of its partition, starting where the affected record first
//! appears.

use super::checkers::Violation;
use super::history::{Entry, Event, History, Log, PlacedBatch};

/// The maximum number of lines in a trace. The middle of a longer trace is omitted.
const LINES_MAX: usize = 40;

/// Lists the events that led to a violation, one per line.
pub(crate) fn trace_of(history: &History, violation: &Violation) -> Vec<String> {
    let entries = &history.entries()[..=violation.entry];
    let (log, offset) = match violation.place {
        Some((log, offset)) => (Some(log), offset),
        None => (None, None),
    };
    let first = entries.iter().position(|entry| touches(&entry.event, log, offset));
    // Start the trace at the beginning of that event's epoch.
    let owned =
        |entry: &Entry| matches!(entry.event, Event::Owns { log: owned, .. } if Some(owned) == log);
    let first = first.unwrap_or(0);
    let start = entries[..=first].iter().rposition(owned).unwrap_or(first);
    let relevant = entries[start..].iter().filter(|entry| is_relevant(&entry.event, log, offset));
    let lines: Vec<String> = relevant
        .map(|entry| format!("{:>11.6}s {}", entry.at.as_secs_f64(), entry.event))
        .collect();
    shorten(lines)
}

fn is_relevant(event: &Event, log: Option<Log>, offset: Option<u64>) -> bool {
    match event {
        Event::Note(_) | Event::ClocksStopped { .. } => true,
        Event::Applied { .. } | Event::AppendRequested { .. } | Event::Listed { .. } => {
            log.is_none()
        }
        Event::Acknowledged { .. } | Event::Read { .. } | Event::WholeLog { .. } => {
            offset.is_some() && touches(event, log, offset)
        }
        _ => event.log() == log,
    }
}

/// Whether an event concerns the offset or, without an offset, the partition.
fn touches(event: &Event, log: Option<Log>, offset: Option<u64>) -> bool {
    if event.log() != log {
        return false;
    }
    let Some(offset) = offset else { return true };
    let covers = |placed: &PlacedBatch| (placed.start..placed.end).contains(&offset);
    match event {
        Event::Acknowledged { placed, .. } => covers(placed),
        Event::Read { found, .. } | Event::WholeLog { found, .. } => {
            found.batches.iter().any(covers) || found.committed <= offset
        }
        _ => false,
    }
}

fn shorten(mut lines: Vec<String>) -> Vec<String> {
    if let Some(omitted) = lines.len().checked_sub(LINES_MAX).filter(|omitted| *omitted > 0) {
        let middle = LINES_MAX / 2;
        lines.splice(middle..middle + omitted, [format!("... {omitted} more ...")]);
    }
    lines
}
