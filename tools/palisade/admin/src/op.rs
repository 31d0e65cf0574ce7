//! `palisade op show`: prints the outcome and progress of a change.

use palisade_cli::{OpCommand, OpShowArgs};
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::OperationEntry;
use palisade_sidecar::types::{KeptBecause, OperationId, Progress, Stage};

use super::{classify, not_found, show};

pub(crate) async fn run(command: &OpCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        OpCommand::Show(args) => show_one(args, json).await,
    }
}

async fn show_one(args: &OpShowArgs, json: bool) -> anyhow::Result<Outcome> {
    let response = args.admin.client()?.operation(OperationId(args.id), args.admin.deadline).await;
    let operation = response.map_err(classify)?;
    let operation = operation.ok_or_else(|| not_found("operation", &args.id.to_string()))?;
    show(&operation, json, text_of)
}

fn text_of(operation: &OperationEntry) -> String {
    let mut text = format!("{} at index {}\n", operation.outcome, operation.index);
    if let (Some(reason), Some(message)) = (&operation.reason, &operation.message) {
        text += &format!("  {reason}: {message}\n");
    }
    if let Some(stream) = operation.stream {
        text += &format!("  created stream {stream}\n");
    }
    if let Some(Progress { stage, left, all }) = operation.progress {
        // A partition with a single replica is expected to stay, so it does not block the drain.
        let is_blocked = operation.keeps.iter().any(|kept| kept.reason != KeptBecause::OnlyCopy);
        let word = if is_blocked { "blocked" } else { "in progress" };
        text += &match stage {
            Stage::UnderWay => format!("  {word}: {} of {all} done\n", all - left),
            Stage::Finished => "  finished\n".to_owned(),
            Stage::Replaced => "  superseded by a later change\n".to_owned(),
        };
    }
    operation.keeps.iter().for_each(|kept| text += &format!("  still on the node: {kept}\n"));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_drain_shows_the_reason() {
        let operation = serde_json::json!({
            "operation_id": "11111111-2222-4333-8444-555555555555", "index": 7,
            "outcome": "admitted", "reason": null, "message": null, "stream": null,
            "progress": { "stage": "under_way", "left": 1, "all": 3 },
            "keeps": [{ "partition": "s/0", "reason": "node_away", "copy": "n2" }],
        });

        let text = text_of(&serde_json::from_value(operation).unwrap());

        assert!(text.contains("blocked: 2 of 3 done"), "{text}");
        assert!(text.contains("still on the node: s/0: n2"), "{text}");
    }
}
