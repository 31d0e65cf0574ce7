//! A reference broker that serves Kafka's protocol on a Palisade node. It uses only the documented
//! APIs of `palisade-engine` and `palisade-sidecar`. `docs/KAFKA.md` is its manual.
//!
//! | module | job | runs on |
//! |---|---|---|
//! | [`protocol`] | the messages and their encoding | |
//! | `port` | connections, Produce and Fetch | the engine's shards |
//! | `cluster` | brokers, topics and leaders, from the node's routing table | |
//! | `control` | all other requests | the caller's Tokio runtime |
//! | `admin` | topics and configs, through the admin API | the same |
//! | `groups` | the group coordinator, and committed offsets | the same |

#![deny(unsafe_code)]

mod admin;
mod broker;
mod cluster;
mod consumer_session;
mod control;
#[doc(hidden)]
pub mod fuzzing;
mod groups;
mod offsets;
mod port;
pub mod protocol;
mod security;
mod stored;

pub use broker::{Broker, BrokerConfig, StartError};
