//! The names and addresses of a cluster's machines.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

pub(crate) const VOTERS: [Member; 3] = [Member::Voter(1), Member::Voter(2), Member::Voter(3)];

/// A machine of the cluster. It is displayed as its name, such as `v1` or `n3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Member {
    /// One of the three voters, counted from 1.
    Voter(u8),
    /// A machine that runs the broker, counted from 1.
    Node(u8),
}

impl Member {
    /// Returns the address of its Raft port or data port, which is 7400.
    #[must_use]
    pub fn address(self) -> SocketAddr {
        // On loopback, a stray real socket could reach no other host.
        match self {
            Member::Voter(number) => ([127, 0, 1, number], 7400).into(),
            Member::Node(number) => ([127, 0, 2, number], 7400).into(),
        }
    }

    /// Returns the address of its admin API, at port 7401.
    #[must_use]
    pub fn admin_address(self) -> SocketAddr {
        (self.host(), 7401).into()
    }

    pub(crate) fn host(self) -> IpAddr {
        self.address().ip()
    }

    pub(crate) fn number(self) -> u8 {
        let (Member::Voter(number) | Member::Node(number)) = self;
        number
    }

    pub(crate) fn is_voter(self) -> bool {
        matches!(self, Member::Voter(_))
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Member::Voter(number) => write!(f, "v{number}"),
            Member::Node(number) => write!(f, "n{number}"),
        }
    }
}
