//! The node side: keeps a session with the voter that leads, drives the engine's gate, serves the data port.
//!
//! The only module that imports the engine. What it is told it does; it decides nothing about ownership.

mod backoff;
mod config;
mod control_session;
mod data_answers;
mod data_port;
mod failed_copies;
mod framed_file;
mod gate_news;
mod grant_applier;
mod guests;
mod health;
mod history_file;
mod late_pushes;
mod lease_renewal;
mod left_copies;
mod load_meter;
mod lookup_link;
mod newcomers;
mod node_admin;
mod node_agent;
mod node_identity;
mod node_metrics;
mod node_state;
mod node_status;
mod opening;
mod owner_lookup;
mod peer_addresses;
mod peers;
mod promising;
mod push_inbox;
mod quorum_watch;
mod registration;
mod restraint;
mod simulated_node;
mod stuck_shards;
mod succession;
mod taking_up;
mod tombstones;
mod voter_choice;
mod voter_link;
mod witnesses;

pub use config::{NodeConfig, NodeError, NodeOptions};
pub use data_port::{CONNECTIONS_MAX, READ_BYTES_MAX, READS_IN_FLIGHT_MAX, REQUESTS_IN_FLIGHT_MAX};
pub use node_agent::{NodeAgent, StopReport};
pub use node_identity::{IdentityError, Membership, NodeIdentity};
pub use node_status::{LeaseStatus, NodePartition, NodeStatus, ShardCounters};
pub use simulated_node::{LeaseAccount, SimulatedNode};
