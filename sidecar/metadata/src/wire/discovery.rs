//! The messages of wire version 10 with which a node advertises the other nodes' addresses to a
//! client, so that the client can still reach the cluster after nodes move.
//!
//! Each message is its own frame on the data connection, without a request number: the version
//! byte, then postcard.

use serde::{Deserialize, Serialize};

/// The maximum number of addresses in one message. A client needs only one that works.
pub const ADVERTISED_NODES_MAX: usize = 32;

/// A discovery message from a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FromClient {
    /// Asks for [`ToClient::Nodes`] now, and again whenever the addresses change.
    WatchNodes,
}

/// A discovery message from a node, sent only to a client that has subscribed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToClient {
    /// The data addresses of other nodes. A node knows them only in a cluster with replicated
    /// streams.
    Nodes(Vec<String>),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode_as;
    use crate::wire::version::VERSION_10;

    #[test]
    fn messages_keep_their_bytes() {
        let nodes = ToClient::Nodes(vec!["n2:7410".to_owned()]);

        assert_eq!(encode_as(VERSION_10, &FromClient::WatchNodes), [10, 0]);
        assert_eq!(encode_as(VERSION_10, &nodes), b"\x0a\x00\x01\x07n2:7410");
    }
}
