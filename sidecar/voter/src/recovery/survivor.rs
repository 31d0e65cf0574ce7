//! Summarises the metadata of stopped voters, and ranks them by how recent their logs are.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::new_lineage::RecoveryError;
use crate::raft::StoppedVoter;

/// The metadata in the directory of a stopped voter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    /// The voter's data directory.
    pub data_dir: PathBuf,
    /// The name.
    pub name: String,
    /// The voter's cluster.
    pub cluster: Uuid,
    /// The lineage of the voter's metadata.
    pub lineage: u64,
    /// The Raft term of the last log entry.
    pub log_term: u64,
    /// The index of the last log entry.
    pub log_index: u64,
    /// The last index that the voter knows to be committed.
    pub committed_index: u64,
    /// The voters in its membership, including itself.
    pub voters: Vec<String>,
    /// The number of streams.
    pub streams: usize,
    /// The number of partitions.
    pub partitions: u64,
    /// The number of nodes that have ever registered.
    pub nodes: usize,
}

impl Survivor {
    /// Returns the sort key: the lineage, then Raft's order of logs.
    fn position(&self) -> (u64, u64, u64) {
        (self.lineage, self.log_term, self.log_index)
    }

    pub(super) fn of(path: &Path, stopped: &StoppedVoter) -> Result<Survivor, RecoveryError> {
        let view = stopped.machine.view();
        let (Some(cluster), Some(last)) = (view.cluster, stopped.last) else {
            return Err(RecoveryError::NoLog { path: path.to_owned() });
        };
        let mut voters: Vec<_> = stopped.voters().into_iter().map(|member| member.name).collect();
        voters.sort();
        Ok(Survivor {
            data_dir: path.to_owned(),
            name: stopped.identity().name.clone(),
            cluster,
            lineage: view.lineage,
            log_term: last.leader_id.term,
            log_index: last.index,
            committed_index: stopped.committed.map_or(0, |committed| committed.index),
            voters,
            streams: view.streams().count(),
            partitions: view.partition_count(),
            nodes: view.nodes().count(),
        })
    }
}

/// Summarises the directory of a stopped voter, without changing its metadata.
///
/// # Errors
///
/// [`RecoveryError`] if the voter is running, its files are damaged, or it holds no metadata.
pub async fn probe(data_dir: &Path) -> Result<Survivor, RecoveryError> {
    probe_boxed(data_dir).await
}

/// Boxes the future, so that it is compiled here and not in every crate that polls it.
#[inline(never)]
fn probe_boxed(data_dir: &Path) -> BoxFuture<'_, Result<Survivor, RecoveryError>> {
    Box::pin(read_survivor(data_dir))
}

async fn read_survivor(data_dir: &Path) -> Result<Survivor, RecoveryError> {
    let stopped = StoppedVoter::open(data_dir).await;
    let stopped = stopped.map_err(|source| RecoveryError::unreadable(data_dir, source))?;
    Survivor::of(data_dir, &stopped)
}

/// Sorts the survivors, most recent log first. Recover from the first one.
pub fn rank(survivors: &mut [Survivor]) {
    survivors.sort_by_key(|survivor| std::cmp::Reverse(survivor.position()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_term_ranks_above_a_longer_log() {
        let survivor = |name: &str, lineage, log_term, log_index| Survivor {
            data_dir: PathBuf::new(),
            name: name.into(),
            cluster: Uuid::nil(),
            lineage,
            log_term,
            log_index,
            committed_index: 0,
            voters: vec![],
            streams: 0,
            partitions: 0,
            nodes: 0,
        };
        let mut survivors = [
            survivor("long", 1, 3, 900),
            survivor("old-lineage", 0, 9, 999),
            survivor("newest", 1, 4, 20),
            survivor("shorter", 1, 4, 19),
        ];

        rank(&mut survivors);

        assert_eq!(
            survivors.map(|survivor| survivor.name),
            ["newest", "shorter", "long", "old-lineage"]
        );
    }
}
