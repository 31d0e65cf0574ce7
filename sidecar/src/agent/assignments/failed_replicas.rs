//! Tells the leader which copies here take no part in their partition, so that nobody counts on them.

use std::sync::Arc;

use palisade_engine::engine::Engine;
use palisade_engine::partition::CopyFault as EngineFault;
use tokio::sync::mpsc;

use super::state::Assignments;
use crate::agent::context::NodeContext;
use crate::state::CopyFault;
use crate::wire::session::{FailedCopy, FromNode, PartitionKey};

/// Tells all of them, and again whenever that has changed, until the session ends. None is news, too: the copies are open.
pub(crate) async fn keep_telling(
    context: Arc<NodeContext>,
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let mut told = None;
    loop {
        let mut failed: Vec<FailedCopy> = engine.failed_copies().into_iter().map(told_of).collect();
        // Without room for a promise no log has tried to write yet.
        let lacking = assignments.disk_full_partitions();
        let lacking = lacking.into_iter().filter(|id| failed.iter().all(|it| it.partition != *id));
        let lacking: Vec<_> = lacking.collect();
        let fault = CopyFault::DiskFull;
        failed.extend(lacking.into_iter().map(|partition| FailedCopy { partition, fault }));
        if told.as_ref() != Some(&failed) {
            if outbox.send(FromNode::Failed(failed.clone())).await.is_err() {
                return;
            }
            told = Some(failed);
        }
        tokio::time::sleep(context.timings().renew).await;
    }
}

fn told_of((id, fault): (palisade_engine::id::PartitionId, EngineFault)) -> FailedCopy {
    let fault = match fault {
        EngineFault::SetAside => CopyFault::SetAside,
        EngineFault::Missing => CopyFault::Missing,
        EngineFault::Halted => CopyFault::Halted,
        EngineFault::TooLittleMemory => CopyFault::TooLittleMemory,
        EngineFault::DiskFull => CopyFault::DiskFull,
        // Whatever else an engine may come to say: the copy does not go on.
        _ => CopyFault::Stopped,
    };
    FailedCopy { partition: PartitionKey { stream: id.stream.0, index: id.index.0 }, fault }
}
