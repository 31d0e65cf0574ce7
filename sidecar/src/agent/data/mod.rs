//! The data port, which serves appends, reads and owner lookups, and accepts replication
//! connections.

mod connections;
pub(crate) mod convert;
pub(crate) mod owner_lookup;
pub(crate) mod server;
