//! Formats the status as text: the verdict, the majority, what is stopped, and then the rest. Does
//! no I/O.

use std::fmt::Write as _;

use comfy_table::Table;
use comfy_table::presets::NOTHING;
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{NodeEntry, StatusReport, Verdict};
use palisade_sidecar::types::{Duty, Job, Majority};

use crate::verdict_page::{details, headline};

/// The maximum number of nodes to list. The rest are only counted.
const NODES_MAX: usize = 20;

pub(super) const GREEN: &str = "\x1b[1;32m";
pub(super) const YELLOW: &str = "\x1b[1;33m";
pub(super) const RED: &str = "\x1b[1;31m";
pub(super) const PLAIN: &str = "\x1b[0m";

/// Formats the whole page, optionally with terminal colours.
pub(super) fn page(status: &StatusReport, verdict: Option<&Verdict>, with_colours: bool) -> String {
    let mut text = headline(verdict, with_colours) + "\n";
    let majority = &status.majority;
    let colour = if majority.held { GREEN } else { RED };
    let (begin, end) = if with_colours { (colour, PLAIN) } else { ("", "") };
    let word = if majority.held { "HELD" } else { "LOST" };
    // Writing to a `String` cannot fail.
    let _ = writeln!(
        text,
        "{begin}metadata majority {word}{end}: {}, as seen by {}",
        counts(majority),
        status.seen_by
    );
    let leader = match &majority.leader {
        Some(leader) => format!("leader {leader}"),
        None => "no leader".to_owned(),
    };
    let admitted = match majority.last_admitted_age_ms {
        Some(ms) => format!("last change admitted {} ago", time(ms)),
        None => "no change admitted yet".to_owned(),
    };
    let _ = writeln!(text, "  {leader} for {}; {admitted}", time(majority.leader_since_ms));
    if let Some(left) = majority.drill_ms_left {
        let _ = writeln!(text, "  THIS IS A DRILL; it ends automatically in {}", time(left));
    }
    for (word, sign, list) in
        [("stops now", "x", &status.stops), ("continues", "-", &status.continues)]
    {
        if !list.is_empty() {
            let _ = writeln!(text, "\n{word}");
            list.iter().for_each(|line| text.push_str(&format!("  {sign} {line}\n")));
        }
    }
    text.extend(details(verdict).into_iter().map(|line| line + "\n"));
    text.push_str(&faults(status));
    text.push_str(&load(status));
    let _ = writeln!(text, "\n{}", voters(status));
    if !status.nodes.is_empty() {
        let _ = writeln!(text, "\n{}", nodes(status));
    }
    let voters = match status.membership.index {
        None => return text + "\nthis process has no metadata yet\n",
        Some(0) => "the voters have not changed since the cluster was formed".to_owned(),
        Some(index) => format!("the voters last changed at index {index}"),
    };
    let _ = writeln!(text, "\nmetadata as of {} ago; {voters}", time(status.age_ms));
    text
}

pub(super) fn counts(majority: &Majority) -> String {
    let Majority { live, needed, margin, missing, .. } = majority;
    let missing = if missing.is_empty() {
        String::new()
    } else {
        format!("; missing {}", missing.join(", "))
    };
    match margin {
        ..0 => format!("{live} live, {needed} needed{missing}"),
        _ if !majority.held => {
            let lacks = match majority.leader {
                Some(_) => "changes are not being admitted",
                None => "there is no leader",
            };
            format!("{live} live, {needed} needed, but {lacks}{missing}")
        }
        0 => format!("{live} live, {needed} needed, no more may fail{missing}"),
        _ => format!("{live} live, {needed} needed, {margin} more may fail{missing}"),
    }
}

/// Lists what needs an operator's attention: offline replicas, and partitions that drained nodes
/// still own.
fn faults(status: &StatusReport) -> String {
    let failed = &status.failed_copies;
    let mut text = String::new();
    if failed.count > 0 {
        let _ = writeln!(text, "\noffline replicas");
        failed.first.iter().for_each(|copy| text.push_str(&format!("  ! {copy}\n")));
        let more = failed.count.saturating_sub(failed.first.len() as u64);
        if more > 0 {
            let _ = writeln!(text, "  and {more} more");
        }
    }
    text + &kept(&status.nodes)
}

/// Lists the partitions that drained nodes still own, with the reasons. Empty if there are none.
pub(super) fn kept(nodes: &[NodeEntry]) -> String {
    let keeping = nodes.iter().filter(|node| !node.keeps.is_empty());
    let lines = keeping.map(|node| {
        let kept = node.keeps.iter().map(|kept| format!("  ! {kept}\n"));
        format!("\n{} is drained but still has\n{}", node.name, kept.collect::<String>())
    });
    lines.collect()
}

