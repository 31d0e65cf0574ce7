//! Reports offline replicas to the leader, so that the cluster does not rely on them.

use std::sync::Arc;

use palisade_engine::status::ReplicaFault as EngineFault;
use palisade_engine::{Engine, PartitionId};

use palisade_sidecar_metadata::state::ReplicaFault;
use palisade_sidecar_metadata::wire::session::{FailedCopy, FromNode};
use tokio::sync::mpsc;

use super::state::Assignments;
use crate::agent::context::NodeContext;

/// Reports all offline replicas at the start of the session and after each change. An empty first
/// report matters too: it tells the leader that the replicas are open.
pub(crate) async fn run(
    context: Arc<NodeContext>,
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let mut reported = None;
    loop {
        let reopened = assignments.take_queued_reports();
        if !reopened.is_empty() && outbox.send(FromNode::Reports(reopened)).await.is_err() {
            return;
        }
        let faults = engine.failed_copies();
        let mut failed: Vec<FailedCopy> = faults.into_iter().map(wire_fault).collect();
        // If the disk was too full for the promise, the log never tried to write, so the engine
        // reports no fault.
        let disk_full = assignments.disk_full_partitions();
        let disk_full =
            disk_full.into_iter().filter(|id| failed.iter().all(|it| it.partition != *id));
        let disk_full: Vec<_> = disk_full.collect();
        let fault = ReplicaFault::DiskFull;
        failed.extend(disk_full.into_iter().map(|partition| FailedCopy { partition, fault }));
        if reported.as_ref() != Some(&failed) {
            if outbox.send(FromNode::Failed(failed.clone())).await.is_err() {
                return;
            }
            reported = Some(failed);
        }
        tokio::time::sleep(context.timings().renew).await;
    }
}

fn wire_fault((id, fault): (PartitionId, EngineFault)) -> FailedCopy {
    let fault = match fault {
        EngineFault::SetAside => ReplicaFault::SetAside,
        EngineFault::Missing | EngineFault::FilesLost => ReplicaFault::Missing,
        EngineFault::Halted => ReplicaFault::Halted,
        EngineFault::TooLittleMemory => ReplicaFault::TooLittleMemory,
        EngineFault::DiskFull => ReplicaFault::DiskFull,
        // Any other fault also means that the replica has stopped.
        _ => ReplicaFault::Stopped,
    };
    FailedCopy { partition: id, fault }
}
