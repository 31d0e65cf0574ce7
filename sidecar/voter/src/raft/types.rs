//! The type configuration for openraft.

use std::io::Cursor;

use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::state::{Outcome, Proposal};
use serde::{Deserialize, Serialize};

/// A member's id in the Raft group. A founder's id is its rank among the sorted names of the
/// initial `--peers`, from 1. A member that was added later has [`id_of_storage`].
pub(crate) type RaftId = u64;

/// Ids from this value up are derived from storage ids.
const DISK_IDS_FROM: RaftId = 1 << 63;

/// Returns the Raft id of a member that joins a running group. Storage ids are random, so a Raft id
/// is never reused, and the membership itself identifies the disk.
pub(crate) fn id_of_storage(storage: StorageId) -> RaftId {
    let (high, low) = uuid::Uuid::from(storage).as_u64_pair();
    (high ^ low) | DISK_IDS_FROM
}

/// Returns whether a member is a founder: one of the initial `--peers`.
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

/// One log entry: a batch of proposals, which are applied in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) proposals: Vec<Proposal>,
}

/// The outcomes of one entry, in the order of its proposals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Applied {
    pub(crate) outcomes: Vec<Outcome>,
}

/// The membership's record of a voter or learner. A founder's address is only a hint, and `--peers`
/// takes precedence.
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
