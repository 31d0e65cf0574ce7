//! The clients of a Palisade cluster, which append to and read from partitions over TCP.
//!
//! [`DataClient`] routes each request to the partition's owner. [`ProducerClient`] adds idempotent
//! appends, and [`BatchingProducer`] collects single records into batches. [`QueueClient`]
//! consumes a queue, and [`GroupClient`] stores how far a log has been read.
//! [`TransactionClient`] appends and stores positions atomically. All run on tokio,
//! bound the requests in flight, and retry only when that is safe.
//!
//! The crate `palisade-sidecar` has the same items as its module `client`. A program that runs no
//! voter and no node builds faster with the crate `palisade-client` alone.

#![deny(unsafe_code)]
#![warn(missing_docs)]

// An `async fn` is compiled again in every crate that awaits it, so reads, lookups and retries
// return a boxed future from a non-generic `#[inline(never)]` function. An append that succeeds at
// its first attempt must not pay for that allocation.

mod activity;
pub mod admin;
mod batching;
mod call;
mod config;
mod connection;
mod data_client;
mod error;
mod frames;
mod group_client;
mod node_list;
mod nodes;
mod owners;
mod partition_reader;
mod pipeline;
mod producer_client;
mod queue_client;
mod queue_record;
mod read_group;
mod redrive;
mod retry;
pub mod security;
mod shared_attempt;
mod stale_replicas;
mod sync_future;
mod transaction_calls;
mod transaction_client;
mod transfer_client;

pub use batching::{BatchingOptions, BatchingProducer, Delivery};
pub use config::DataClientConfig;
pub use data_client::{AppendOptions, DataClient, PendingAppend, ReadOutcome, partition_of};
pub use error::ClientError;
pub use group_client::{GroupClient, GroupMember};
#[doc(no_inline)]
pub use palisade_engine::groups::CommitOrder;
#[doc(no_inline)]
pub use palisade_engine::queue::{DELAY_HEADER, Receipt, Settlement};
#[doc(no_inline)]
pub use palisade_engine::transactions::Decision;
#[doc(no_inline)]
pub use palisade_engine::{
    Compression, Record, RecordBatch, RecordBatchBuilder, RecordLayout, WallTime, error::BatchError,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::consumers::{GroupPosition, QueueCounts, StoredOffset};
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::data::{
    Appended, BatchHead, DataError, Durability, Producer, Watermarks,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::records::ReceivedBatch;
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::session::{PartitionOwner, StreamOwners};
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::transactions::{TransactionState, TransactionSummary};
pub use partition_reader::PartitionReader;
pub use producer_client::ProducerClient;
pub use queue_client::{QueueClient, QueueStatus};
pub use queue_record::QueueRecord;
pub use read_group::ReadGroup;
pub use transaction_calls::TransactionCalls;
pub use transaction_client::{Transaction, TransactionClient};
pub use transfer_client::TransferClient;

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
