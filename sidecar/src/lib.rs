//! Runs a Palisade cluster inside your own program, and talks to one.
//!
//! A cluster has two kinds of process. *Voters* form a Raft group that stores the metadata, elects
//! the owner of each partition and grants leases. *Nodes* store the records with
//! [`palisade_engine`] and serve clients. This example runs one of each, creates a stream, appends
//! a record and reads it back.
//!
//! ```
//! use std::net::TcpListener;
//! use std::time::Duration;
//!
//! use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
//! use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
//! use palisade_sidecar::{NodeAgent, NodeConfig, Voter, VoterConfig};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let directory = tempfile::tempdir_in(".")?;
//!     let timeout = Duration::from_secs(30);
//!
//!     // A voter's address must be known before it starts, so find a free port.
//!     let listen = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
//!     let peers = vec![("v1".to_owned(), listen.to_string())];
//!     let config = VoterConfig::new("v1", directory.path().join("v1"), listen, peers);
//!     let voter = Voter::start(config).await?;
//!
//!     // The node registers with the voter, and is ready once it holds a lease.
//!     let config = NodeConfig::new("n1", directory.path().join("n1"), vec![listen.to_string()]);
//!     let node = NodeAgent::start(config).await?;
//!     node.ready(timeout).await?;
//!
//!     let admin = AdminClient::new(vec![format!("http://{}", voter.admin_address())]);
//!     let stream = CreateStreamRequest { name: "orders".to_owned(), ..Default::default() };
//!     let answer = admin.create_stream(&stream, timeout).await?;
//!     assert!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
//!
//!     let address = node.data_address().ok_or("the node is not listening")?;
//!     let client = DataClient::new(DataClientConfig::new(vec![address.to_string()]));
//!     let mut batch = RecordBatch::builder();
//!     batch.push(b"one cup of tea")?;
//!     client.append("orders", 0, batch.finish(), AppendOptions::default()).await?;
//!
//!     let read = client.read("orders", 0, 0, 1 << 20, Duration::ZERO).await?;
//!     let records: Vec<_> = read.batches.iter().flat_map(|batch| batch.records()).collect();
//!     assert_eq!(records, [(0, b"one cup of tea".as_slice())]);
//!
//!     node.stop().await?;
//!     voter.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! Everything in this crate runs on tokio. The example also needs the crates `tempfile` and `tokio`
//! (with the features `rt-multi-thread` and `macros`).
//!
//! # Where to look
//!
//! | task | start at |
//! |---|---|
//! | run a voter | [`Voter`], [`VoterConfig`], [`Timings`] |
//! | run a node | [`NodeAgent`], [`NodeConfig`] |
//! | append and read | [`client::DataClient`] |
//! | retry appends without duplicates | [`client::ProducerClient`] |
//! | send single records, batched and pipelined | [`client::BatchingProducer`] |
//! | consume a queue, or store how far a log was read | [`client::QueueClient`], [`client::GroupClient`] |
//! | append and store positions atomically | [`client::TransactionClient`] |
//! | serve your own protocol on a node | [`NodeAgent::engine`], [`NodeAgent::routes`], [`NodeConfig::labels`] |
//! | manage streams, nodes and voters, or read the cluster's status | [`admin::AdminClient`] |
//! | use TLS, tokens and rights | [`security`] |
//! | recover from the permanent loss of most voters | [`recovery`] |
//! | look up a type in a request or a status report | [`types`] |
//!
//! `docs/OPERATIONS.md` in the repository explains how to run a cluster, and `docs/PROTOCOL.md`
//! what happens when the voters lose their majority.

#![deny(unsafe_code)]
#![warn(missing_docs)]

// The supported API: these modules and the names that are re-exported below.
pub mod admin;
pub mod net;
pub mod recovery;
pub mod security;
pub mod types;

// The implementation.
mod agent;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod voter;

#[doc(inline)]
pub use agent::{
    IdentityError, KAFKA_COORDINATOR_PARTITIONS, KafkaCoordinators, LabelError, LeaseAccount,
    NodeAgent, NodeConfig, NodeError, NodeTransactions, Routes, RoutingTable, SimulatedNode,
    StopReport, StreamRoute, kafka_coordinator_partition,
};
#[doc(inline)]
pub use palisade_client as client;
#[doc(inline)]
pub use palisade_sidecar_metadata::timings::Timings;
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::routes::{NodeRoute, PartitionRoute};
#[doc(inline)]
pub use palisade_sidecar_voter::member::{StartError, VoterConfig};
#[doc(inline)]
pub use voter::Voter;

/// The release of Palisade that this library belongs to, such as `0.5.0`.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Returns a random UUID from the operating system. Under `palisade-testkit` it comes from the
/// seed, so a broker that takes its ids from here can be replayed.
#[must_use]
pub fn random_uuid() -> uuid::Uuid {
    palisade_sidecar_metadata::host::random_uuid()
}

// The examples in these guides are doctests of this crate.
#[cfg(doctest)]
#[doc = include_str!("../../docs/QUEUES.md")]
#[derive(Debug)]
struct Queues;

#[cfg(doctest)]
#[doc = include_str!("../../docs/TRANSACTIONS.md")]
#[derive(Debug)]
struct Transactions;
