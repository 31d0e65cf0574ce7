//! Formats `palisade status --watch` for a terminal: one page that fits the screen, with the events
//! since the command started. Does no I/O.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::time::Duration;

use palisade_process::quantities::counted;
use palisade_sidecar::admin::{StatusReport, Verdict};

use super::status_page::{GREEN, PLAIN, RED, bytes, counts, nodes, time, voters};
use super::verdict_page::{details, headline};

/// The maximum number of events to keep.
const EVENTS_MAX: usize = 100;
/// The number of events that are always shown, even if the rest of the page has to be cut.
const EVENTS_SHOWN: usize = 6;
/// The number of samples in a plot. Each refresh adds one.
const SAMPLES_MAX: usize = 40;
/// The characters of a plot, from lowest to highest.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The latest status, and the history since the command started.
#[derive(Debug, Default)]
pub(super) struct WatchPage {
    last: Option<StatusReport>,
    verdict: Option<Verdict>,
    /// The error of the last request, if it failed.
    last_error: Option<String>,
    /// The events with their times, newest first.
    events: VecDeque<(Duration, String)>,
    /// Bytes appended, bytes read and metadata changes per second, newest last.
    samples: VecDeque<[u64; 3]>,
}

impl WatchPage {
    /// Records a status or the error of a failed request. `at` is the time since the command
    /// started.
    pub(super) fn update(&mut self, response: Result<StatusReport, String>, at: Duration) {
        let status = match response {
            Ok(status) => status,
            Err(reason) => {
                if self.last_error.is_none() {
                    self.note(at, "no response".to_owned());
                }
                self.last_error = Some(reason);
                return;
            }
        };
        if self.last_error.take().is_some() {
            self.note(at, format!("{} is responding", status.seen_by));
        }
        let changes = self.last.as_ref().map(|last| changes(last, &status)).unwrap_or_default();
        changes.into_iter().for_each(|change| self.note(at, change));
        let data = status.load.data.as_ref();
        let records = data.map_or((0, 0), |it| (it.append_bytes_per_s, it.read_bytes_per_s));
        self.samples.push_back([records.0, records.1, status.load.metadata.changes_per_s]);
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.last = Some(status);
    }

    pub(super) fn set_verdict(&mut self, verdict: Option<Verdict>) {
        self.verdict = verdict;
    }

    fn note(&mut self, at: Duration, what: String) {
        self.events.push_front((at, what));
        self.events.truncate(EVENTS_MAX);
    }

    /// Returns the lines of the page, cut to the width and height of the terminal.
    pub(super) fn lines(&self, at: Duration, width: usize, height: usize) -> Vec<String> {
        let mut lines = self.body();
        let events = self.events.len().min(EVENTS_SHOWN);
        let room = height.saturating_sub(events + 2);
        if lines.len() > room {
            let more = lines.len() - room + 1;
            lines.truncate(room.saturating_sub(1));
            lines.push(format!(
                "... {more} more lines: enlarge the terminal, or run `palisade status`"
            ));
        }
        if events > 0 {
            lines.extend([String::new(), "events".to_owned()]);
        }
        let room = height.saturating_sub(lines.len());
        lines.extend(self.events.iter().take(room).map(|(when, what)| {
            format!("  {:>8} ago  {what}", time(millis(at.saturating_sub(*when))))
        }));
        lines.truncate(height);
        lines.into_iter().map(|line| truncate_line(&line, width)).collect()
    }

    fn body(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(reason) = &self.last_error {
            lines.push(format!("{RED}NO ANSWER{PLAIN}: {reason}"));
            lines.push("  showing the last known status".to_owned());
        }
        let Some(status) = &self.last else { return lines };
        lines.push(headline(self.verdict.as_ref(), true));
        let majority = &status.majority;
        let (colour, word) = if majority.held { (GREEN, "HELD") } else { (RED, "LOST") };
        lines.push(format!("{colour}metadata majority {word}{PLAIN}: {}", counts(majority)));
        let leader = majority.leader.as_ref();
        let leader = leader.map_or("no leader".to_owned(), |leader| format!("leader {leader}"));
        let since = time(majority.leader_since_ms);
        lines.push(format!("  {leader} for {since}, as seen by {}", status.seen_by));
        if let Some(left) = majority.drill_ms_left {
            lines.push(format!("  THIS IS A DRILL; it ends automatically in {}", time(left)));
        }
        for (word, list) in [("stops now", &status.stops), ("continues", &status.continues)] {
            if !list.is_empty() {
                lines.extend([String::new(), word.to_owned()]);
                lines.extend(list.iter().map(|line| format!("  {line}")));
            }
        }
        lines.extend(details(self.verdict.as_ref()));
        lines.push(String::new());
        let now = self.samples.back().copied().unwrap_or_default();
        for (place, name) in ["records in", "records out", "changes"].into_iter().enumerate() {
            let rate = if place < 2 { bytes(now[place]) } else { now[place].to_string() };
            let plot = plot(self.samples.iter().map(|sample| sample[place]));
            lines.push(format!("{name:<12}{plot:<SAMPLES_MAX$}  {rate}/s"));
        }
        lines.push(String::new());
        lines.extend(voters(status).to_string().lines().map(str::to_owned));
        if !status.nodes.is_empty() {
            lines.push(String::new());
            lines.extend(nodes(status).to_string().lines().map(str::to_owned));
        }
        lines
    }
}

