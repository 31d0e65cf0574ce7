//! `palisade recover retention`: lists and applies the limits that wait for consent.

use palisade_cli::RecoverRetentionArgs;
use palisade_process::confirm::{confirm, is_interactive};
use palisade_process::outcome::{Outcome, Refusal};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest, PausedRetention};
use serde::Serialize;

use crate::losses::beyond_limits;
use crate::{classify, print_answer, show};

#[derive(Debug, Serialize)]
struct Paused {
    stream: String,
    version: u64,
    retention_bytes: u64,
    retention_ms: u64,
}

pub(crate) async fn run(args: &RecoverRetentionArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = args.admin.client()?;
    let catalog = client.catalog(args.admin.deadline).await.map_err(classify)?;
    let paused = catalog.streams.into_iter().filter_map(|entry| {
        let PausedRetention { bytes, ms } = entry.paused_retention()?;
        let version = entry.stream.version;
        Some(Paused {
            stream: entry.stream.name,
            version,
            retention_bytes: bytes,
            retention_ms: ms,
        })
    });
    let mut paused: Vec<_> =
        paused.filter(|it| args.stream.is_empty() || args.stream.contains(&it.stream)).collect();
    paused.sort_by(|one, other| one.stream.cmp(&other.stream));
    if let Some(name) = args.stream.iter().find(|name| paused.iter().all(|it| it.stream != **name))
    {
        return Err(Refusal(format!("no stream {name:?} has paused retention")).into());
    }
    if paused.is_empty() {
        return show(&paused, json, |_| "no stream has paused retention\n".to_owned());
    }
    let losses: String = paused.iter().map(describe).collect();
    if !args.apply {
        return show(&paused, json, |_| format!("--apply would delete the records{losses}\n"));
    }
    if !json || is_interactive() {
        confirm(&format!("this deletes the records{losses}"), args.confirm.yes)?;
    }
    for it in &paused {
        let request = ChangeRequest::new(AdminChange::AlterStream {
            name: it.stream.clone(),
            expected_version: Some(it.version),
            policy: None,
            segment_bytes: None,
            retention_bytes: Some(it.retention_bytes).filter(|limit| *limit > 0),
            retention_ms: Some(it.retention_ms).filter(|limit| *limit > 0),
        });
        let answer = client.change(&request, args.admin.deadline).await.map_err(classify)?;
        if !matches!(answer, AdminAnswer::Admitted { .. }) {
            eprintln!("stopped at {}; run the command again for the remaining streams", it.stream);
            return print_answer(&answer, json);
        }
    }
    show(&paused, json, |all| format!("applied the limits of {}\n", counted(all.len(), "stream")))
}

fn describe(paused: &Paused) -> String {
    let beyond = beyond_limits(paused.retention_bytes, paused.retention_ms);
    format!("\n  of {} {}", paused.stream, beyond.join(", or "))
}
