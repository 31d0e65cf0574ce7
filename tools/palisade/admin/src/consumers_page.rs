//! Formats the queues and consumer groups of `palisade status`.

use std::time::Duration;

use palisade_process::quantities::counted;
use palisade_sidecar::types::{Consumers, GroupSummary, QueueSummary};

/// The most queues, and the most groups, that are listed.
const LISTED_MAX: usize = 10;

/// Returns no text for a cluster without queues and groups.
pub(super) fn consumers_page(consumers: &Consumers) -> String {
    let queue = |QueueSummary { name, counts, partitions_counted, .. }: &QueueSummary| {
        if *partitions_counted == 0 {
            return format!("{name}: no owner reports its counts");
        }
        let age = |ms: u64| humantime::format_duration(Duration::from_secs(ms / 1000));
        let oldest = counts.oldest_age_ms.map(|ms| format!(", oldest {}", age(ms)));
        let ready = counts.ready;
        let in_flight = counts.in_flight;
        let delayed = counts.delayed;
        let dead = counts.dead;
        format!(
            "{name}: {ready} ready, {in_flight} in flight, {delayed} delayed, {dead} dead{}",
            oldest.unwrap_or_default()
        )
    };
    let group = |GroupSummary { stream, group, lag, .. }: &GroupSummary| {
        format!("{group} of {stream}: {} behind", counted(*lag, "record"))
    };
    section("Queues", consumers.queues.iter().map(queue))
        + &section("Consumer groups", consumers.groups.iter().map(group))
}

fn section(title: &str, lines: impl ExactSizeIterator<Item = String>) -> String {
    let more = (lines.len() > LISTED_MAX).then(|| "and more".to_owned());
    let lines: Vec<_> = lines.take(LISTED_MAX).chain(more).collect();
    if lines.is_empty() { String::new() } else { format!("\n{title}:\n  {}\n", lines.join("\n  ")) }
}
