//! Deletes a stream on a voter. The deletion is admitted only once the stream's replicas can no
//! longer serve it, which is later than its commit (`PROTOCOL.md` 38).

use std::time::Duration;

use palisade_sidecar_metadata::api::AdminAnswer;
use palisade_sidecar_metadata::state::OperationId;
use palisade_sidecar_voter::member::MetadataRole;
use tokio::time::{Instant, timeout_at};

/// Awaits `commit`, which proposes the deletion of the stream `name`, and then the nodes.
pub(crate) async fn delete(
    role: &MetadataRole,
    name: &str,
    operation_id: OperationId,
    commit: impl Future<Output = AdminAnswer>,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    // When a deletion is repeated, its name may already belong to a new stream.
    let index = match role.deletion_index(operation_id, name) {
        Some(index) => index,
        None => match commit.await {
            AdminAnswer::Admitted { index, .. } => index,
            answer => return answer,
        },
    };
    let mut applied = role.applied();
    let caught_up = async { applied.wait_for(|applied| *applied >= index).await.is_ok() };
    if timeout_at(until, caught_up).await != Ok(true) {
        return AdminAnswer::unknown(operation_id);
    }
    let left = until.saturating_duration_since(Instant::now());
    match role.confirm_deletion(operation_id, index, left).await {
        Ok(()) => {
            let keeps = Vec::new();
            AdminAnswer::Admitted { index, operation_id, stream: None, dry_run: false, keeps }
        }
        Err(unconfirmed) => {
            tracing::warn!(stream = name, ?unconfirmed, "nodes have not confirmed a deletion");
            AdminAnswer::Unknown { operation_id, unconfirmed }
        }
    }
}
