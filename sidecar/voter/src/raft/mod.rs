//! Replicates the metadata with openraft, over a redb log, snapshot files and TCP.
//!
//! This module defines every byte that a voter stores or sends to other voters. The meaning of the
//! metadata is defined in `state`.

mod addresses;
mod appends;
mod commit_mark;
mod deletions;
mod digest;
pub(crate) mod directory;
mod followers;
mod frame;
mod halt;
mod hello;
mod history;
mod log_file;
mod log_store;
mod message;
mod network;
mod peer;
#[cfg(test)]
mod power_tests;
mod snapshot;
mod snapshot_coverage;
mod state_machine;
mod stopped;
#[cfg(test)]
mod store_tests;
mod types;

pub(crate) use deletions::{Deletion, LoggedDeletion};
pub(crate) use digest::Digester;
pub(crate) use directory::{DirectoryError, Identity, VoterDirectory};
pub(crate) use followers::Followers;
pub(crate) use frame::{FRAME_BYTES_MAX, FrameError, read_frame, write_frame};
pub(crate) use halt::Halt;
pub(crate) use hello::{Introduction, OwnAddress, read_hello, write_answer};
pub(crate) use history::{Comparison, Digests, History};
pub(crate) use log_store::LogStore;
#[cfg(test)]
pub(crate) use message::HelloAnswer;
pub(crate) use message::{
    Greeting, Hello, HelloRefusal, HostInfo, PeerReport, PingDetails, ProposeAnswer, Request,
    Response, VOTER_MAGIC,
};
pub(crate) use network::Network;
pub(crate) use peer::{CallError, Connection, Peers, check_identity};
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use snapshot::decode as decode_snapshot;
#[cfg(test)]
pub(crate) use snapshot::encode as encode_snapshot;
pub(crate) use snapshot::{Meta as SnapshotMeta, SnapshotError, read_named as read_snapshot};
pub(crate) use state_machine::StateMachine;
pub(crate) use stopped::{StoppedError, StoppedVoter, members_of};
pub(crate) use types::{Change, Member, RaftId, TypeConfig, VoterNode, id_of_storage, is_founder};

/// The Raft core of one voter.
pub(crate) type Raft = openraft::Raft<TypeConfig>;
