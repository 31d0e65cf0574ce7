//! Messages of version 10 on a client's data connection: a node tells the client where the other
//! nodes are, so that the client keeps its way into the cluster while they move to new addresses.
//!
//! Each is a frame of its own, without a request number: the version byte, then the postcard form.

use serde::{Deserialize, Serialize};

/// The most addresses in one message. A client needs only one that still works.
pub(crate) const TOLD_NODES_MAX: usize = 32;

/// What a client sends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FromClient {
    /// Asks for [`ToClient::Nodes`] now, and again whenever the addresses change.
    WatchNodes,
}

/// What a node sends, only to a client that has asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ToClient {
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
