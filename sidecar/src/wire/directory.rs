//! The messages of wire version 10 by which a node shows that its data directory is no old copy.

use serde::{Deserialize, Serialize};

use super::session::{FromNode, FromVoter, Registered, Registration};
use super::version::Versioned;
use crate::state::{DirectoryHistory, Stamp, StorageId};

/// Anything that a node says on the control lane.
pub(crate) type NodeMessage = Versioned<FromNode, DirectoryRequest>;
/// Anything that a voter answers to the first message on the control lane.
pub(crate) type VoterMessage = Versioned<FromVoter, DirectoryAnswer>;

/// What a node says of its directory on the control lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DirectoryRequest {
    /// Asks any voter, leader or not, whether it remembers a later stamp. It begins no session.
    Check(DirectoryHistory),
    /// Takes the place of [`FromNode::Register`].
    Register(Registration, DirectoryHistory),
    /// The directory has made this stamp durable.
    Advanced(Stamp),
}

/// What a voter answers to [`DirectoryRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DirectoryAnswer {
    /// This voter remembers nothing that the directory lacks.
    NotBehind,
    /// The directory is an old copy, and must take a new storage id.
    Behind,
    /// Another process has a live session under this name, and serves at `address`.
    InUse { address: String },
    /// The registration is admitted, and the run has this incarnation.
    Admitted { registered: Registered, incarnation: u64 },
}

/// The only frame of a connection on which one node compares stamps with another at its data port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    Compare {
        cluster: u128,
        /// The node that asks.
        from: u32,
        /// What it remembers of the node that it means to reach.
        remembered: Vec<Remembered>,
    },
}

/// The answer to [`PeerRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerAnswer {
    Compared {
        /// The node that answers.
        node: u32,
        history: DirectoryHistory,
        /// What it remembers of the node that asked.
        remembered: Vec<Remembered>,
    },
}

/// The last stamp that one node has seen of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remembered {
    pub(crate) storage: StorageId,
    pub(crate) stamp: Stamp,
}

impl Remembered {
    /// Tells whether this was seen of the process that has `history` now.
    pub(crate) fn is_start_of(&self, history: &DirectoryHistory) -> bool {
        self.storage == history.storage() && self.stamp.is_same_start(history.stamp())
    }

    /// Tells whether this proves that the directory with `history` is an old copy.
    pub(crate) fn is_ahead_of(&self, history: &DirectoryHistory) -> bool {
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
        let (storage, stamp) = ([&[16][..], &[0; 16]].concat(), [1, 9]);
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