/// Describes the differences between two consecutive reports.
fn changes(before: &StatusReport, now: &StatusReport) -> Vec<String> {
    let mut changes = Vec::new();
    match (before.majority.held, now.majority.held) {
        (true, false) => changes.push(format!("MAJORITY LOST: {}", counts(&now.majority))),
        (false, true) => changes.push("the majority is held again".to_owned()),
        _ => {}
    }
    match &now.majority.leader {
        Some(leader) if before.majority.leader.as_ref() != Some(leader) => {
            changes.push(format!("{leader} is the leader"));
        }
        _ => {}
    }
    for voter in &now.voters {
        let known = before.voters.iter().find(|known| known.name == voter.name);
        match known.map(|known| known.live) {
            Some(live) if live == voter.live => {}
            None => changes.push(format!("voter {} has joined", voter.name)),
            Some(_) if voter.live => changes.push(format!("voter {} is back", voter.name)),
            Some(_) => changes.push(format!("voter {} is down", voter.name)),
        }
    }
    for node in &now.nodes {
        let known = before.nodes.iter().find(|known| known.id == node.id);
        match known.map(|known| known.gone) {
            Some(gone) if gone == node.gone => {}
            None => changes.push(format!("node {} has registered", node.name)),
            Some(_) if node.gone => changes.push(format!("node {} is gone", node.name)),
            Some(_) => changes.push(format!("node {} is back", node.name)),
        }
    }
    let without_owner =
        |status: &StatusReport| status.policies.iter().map(|p| p.without_owner).sum::<u64>();
    match (without_owner(before), without_owner(now)) {
        (before, now) if before == now => {}
        (_, 0) => changes.push("every partition has an owner".to_owned()),
        (_, now) => changes.push(format!("{} without an owner", counted(now, "partition"))),
    }
    changes
}

/// Draws one bar per value, scaled so that the largest value has the full height.
fn plot(values: impl Iterator<Item = u64> + Clone) -> String {
    let highest = values.clone().max().unwrap_or(0).max(1);
    let last = BARS.len() as u64 - 1;
    let bar = |value: u64| {
        let height = (u128::from(value) * u128::from(last)).div_ceil(u128::from(highest));
        BARS[usize::try_from(height).unwrap_or(0)]
    };
    values.map(bar).collect()
}

/// Truncates a line to `width` characters. Colour codes do not count.
fn truncate_line(line: &str, width: usize) -> String {
    let mut text = String::new();
    let mut room = width;
    let mut is_colour = false;
    for character in line.chars() {
        is_colour |= character == '\x1b';
        if is_colour || room > 0 {
            text.push(character);
        }
        room -= usize::from(!is_colour && room > 0);
        is_colour &= character != 'm';
    }
    text
}

/// Returns the escape sequences that draw `lines` over the current screen without flicker.
pub(super) fn redraw(lines: &[String]) -> String {
    let mut text = String::from("\x1b[H");
    for (place, line) in lines.iter().enumerate() {
        let end = if place + 1 < lines.len() { "\r\n" } else { "" };
        // Writing to a `String` cannot fail.
        let _ = write!(text, "{line}\x1b[K{end}");
    }
    text + "\x1b[J"
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status_page::YELLOW;

    fn status(live: usize) -> StatusReport {
        let voter = |name: &str, live: bool| {
            serde_json::json!({
                "name": name, "address": "", "live": live, "last_contact_ms": 1,
            })
        };
        let status = serde_json::json!({
            "majority": {
                "held": live > 1, "live": live, "needed": 2, "margin": live as i64 - 2,
                "leader": null,
                "missing": [], "last_admitted_age_ms": 40, "leader_since_ms": 2500,
            },
            "continues": ["reads"], "stops": [], "nodes": [], "age_ms": 12, "seen_by": "v1",
            "voters": [voter("v1", true), voter("v2", live > 1), voter("v3", live > 2)],
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn events_are_listed_with_their_age_and_the_page_fits_the_terminal() {
        let mut page = WatchPage::default();
        let at = Duration::from_secs;
        page.update(Ok(status(3)), at(0));
        page.update(Ok(status(1)), at(10));
        page.update(Err("refused".to_owned()), at(11));

        let lines = page.lines(at(12), 60, 40);
        let text = lines.join("\n");
        assert!(text.contains("NO ANSWER") && text.contains("majority LOST"), "{text}");
        assert!(text.contains("2.0 s ago  MAJORITY LOST: 1 live, 2 needed"), "{text}");
        assert!(text.contains("voter v3 is down") && text.contains("no response"), "{text}");

        let small = page.lines(at(12), 20, 12);
        assert_eq!(small.len(), 12);
        assert!(small.iter().any(|line| line.starts_with("...")), "{small:?}");
        let plain = |line: &str| line.replace(RED, "").replace(YELLOW, "").replace(PLAIN, "");
        assert!(small.iter().all(|line| plain(line).chars().count() <= 20), "{small:?}");
    }

    #[test]
    fn plot_scales_to_the_maximum_and_shows_every_nonzero_value() {
        assert_eq!(plot([0, 1, 500, 1000].into_iter()), "▁▂▅█");
        assert_eq!(plot([0, 0].into_iter()), "▁▁");
    }
}
