//! The messages of wire version 10 with which a node proves that its data directory is not stale.

#![expect(missing_docs, reason = "internal to the sidecar")]

use serde::{Deserialize, Serialize};

use super::WireError;
use super::grant_ranges::GrantRanges;
use super::session::{
    FromNode, FromVoter, GrantChange, MetadataPoint, Push, Registered, Registration, Revocation,
};
use super::version::Versioned;
use crate::state::CompactionConfig;
use crate::state::{DirectoryHistory, Inventory, Stamp, StorageId};

/// Any message from a node on the control connection.
pub type NodeMessage = Versioned<FromNode, DirectoryRequest>;
/// Any response of a voter to the first message on the control connection.
pub type VoterMessage = Versioned<FromVoter, DirectoryAnswer>;

/// A node's message about its data directory, on the control connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryRequest {
    /// Asks any voter, leader or not, whether it knows a later stamp. This starts no session.
    Check(DirectoryHistory),
    /// Replaces [`FromNode::Register`].
    Register(Registration, DirectoryHistory),
    /// The directory has made this stamp durable.
    Advanced(Stamp),
    /// Like `Register`, with the host, which may be empty. Only for voters of version 15.
    RegisterOnHost(Registration, DirectoryHistory, String),
    /// Like `RegisterOnHost`, with the node's newest wire version. Only for voters of version 16.
    RegisterWithVersion(Registration, DirectoryHistory, String, u8),
    /// The directory's streams, at the start of a session. Only for recovered voters of version 18.
    Inventory(Inventory),
}

/// A voter's response to a [`DirectoryRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryAnswer {
    /// The directory contains every stamp that this voter knows.
    NotBehind,
    /// The directory is a stale copy, and must take a new storage id.
    Behind,
    /// Another process has a live session under this name, and serves at `address`.
    InUse { address: String },
    /// The registration has committed, and assigned this incarnation.
    Admitted { registered: Registered, incarnation: u64 },
    /// The new settings of compacted streams, before the push that needs them. Only a node that has
    /// registered with a host gets this.
    Compaction { at: MetadataPoint, streams: Vec<(u128, CompactionConfig)> },
    /// All streams that are being restored, before any push with their grants. Only a node of
    /// version 16 gets this.
    Restoring { at: MetadataPoint, streams: Vec<u128> },
    /// All streams of the node's replicas that the metadata does not know. Only for version 16.
    Unclaimed(Vec<u128>),
    /// Replaces [`FromVoter::Promise`]. Only for version 16.
    PromiseRanges(GrantRanges),
    /// Replaces a [`FromVoter::Push`]. `revoked` is `None` in a full set. Only for version 16.
    PushRanges {
        at: MetadataPoint,
        granted: GrantRanges,
        revoked: Option<Vec<Revocation>>,
        more: bool,
    },
}

impl VoterMessage {
    /// Returns `message` with its grants as ranges, for a node of version 16.
    pub fn with_ranges(message: FromVoter) -> VoterMessage {
        Versioned::V10(match message {
            FromVoter::Promise(terms) => DirectoryAnswer::PromiseRanges(GrantRanges::of(terms)),
            FromVoter::Push(Push { at, change, more }) => {
                let (granted, revoked) = match change {
                    GrantChange::Full(granted) => (granted, None),
                    GrantChange::Delta { granted, revoked } => (granted, Some(revoked)),
                };
                DirectoryAnswer::PushRanges { at, granted: GrantRanges::of(granted), revoked, more }
            }
            message => return Versioned::V9(message),
        })
    }

