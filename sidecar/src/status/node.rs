//! Value types that describe the state of a data node.
