//! Value types that describe the state of voters and nodes.

pub(crate) mod node;