    /// Undoes [`with_ranges`](Self::with_ranges).
    ///
    /// # Errors
    ///
    /// [`WireError`]: the ranges are invalid.
    pub fn without_ranges(self) -> Result<VoterMessage, WireError> {
        Ok(Versioned::V9(match self {
            Versioned::V10(DirectoryAnswer::PromiseRanges(terms)) => {
                FromVoter::Promise(terms.expand()?)
            }
            Versioned::V10(DirectoryAnswer::PushRanges { at, granted, revoked, more }) => {
                let granted = granted.expand()?;
                let change = match revoked {
                    None => GrantChange::Full(granted),
                    Some(revoked) => GrantChange::Delta { granted, revoked },
                };
                FromVoter::Push(Push { at, change, more })
            }
            message => return Ok(message),
        }))
    }
}

/// The only request on a data port connection on which two nodes compare stamps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRequest {
    Compare {
        cluster: u128,
        /// The requesting node.
        from: u32,
        /// The stamps that the requester knows of the node that it intends to reach.
        remembered: Vec<Remembered>,
    },
}

/// The response to a [`PeerRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerAnswer {
    Compared {
        /// The responding node.
        node: u32,
        history: DirectoryHistory,
        /// The stamps that the responder knows of the requester.
        remembered: Vec<Remembered>,
    },
}

/// The last stamp that one node has seen of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remembered {
    pub storage: StorageId,
    pub stamp: Stamp,
}

impl Remembered {
    /// Returns whether this stamp came from the process that now has `history`.
    pub fn is_start_of(&self, history: &DirectoryHistory) -> bool {
        self.storage == history.storage() && self.stamp.is_same_start(history.stamp())
    }

    /// Returns whether this stamp proves that the directory with `history` is a stale copy.
    pub fn is_ahead_of(&self, history: &DirectoryHistory) -> bool {
        self.storage == history.storage() && !history.contains(self.stamp)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::wire::session::MetadataPoint;

    fn bytes<T: Serialize>(message: T) -> Vec<u8> {
        Versioned::<(), T>::V10(message).encode()
    }

    #[test]
    fn messages_keep_their_bytes() {
        let history = DirectoryHistory::new(StorageId(Uuid::nil()), 9);
        let storage = [&[16][..], &[0; 16]].concat();
        let stamp = [1, 9];
        let shown = [&storage[..], &[0], &stamp, &[0, 0]].concat();
        let remembered = vec![Remembered { storage: history.storage(), stamp: history.stamp() }];
        let registration = Registration {
            name: "n".to_owned(),
            incarnation: 2,
            storage_id: 3,
            data_address: "d".to_owned(),
            admin_address: "a".to_owned(),
            rack: String::new(),
        };
        let at = MetadataPoint { lineage: 1, index: 2 };
        let registered =
            Registered { node: 3, cluster: 4, at, lease_us: 5, renew_every_us: 6, lease_at: None };

        let check = bytes(DirectoryRequest::Check(history.clone()));
        assert_eq!(check, [&[10, 0][..], &shown].concat());
        let register = bytes(DirectoryRequest::Register(registration, history.clone()));
        assert_eq!(register, [&b"\x0a\x01\x01n\x02\x03\x01d\x01a\0"[..], &shown].concat());
        assert_eq!(bytes(DirectoryRequest::Advanced(history.stamp())), [10, 2, 1, 9]);
        assert_eq!(bytes(DirectoryAnswer::NotBehind), [10, 0]);
        assert_eq!(bytes(DirectoryAnswer::Behind), [10, 1]);
        assert_eq!(bytes(DirectoryAnswer::InUse { address: "d".to_owned() }), [10, 2, 1, b'd']);
        let admitted = bytes(DirectoryAnswer::Admitted { registered, incarnation: 7 });
        assert_eq!(admitted, [10, 3, 3, 4, 1, 2, 5, 6, 0, 7]);
        let compare = bytes(PeerRequest::Compare { cluster: 4, from: 3, remembered });
        assert_eq!(compare, [&[10, 0, 4, 3, 1][..], &storage, &stamp].concat());
        let compared = bytes(PeerAnswer::Compared { node: 3, history, remembered: Vec::new() });
        assert_eq!(compared, [&[10, 0, 3][..], &shown, &[0]].concat());
    }
}
