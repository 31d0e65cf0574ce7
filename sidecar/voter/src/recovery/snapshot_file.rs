//! Inspects a snapshot file, or restores it into an empty directory as the start of a new lineage.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::state::name::{check_address, check_node_name};
use palisade_sidecar_metadata::state::{Recovery, View};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::liveness::check_none_running;
use super::new_lineage::RecoveryError;
use crate::raft::{
    Identity, SnapshotError, SnapshotMeta, StateMachine, StoppedVoter, VoterDirectory, members_of,
    read_snapshot,
};

/// A summary of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotSummary {
    /// The cluster, or `None` if the snapshot was taken before the cluster was formed.
    pub cluster: Option<Uuid>,
    /// The lineage of the metadata.
    pub lineage: u64,
    /// The last log index that the snapshot covers.
    pub index: u64,
    /// The voters at that time.
    pub voters: Vec<String>,
    /// The number of streams.
    pub streams: usize,
    /// The number of partitions.
    pub partitions: u64,
    /// The number of nodes that have ever registered.
    pub nodes: usize,
}

/// Verifies a snapshot file and returns its summary and content.
///
/// # Errors
///
/// [`RecoveryError::Unreadable`] if the file is damaged or is not a snapshot.
pub fn inspect(file: &Path) -> Result<(SnapshotSummary, View), RecoveryError> {
    let (summary, view, _) = read(file)?;
    Ok((summary, view))
}

fn read(file: &Path) -> Result<(SnapshotSummary, View, SnapshotMeta), RecoveryError> {
    let (meta, view) = read_snapshot(file).map_err(|error| match error {
        SnapshotError::Io { source, .. } => RecoveryError::unreadable(file, source),
        error => RecoveryError::unreadable(file, error),
    })?;
    let nodes = meta.last_membership.nodes();
    let summary = SnapshotSummary {
        cluster: view.cluster,
        lineage: view.lineage,
        index: view.index,
        voters: nodes.map(|(_, node)| node.name.clone()).collect(),
        streams: view.streams().count(),
        partitions: view.partition_count(),
        nodes: view.nodes().count(),
    };
    Ok((summary, view, meta))
}

/// The voter to which a snapshot is restored.
#[derive(Clone, Debug)]
pub struct RestoreTarget {
    /// An empty directory.
    pub data_dir: PathBuf,
    /// The voter's name.
    pub name: String,
    /// The address at which the other voters will reach this one.
    pub address: String,
    /// The highest lineage that the cluster is known to have had. The new lineage is above both
    /// this and the snapshot's.
    pub lineage_before: u64,
}

/// Creates a voter that starts a new lineage from a snapshot, and returns the lineage. Start the
/// voter with `--join`, then add voters.
///
/// The restore is refused while any voter named in the snapshot is running. Voters that are
/// partitioned from this host, or that joined after the snapshot, cannot be detected.
///
/// # Errors
///
/// [`RecoveryError`] if the file or the directory is unusable, or the cluster is running. Nothing
/// was changed.
pub async fn restore(file: &Path, target: &RestoreTarget) -> Result<u64, RecoveryError> {
    restore_boxed(file, target).await
}

/// Boxes the future, so that it is compiled here and not in every crate that polls it.
#[inline(never)]
fn restore_boxed<'a>(
    file: &'a Path,
    target: &'a RestoreTarget,
) -> BoxFuture<'a, Result<u64, RecoveryError>> {
    Box::pin(restore_directory(file, target))
}

async fn restore_directory(file: &Path, target: &RestoreTarget) -> Result<u64, RecoveryError> {
    let checked = check_node_name(&target.name).and_then(|()| check_address(&target.address));
    checked.map_err(|reason| RecoveryError::BadTarget { reason })?;
    let (summary, view, meta) = read(file)?;
    let path = &target.data_dir;
    if summary.cluster.is_none() {
        return Err(RecoveryError::NoLog { path: file.to_owned() });
    }
    let unreadable = |source| RecoveryError::unreadable(path, source);
    // The root of a new file system has `lost+found`.
    let entries = match host::files().list(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed.map_err(|source| RecoveryError::unreadable(path, source))?,
    };
    if entries.iter().any(|entry| !entry.ends_with("lost+found")) {
        return Err(RecoveryError::NotEmpty { path: path.clone() });
    }
    let probe_identity = Identity::asking(&target.name, summary.cluster);
    let members = members_of(&meta.last_membership);
    check_none_running(probe_identity, StateMachine::detached(view.clone(), &meta), &members)
        .await?;
    let made = VoterDirectory::open(path, &target.name, None);
    drop(made.map_err(|source| RecoveryError::unreadable(path, source))?);
    let stopped = StoppedVoter::open(path).await.map_err(unreadable)?;
    let lineage = summary.lineage.max(target.lineage_before) + 1;
    let recovery = Recovery {
        lineage,
        voter: target.name.clone(),
        refused: summary.voters,
        plan: format!("snapshot of index {}", summary.index),
        ..Recovery::default()
    };
    stopped.begin(target.address.clone(), view, recovery).await.map_err(unreadable)?;
    Ok(lineage)
}
