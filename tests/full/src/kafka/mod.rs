//! Clients of the Kafka port.

mod connection;
mod consumer_group;
mod coordinator;
mod crowd;
mod group;
mod loads;
mod log_client;
mod processor;
mod topic;
mod transactional_producer;

pub(crate) use consumer_group::take_turns_in_group;
pub(crate) use crowd::send_crowd;
pub(crate) use group::consume_in_group;
pub(crate) use loads::{LOADS, Loads};
pub(crate) use log_client::LogClient;
pub(crate) use processor::{Processors, read_position};

pub(crate) const PORT: u16 = 9092;
pub(crate) const TOPIC: &str = "kafka";
