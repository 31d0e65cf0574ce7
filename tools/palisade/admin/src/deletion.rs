//! `palisade stream delete`: says what will be lost, and waits until the nodes can no longer
//! serve the stream.

use std::time::Duration;

use palisade_cli::StreamDeleteArgs;
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest};

use crate::losses::{Before, warn_and_confirm};
use crate::{print_answer, submit};

/// The time that the nodes get beyond `--deadline`, which is meant for the voters' answer.
const NODES_WAIT: Duration = Duration::from_secs(4);
const NODES_WAIT_PER_PARTITION: Duration = Duration::from_millis(2);

pub(crate) async fn run(args: &StreamDeleteArgs, json: bool) -> anyhow::Result<Outcome> {
    let admin = &args.change.admin;
    let client = admin.client()?;
    let deletion =
        |expected_version| AdminChange::DeleteStream { name: args.name.clone(), expected_version };
    let before = Before::look_up(&args.name, &args.change).await?;
    if before.stream().is_some() {
        // A deletion that cannot be admitted loses nothing. A voter that lags would misjudge the
        // version, and the deletion itself reports any temporary problem.
        let trial = ChangeRequest { dry_run: true, ..ChangeRequest::new(deletion(None)) };
        if let Ok(refusal @ AdminAnswer::Refused { retry_after_ms: 0, .. }) =
            client.change(&trial, admin.deadline / 4).await
            && !refusal.is_not_found()
        {
            return print_answer(&refusal, json);
        }
    }
    warn_and_confirm(before.loss_of_deletion(&args.name), &args.change, &args.confirm, json)?;
    let change = deletion(args.expected_version);
    let mut answer = submit(change.clone(), &args.change).await?;
    if let AdminAnswer::Unknown { operation_id, unconfirmed } = &answer
        && !unconfirmed.is_empty()
    {
        let partitions = before.stream().map_or(0, |stream| stream.entry.partitions);
        let partitions = u32::try_from(partitions).unwrap_or(u32::MAX);
        let wait = NODES_WAIT + NODES_WAIT_PER_PARTITION * partitions;
        let request = ChangeRequest { change, dry_run: false, operation_id: Some(*operation_id) };
        match client.change(&request, wait).await {
            // The deletion has committed, so a refusal or silence says less than the first answer.
            Ok(AdminAnswer::Refused { .. }) | Err(_) => {}
            Ok(AdminAnswer::Unknown { unconfirmed, .. }) if unconfirmed.is_empty() => {}
            Ok(later) => answer = later,
        }
    }
    print_answer(&answer, json)
}
