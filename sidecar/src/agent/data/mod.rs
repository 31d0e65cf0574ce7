//! The data port, which serves appends, reads and owner lookups, and accepts replication
//! connections.

pub(crate) mod connections;
pub(crate) mod convert;
pub(crate) mod owner_lookup;
pub(crate) mod server;
