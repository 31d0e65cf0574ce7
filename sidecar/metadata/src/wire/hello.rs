//! The handshake that opens every connection: the caller's identity, cluster and purpose.
//!
//! A caller that reached the wrong cluster or port is told what it reached.

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};

use super::port::Port;
use super::{NEWEST_VERSION, OLDEST_VERSION, WireError};

/// The first bytes that a node sends to a voter's `--listen` address to reach the session server.
/// The voter's listener consumes them before it passes the connection on.
pub const SESSION_MAGIC: [u8; 8] = *b"PALSESS1";

/// The maximum length of a node, voter or client name.
pub const NAME_BYTES_MAX: usize = 200;

/// The purpose of a connection to a voter or a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lane {
    /// A node registers, receives pushes and sends reports. Each node has one.
    Control,
    /// A node renews its lease. It is separate from [`Lane::Control`], so that pushes never delay
    /// renewals.
    Lease,
    /// Queries that any voter answers from its applied state.
    Lookup,
    /// A client appends and reads at a node.
    Data,
}

/// The first message from the connecting side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The purpose of the connection.
    pub lane: Lane,
    /// The caller's cluster, or `None` before its first contact.
    pub cluster: Option<u128>,
    /// The caller's name.
    pub name: String,
    /// The caller's node id, once it has one.
    pub node: Option<NodeId>,
    /// The node's incarnation, or 0 for a client.
    pub incarnation: u64,
}

impl Hello {
    /// Returns the hello of a data client.
    #[must_use]
    pub fn of_client(name: &str, cluster: Option<u128>) -> Hello {
        Hello { lane: Lane::Data, cluster, name: name.to_owned(), node: None, incarnation: 0 }
    }

    /// Checks that the caller may connect to `cluster` on one of `lanes`.
    ///
    /// # Errors
    ///
    /// The [`HelloRefusal`] to send before closing the connection.
    pub fn check(&self, cluster: u128, lanes: &[Lane]) -> Result<(), HelloRefusal> {
        if self.name.is_empty() || self.name.len() > NAME_BYTES_MAX {
            return Err(HelloRefusal::Name { bytes: self.name.len(), bytes_max: NAME_BYTES_MAX });
        }
        if self.name.chars().any(char::is_control) {
            return Err(HelloRefusal::Name { bytes: self.name.len(), bytes_max: NAME_BYTES_MAX });
        }
        if !lanes.contains(&self.lane) {
            return Err(HelloRefusal::Lane { asked: self.lane });
        }
        match self.cluster {
            Some(found) if found != cluster => {
                Err(HelloRefusal::OtherCluster { yours: found, mine: cluster })
            }
            None if self.lane == Lane::Lease => Err(HelloRefusal::Incarnation { incarnation: 0 }),
            _ if self.is_of_node() && self.incarnation == 0 => {
                Err(HelloRefusal::Incarnation { incarnation: 0 })
            }
            _ => Ok(()),
        }
    }

    fn is_of_node(&self) -> bool {
        matches!(self.lane, Lane::Control | Lane::Lease)
    }
}

/// The accepting side's response to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HelloAnswer {
    /// The connection is accepted.
    Welcome(Welcome),
    /// The connection is refused and will be closed.
    Refused(HelloRefusal),
}

/// The identity of the accepting side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The cluster.
    pub cluster: u128,
    /// The voter's or node's name.
    pub name: String,
    /// The node's id, or 0 for a voter.
    pub node: u32,
    /// The node's incarnation, or 0 for a voter.
    pub incarnation: u64,
    /// The newest wire version that the accepting side supports.
    pub version: u8,
}

impl Welcome {
    /// Returns the welcome of a voter.
    #[must_use]
    pub fn of_voter(cluster: u128, name: &str) -> Welcome {
        Welcome { cluster, name: name.to_owned(), node: 0, incarnation: 0, version: NEWEST_VERSION }
    }

    /// Checks that this build can talk to the accepting side.
    ///
    /// # Errors
    ///
    /// [`WireError::PeerTooOld`].
    pub fn check_version(&self) -> Result<(), WireError> {
        if self.version < OLDEST_VERSION { Err(WireError::PeerTooOld) } else { Ok(()) }
    }
}

/// The reason why a connection was refused during the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum HelloRefusal {
    /// The caller belongs to another cluster: its address or its data directory is wrong.
    #[error("you belong to cluster {yours:032x}; this is {mine:032x}")]
    OtherCluster {
        /// The caller's cluster.
        yours: u128,
        /// The cluster that the caller reached.
        mine: u128,
    },
    /// The name is empty, too long, or holds control characters.
    #[error("the name has {bytes} bytes; it must have 1 to {bytes_max} and no control characters")]
    Name {
        /// The name's length.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// This port does not serve that kind of connection.
    #[error("this port does not serve {asked:?} connections")]
    Lane {
        /// The requested kind.
        asked: Lane,
    },
    /// The node's incarnation is missing or out of date.
    #[error("incarnation {incarnation} is not registered, or no longer registered")]
    Incarnation {
        /// The incarnation in the hello.
        incarnation: u64,
    },
    /// This voter has not joined its cluster yet. Retry later or at another voter.
    #[error("not part of a cluster yet; try again")]
    NotReady,
    /// The process has reached its connection limit. Retry later.
    #[error("{connections} connections are open, which is the limit; try again later")]
    TooMany {
        /// The number of open connections.
        connections: usize,
    },
    /// The two sides have incompatible wire versions. Upgrade the older side.
    #[error("you speak wire version {yours}; this is version {mine}")]
    Version {
        /// The caller's version.
        yours: u8,
        /// The refusing side's version.
        mine: u8,
    },
    /// The caller reached the wrong port.
    #[error("this is {reached}; you want {wanted}")]
    OtherPort {
        /// The port that the caller reached.
        reached: Port,
        /// The port that the caller needs.
        wanted: Port,
    },
    /// The caller has not used TLS, or its credentials are missing or not valid for this purpose.
    #[error("{reason}")]
    Unauthenticated {
        /// What is missing.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(lane: Lane) -> Hello {
        Hello {
            lane,
            cluster: Some(7),
            name: "n1".to_owned(),
            node: Some(NodeId::of(1)),
            incarnation: 3,
        }
    }

    #[test]
    fn cluster_member_is_accepted() {
        let lanes = [Lane::Control, Lane::Lease];

        assert_eq!(hello(Lane::Control).check(7, &lanes), Ok(()));
        assert_eq!(hello(Lane::Lease).check(7, &lanes), Ok(()));
        assert_eq!(Hello { cluster: None, ..hello(Lane::Control) }.check(7, &lanes), Ok(()));
    }

    #[test]
    fn invalid_hellos_are_refused() {
        let lanes = [Lane::Control, Lane::Lease];
        let cases = [
            Hello { cluster: Some(8), ..hello(Lane::Control) },
            Hello { name: String::new(), ..hello(Lane::Control) },
            Hello { name: "x".repeat(300), ..hello(Lane::Control) },
            Hello { name: "a\nb".to_owned(), ..hello(Lane::Control) },
            Hello { incarnation: 0, ..hello(Lane::Lease) },
            Hello { cluster: None, ..hello(Lane::Lease) },
            hello(Lane::Data),
        ];

        for hello in cases {
            assert!(hello.check(7, &lanes).is_err(), "{hello:?}");
        }
    }
}
