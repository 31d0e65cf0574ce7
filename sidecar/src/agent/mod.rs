//! The data node: it keeps a session with the metadata leader, applies grants to the engine and
//! serves the data port. Start one with [`NodeAgent::start`].
//!
//! The metadata leader decides which node owns a partition. The only exception is self-election,
//! which streams with the `self-elect` policy use while the metadata majority is lost.

mod addresses;
mod admin;
mod assignments;
mod config;
mod consumers;
mod context;
mod crash_marker;
mod data;
pub(crate) mod directory;
mod disk_usage;
mod health;
mod lifecycle;
mod load;
mod node_agent;
mod peers;
mod queue_reserve;
mod routing;
mod self_election;
pub(crate) mod session;
mod simulated_node;
mod stalls;
mod start;
mod sync;
mod users;
mod wiring;

pub use config::{NodeConfig, NodeError};
pub use consumers::kafka_members::{
    KAFKA_COORDINATOR_PARTITIONS, KafkaCoordinators, kafka_coordinator_partition,
};
pub use consumers::transactions::NodeTransactions;
pub use directory::identity::IdentityError;
pub use node_agent::{NodeAgent, StopReport};
pub use routing::feed::Routes;
pub use routing::labels::LabelError;
pub use routing::table::{RoutingTable, StreamRoute};

pub use simulated_node::{LeaseAccount, SimulatedNode};
