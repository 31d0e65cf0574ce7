//! What a broker that embeds a node needs from the metadata: a local routing table, and labels.

pub(crate) mod feed;
pub(crate) mod labels;
pub(crate) mod table;
