//! The types openraft is made of here.

use std::io::Cursor;

use serde::{Deserialize, Serialize};

use crate::state::{AnyProposal, Outcome, StorageId};

/// A member's id in the Raft group. Founders have their rank among the sorted names of the first `--peers`, from 1;
/// whoever was added later has [`id_of_disk`].
pub(crate) type RaftId = u64;

/// Ids from here on are drawn from disks.
const DISK_IDS_FROM: RaftId = 1 << 63;

/// The id of a member that is added to a running group. The disk's identity is drawn at random, so an id never comes
/// back, and the membership itself says which disk is meant.
pub(crate) fn id_of_disk(storage: StorageId) -> RaftId {
    let (high, low) = storage.0.as_u64_pair();
    (high ^ low) | DISK_IDS_FROM
}

/// Tells whether a member was among the first `--peers`.
pub(crate) fn is_founder(id: RaftId) -> bool {
    id < DISK_IDS_FROM
}

openraft::declare_raft_types!(
    /// openraft as used by the metadata role.
    pub(crate) TypeConfig:
        D = Change,
        R = Applied,
        NodeId = RaftId,
        Node = VoterNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = openraft::TokioRuntime,
);

/// One entry of the log: many proposals, applied in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) proposals: Vec<AnyProposal>,
}

/// The outcomes of one entry, in the order of its proposals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Applied {
    pub(crate) outcomes: Vec<Outcome>,
}

/// What the membership says about a voter or learner. A founder's address is a hint: `--peers` goes first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoterNode {
    pub(crate) name: String,
    pub(crate) address: String,
}

/// One voter or learner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) id: RaftId,
    pub(crate) name: String,
    pub(crate) address: String,
}
