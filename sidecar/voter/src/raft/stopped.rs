//! Reads the directory of a stopped voter, and starts a new lineage in it.
//!
//! A new lineage starts as one snapshot with an index above every log entry. Renaming it into place
//! is the commit point: before that the voter is unchanged, and afterwards openraft purges the old
//! log at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use openraft::{CommittedLeaderId, LogId, Membership, RaftLogReader as _, StoredMembership, Vote};
use palisade_sidecar_metadata::state::{Recovery, View};

use super::directory::{DirectoryError, Identity, VoterDirectory};
use super::log_store::{LogStore, StoreError};
use super::snapshot::{self, Meta, SnapshotError};
use super::state_machine::StateMachine;
use super::types::{Member, RaftId, VoterNode};

/// An error from reading or changing a stopped voter's directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoppedError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the log cannot be read: {0}")]
    Log(#[from] openraft::StorageError<RaftId>),
}

/// A locked directory with its whole log applied, including entries not known to be committed.
#[derive(Debug)]
pub(crate) struct StoppedVoter {
    directory: VoterDirectory,
    log: LogStore,
    pub(crate) machine: StateMachine,
    pub(crate) last: Option<LogId<RaftId>>,
    /// The last entry that is known to be committed. Later entries may be committed too.
    pub(crate) committed: Option<LogId<RaftId>>,
    vote: Vote<RaftId>,
    membership: StoredMembership<RaftId, VoterNode>,
}

/// Returns the voters and learners of a membership.
pub(crate) fn members_of(membership: &StoredMembership<RaftId, VoterNode>) -> Vec<Member> {
    let member = |(id, node): (&RaftId, &VoterNode)| {
        let VoterNode { name, address } = node.clone();
        Member { id: *id, name, address }
    };
    membership.nodes().map(member).collect()
}

impl StoppedVoter {
    /// Locks and reads the directory of a stopped voter.
    pub(crate) async fn open(path: &Path) -> Result<StoppedVoter, StoppedError> {
        let directory = VoterDirectory::open_stopped(path)?;
        let mut machine = StateMachine::open(directory.snapshots_path())?;
        let mut log = LogStore::open(&directory.log_path())?;
        directory.check_snapshot_covers_purge(&log, &machine)?;
        let last = log.get_log_state().await?.last_log_id;
        let (applied, _) = machine.applied_state().await?;
        let committed = log.read_committed().await?.max(applied);
        let end = last.map_or(0, |last| last.index + 1);
        let mut next = applied.map_or(0, |applied| applied.index + 1);
        while next < end {
            let entries = log.limited_get_log_entries(next, end).await?;
            next += entries.len() as u64;
            machine.apply(entries).await?;
        }
        let vote = log.read_vote().await?.unwrap_or_default();
        let (_, membership) = machine.applied_state().await?;
        let last = last.max(applied);
        Ok(StoppedVoter { directory, log, machine, last, committed, vote, membership })
    }

    pub(crate) fn identity(&self) -> &Identity {
        self.directory.identity()
    }

    /// Returns the voters of the newest membership in the log.
    pub(crate) fn voters(&self) -> Vec<Member> {
        let voters: BTreeSet<_> = self.membership.membership().voter_ids().collect();
        let mut members = members_of(&self.membership);
        members.retain(|member| voters.contains(&member.id));
        members
    }

    /// Returns this voter's entry in that membership, as a voter or a learner, or `None` if it was
    /// removed.
    pub(crate) fn own_member(&self) -> Option<Member> {
        let members = members_of(&self.membership);
        members.into_iter().find(|member| member.id == self.identity().id)
    }

    /// Makes this voter the only voter of a new lineage that continues from `view`.
    pub(crate) async fn begin(
        mut self,
        address: String,
        mut view: View,
        recovery: Recovery,
    ) -> Result<(), StoppedError> {
        let Identity { id, name, .. } = self.identity().clone();
        let index = self.last.map_or(0, |last| last.index).max(view.index) + 1;
        let term = self.vote.leader_id().term.max(self.last.map_or(0, |l| l.leader_id.term)) + 1;
        let last = LogId::new(CommittedLeaderId::new(term, id), index);
        let nodes = BTreeMap::from([(id, VoterNode { name, address })]);
        let membership = Membership::new(vec![BTreeSet::from([id])], nodes);
        let meta = Meta {
            last_log_id: Some(last),
            last_membership: StoredMembership::new(Some(last), membership),
            snapshot_id: format!("{term}-{index}"),
        };
        view.begin_lineage(Recovery { index, ..recovery });
        // Save the vote first. A higher vote alone is harmless, but a log above the vote is not.
        self.log.save_vote(&Vote::new(term, id)).await?;
        if let Some(cluster) = view.cluster {
            self.directory.join(cluster)?;
        }
        snapshot::store(&self.directory.snapshots_path(), &meta, &snapshot::encode(&meta, &view))?;
        self.directory.halt()?.clear()?;
        self.log.close();
        Ok(())
    }
}
