//! A reference broker that serves Kafka's protocol on a Palisade node. It uses only the documented
//! APIs of `palisade-engine` and `palisade-sidecar`. `docs/KAFKA.md` is its manual.
//!
//! | module | job | runs on |
//! |---|---|---|
//! | `port` | connections, the login, Produce and Fetch | the engine's shards |
//! | `api` | every other API, each with its messages, rights and handler | the caller's runtime |
//! | `groups` | the group coordinator, and committed offsets | the same |
//! | `transactions` | Kafka's terms for the node's transaction coordinators | the same |
//! | `admin` | topics and configs, through the admin API | the same |
//! | `cluster` | brokers, topics and leaders, from the node's routing table | |
//! | `wire` | the encoding | |
//! | [`messages`] | the handlers' messages, for tests and benchmarks | |

#![deny(unsafe_code)]

mod admin;
mod api;
mod broker;
mod cluster;
mod consumer_session;
mod control;
mod decompressor;
#[doc(hidden)]
pub mod fuzzing;
mod groups;
mod lists;
pub mod messages;
mod metrics;
mod port;
mod provisioner;
mod stored;
mod time_search;
mod topic_pattern;
mod transactions;
mod wire;

pub use broker::{Broker, BrokerConfig, StartError};
pub use cluster::listener::ListenerConfig;
