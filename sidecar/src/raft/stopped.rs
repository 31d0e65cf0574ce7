//! The directory of a stopped voter: read whole, and given a new beginning.
//!
//! A new beginning is one snapshot with an index above everything in the log. It is renamed into place: before that the
//! voter is what it was, afterwards openraft drops the log behind it at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use openraft::{CommittedLeaderId, LogId, Membership, RaftLogReader as _, StoredMembership, Vote};

use super::directory::{DirectoryError, Identity, VoterDirectory};
use super::log_store::{LogStore, StoreError};
use super::snapshot::{self, Meta, SnapshotError};
use super::state_machine::StateMachine;
use super::types::{Member, RaftId, VoterNode};
use crate::state::{Recovery, View};

/// Why a stopped voter's directory cannot be read or changed.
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

/// A locked directory with everything its log says, whether or not it was known to be committed.
#[derive(Debug)]
pub(crate) struct StoppedVoter {
    directory: VoterDirectory,
    log: LogStore,
    pub(crate) machine: StateMachine,
    pub(crate) last: Option<LogId<RaftId>>,
    /// Known to be committed; more may be.
    pub(crate) committed: Option<LogId<RaftId>>,
    vote: Vote<RaftId>,
    membership: StoredMembership<RaftId, VoterNode>,
}

/// Everybody a membership names, voting or not.
pub(crate) fn members_of(membership: &StoredMembership<RaftId, VoterNode>) -> Vec<Member> {
    let member = |(id, node): (&RaftId, &VoterNode)| {
        let VoterNode { name, address } = node.clone();
        Member { id: *id, name, address }
    };
    membership.nodes().map(member).collect()
}

impl StoppedVoter {
    /// Reads the directory of a voter that does not run.
    pub(crate) async fn open(path: &Path) -> Result<StoppedVoter, StoppedError> {
        let directory = VoterDirectory::open_stopped(path)?;
        let mut machine = StateMachine::open(directory.snapshots_path())?;
        let mut log = LogStore::open(&directory.log_path())?;
        directory.expect_whole(&log, &machine)?;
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

    /// The voters of the newest membership in its log.
    pub(crate) fn voters(&self) -> Vec<Member> {
        let voters: BTreeSet<_> = self.membership.membership().voter_ids().collect();
        let mut members = members_of(&self.membership);
        members.retain(|member| voters.contains(&member.id));
        members
    }

    /// This voter in that membership, voting or about to; `None`: it has been removed.
    pub(crate) fn own_member(&self) -> Option<Member> {
        let members = members_of(&self.membership);
        members.into_iter().find(|member| member.id == self.identity().id)
    }

    /// Makes this voter the only one of a new lineage that goes on from `view`.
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
        // The vote first: a higher one alone changes nothing, a log above the vote would.
        self.log.save_vote(&Vote::new(term, id)).await?;
        if let Some(cluster) = view.cluster {
            self.directory.join(cluster)?;
        }
        snapshot::store(&self.directory.snapshots_path(), &meta, &snapshot::encode(&meta, &view))?;
        self.directory.halt()?.lift()?;
        self.log.close();
        Ok(())
    }
}
