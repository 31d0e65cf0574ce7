//! The addresses of the other nodes, which replication and self-election need.

mod addresses;
pub(crate) mod refresh;
