//! Formats the verdict with which `palisade status` begins. Does no I/O.

use palisade_sidecar::admin::Verdict;
use palisade_sidecar::types::Severity;

use super::status_page::{GREEN, PLAIN, RED, YELLOW};

/// The most findings, and the most copies, to list. The rest are only counted.
const LINES_MAX: usize = 5;

/// Returns the line that names the worst finding.
pub(super) fn headline(verdict: Option<&Verdict>, with_colours: bool) -> String {
    let (colour, word, text) = match verdict.map(|it| it.findings.first()) {
        None => (YELLOW, "UNKNOWN", "this release gives no verdict; run `palisade doctor`"),
        Some(None) => (GREEN, "OK", "nothing found"),
        Some(Some(worst)) => match worst.severity {
            Severity::Advice => (GREEN, "OK, with advice", &*worst.finding.what),
            Severity::Warning => (YELLOW, "WARNING", &*worst.finding.what),
            _ => (RED, "CRITICAL", &*worst.finding.what),
        },
    };
    if with_colours { format!("{colour}{word}{PLAIN}: {text}") } else { format!("{word}: {text}") }
}

/// Lists the findings after the worst, and the replicas that are being copied.
pub(super) fn details(verdict: Option<&Verdict>) -> Vec<String> {
    let Some(Verdict { findings, copies, .. }) = verdict else { return Vec::new() };
    let others = findings.iter().skip(1).map(|it| format!("{}: {}", it.severity, it.finding.what));
    let copies = copies.iter().map(|copy| format!("{}: {copy}", copy.partition));
    let mut lines = section("further findings (`palisade doctor` has advice)", others.collect());
    lines.extend(section("replicas being copied", copies.collect()));
    lines
}

fn section(title: &str, items: Vec<String>) -> Vec<String> {
    if items.is_empty() {
        return items;
    }
    let more = items.len().saturating_sub(LINES_MAX);
    let items =
        items.into_iter().take(LINES_MAX).chain((more > 0).then(|| format!("and {more} more")));
    [String::new(), title.to_owned()].into_iter().chain(items.map(|it| format!("  {it}"))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_advice_leaves_the_verdict_green() {
        let of = |severity| {
            let finding = json!({ "code": "c", "what": "w", "advice": "a", "severity": severity });
            let verdict = json!({ "findings": [finding], "copies": [] });
            headline(Some(&serde_json::from_value(verdict).unwrap()), true)
        };

        assert!(of("advice").starts_with(GREEN));
        assert!(of("warning").starts_with(YELLOW));
        assert!(of("critical").starts_with(RED) && of("of a later release").starts_with(RED));
        assert!(headline(None, true).starts_with(YELLOW));
    }
}