fn load(status: &StatusReport) -> String {
    let load = &status.load;
    let strained = |job| if load.under_strain == Some(job) { "UNDER STRAIN: " } else { "" };
    let data = load.data.as_ref().map_or_else(
        || "no node has reported yet".to_owned(),
        |data| {
            format!(
                "{}{}/s in, {}/s out, {}, {} stored; {} % used of {}",
                strained(Job::Data),
                bytes(data.append_bytes_per_s),
                bytes(data.read_bytes_per_s),
                counted(data.connections, "connection"),
                bytes(data.stored_bytes),
                data.used_percent,
                data.tightest,
            )
        },
    );
    let metadata = &load.metadata;
    if metadata.tightest.is_empty() {
        return format!("\nload\n  records   {data}\n  metadata  no voter has reported yet\n");
    }
    format!(
        "\nload\n  records   {data}\n  metadata  {}{}, {}, {}, {}/s; {} % used of {}\n",
        strained(Job::Metadata),
        counted(metadata.streams, "stream"),
        counted(metadata.partitions, "partition"),
        counted(metadata.nodes, "node"),
        counted(metadata.changes_per_s, "change"),
        metadata.used_percent,
        metadata.tightest,
    )
}

pub(super) fn voters(status: &StatusReport) -> Table {
    let mut table = table(["voter", "", "last contact", "applied", "address"]);
    for voter in &status.voters {
        let state = match (voter.live, voter.leads) {
            (true, true) => "leads",
            (true, false) => "live",
            (false, _) if voter.refused.is_some() => "KEPT OUT",
            (false, _) => "AWAY",
        };
        let contact =
            voter.last_contact_ms.map_or("never".to_owned(), |ms| format!("{} ago", time(ms)));
        let applied = voter.applied_index.to_string();
        table.add_row([&voter.name, state, &contact, &applied, &voter.address]);
    }
    table
}

pub(super) fn nodes(status: &StatusReport) -> Table {
    let mut table = table(["node", "", "owns", "rack", "address"]);
    for node in status.nodes.iter().take(NODES_MAX) {
        let state = match node.duty {
            Duty::Retired => "retired",
            Duty::Waiting => "waits for `node admit`",
            _ if node.gone => "GONE",
            _ if node.silent => "SILENT",
            _ => "live",
        };
        let owns = counted(node.partitions_owned, "partition");
        table.add_row([&node.name, state, &owns, &node.rack, &node.data_address]);
    }
    let more = status.nodes.len().saturating_sub(NODES_MAX);
    if more > 0 {
        table.add_row([format!("and {more} more")]);
    }
    table
}

fn table(head: [&str; 5]) -> Table {
    let mut table = Table::new();
    table.load_preset(NOTHING);
    table.set_header(head);
    table
}

/// Formats milliseconds as `40 ms`, `2.5 s` or `12 min`.
pub(super) fn time(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}

/// Formats a size, for example as `12 MiB`.
pub(super) fn bytes(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = (0..units.len()).rev().find(|unit| bytes >> (10 * unit) > 0).unwrap_or(0);
    format!("{} {}", bytes >> (10 * unit), units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(live: usize) -> StatusReport {
        let majority = serde_json::json!({
            "held": live > 1, "live": live, "needed": 2, "margin": live as i64 - 2, "leader": null,
            "missing": ["v2", "v3"], "last_admitted_age_ms": 40, "leader_since_ms": 2500,
        });
        let status = serde_json::json!({
            "majority": majority, "continues": ["reads"], "stops": ["changes"],
            "voters": [], "nodes": [],
            "age_ms": 12, "seen_by": "v1",
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn the_majority_follows_the_verdict_and_then_what_stops() {
        let text = page(&status(1), Some(&Verdict::default()), false);

        assert!(
            text.contains("found\nmetadata majority LOST: 1 live, 2 needed; missing v2, v3"),
            "{text}"
        );
        assert!(text.find("stops now") < text.find("continues"));
        assert!(text.contains("no leader for 2.5 s") && !text.contains('\x1b'), "{text}");
        assert!(page(&status(2), None, true).contains("\x1b[1;32mmetadata majority HELD"));
    }

    #[test]
    fn live_majority_that_admits_nothing_shows_the_reason() {
        let leaderless = Majority { held: false, ..status(2).majority };
        let led = Majority { leader: Some("v1".into()), ..leaderless.clone() };

        assert!(counts(&leaderless).starts_with("2 live, 2 needed, but there is no leader;"));
        assert!(counts(&led).starts_with("2 live, 2 needed, but changes are not being admitted;"));
    }

    #[test]
    fn sizes_are_shown_in_the_largest_unit_that_fits() {
        assert_eq!(
            (bytes(0), bytes(1023), bytes(5 << 30)),
            ("0 B".into(), "1023 B".into(), "5 GiB".into())
        );
    }
}
