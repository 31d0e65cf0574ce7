//! A node's requests on a lookup connection. Any voter answers them from its applied state, and
//! passes changes on to the leader or names it.

#![expect(missing_docs, reason = "internal to the sidecar")]

use serde::Serialize;

use super::routes::LabelAnswer;
use super::session::{MetadataPoint, StreamOwners};
use super::users::{OfferAnswer, TableVersion, UserOffer};
use super::{NEWEST_VERSION, OLDEST_VERSION};
use crate::state::{LabelChange, QueueConfig, Refusal};
use crate::status::QuorumStatus;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum Lookup {
    /// Asks for the owners of a stream's partitions.
    Stream {
        name: String,
    },
    /// Asks for the voter's view of the quorum.
    Quorum,
    /// Reports the node's health, and asks for the cluster's time.
    Health {
        /// The node's wall clock when it sent this, in milliseconds since the Unix epoch.
        wall_ms: u64,
        /// A [`HealthReport`](super::session::health::HealthReport) as JSON.
        report: String,
    },
    /// Turns the connection into a feed of [`RouteUpdates`](super::routes::RouteUpdates), which
    /// start from an empty table.
    WatchRoutes,
    /// Like `WatchRoutes`, with the unclaimed names.
    WatchRoutesAndUnclaimed,
    SetLabels(LabelChange),
    /// Turns the connection into a feed of [`UserUpdate`](super::users::UserUpdate)s.
    WatchUsers {
        known: TableVersion,
    },
    OfferUsers(UserOffer),
    QueueConfig {
        stream: u128,
    },
    /// Creates the stream that stores the consumer groups of a stream.
    CreateGroups {
        of: String,
    },
    /// Creates the stream of the transactions' coordinators.
    CreateCoordinators,
    IsDeleted {
        stream: u128,
    },
}

impl Lookup {
    /// Returns the wire version that the voter must have.
    #[must_use]
    pub fn needed_version(&self) -> u8 {
        match self {
            Lookup::WatchRoutesAndUnclaimed | Lookup::OfferUsers(_) => NEWEST_VERSION,
            _ => OLDEST_VERSION,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum LookupAnswer {
    Stream(StreamOwners),
    /// The stream does not exist at this metadata position.
    UnknownStream {
        at: MetadataPoint,
    },
    Quorum(Box<QuorumStatus>),
    /// A [`HealthAnswer`](super::session::health::HealthAnswer) as JSON.
    Health(String),
    Labels(LabelAnswer),
    Offer(OfferAnswer),
    QueueConfig(QueueConfig),
    GroupsCreated,
    GroupsRefused(Refusal),
    /// This voter does not know the queue, or whether the groups exist. Ask another, or ask again.
    ConsumersUnknown,
    /// The coordinators exist, or the stream has a tombstone.
    Confirmed,
    CoordinatorsRefused(Refusal),
    /// This voter cannot confirm that. Ask another, or ask again.
    Unconfirmed,
}
