//! The data port, which serves appends, reads and owner lookups, and accepts replication
//! connections.

mod client_session;
pub(crate) mod connections;
mod consumer_calls;
pub(crate) mod convert;
mod handshake;
mod member_requests;
mod outbox;
pub(crate) mod owner_lookup;
pub(crate) mod requests;
pub(crate) mod responses;
pub(crate) mod server;
pub(crate) mod shard_port;
mod shared_reads;
mod transaction_calls;
mod transfers;
