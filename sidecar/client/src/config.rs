//! The configuration of a data client.

use std::time::Duration;

/// The configuration of a data client.
#[derive(Clone, Debug)]
pub struct DataClientConfig {
    /// The client's name, which appears in the nodes' logs.
    pub name: String,
    /// The id of the cluster that the client must reach, or `None` to accept any cluster.
    pub cluster: Option<u128>,
    /// Bootstrap data addresses, as `host:port`. The client discovers the other nodes.
    pub nodes: Vec<String>,
    /// The maximum number of requests in flight on one connection.
    pub in_flight_max: usize,
    /// The maximum payload bytes in flight on one connection.
    pub in_flight_bytes_max: usize,
    /// The timeout for opening a connection, including the handshake.
    pub connect_wait: Duration,
    /// The time limit of one call, including its retries. A read's `wait` is added to it.
    pub deadline: Duration,
}

impl DataClientConfig {
    /// Returns the default configuration with the bootstrap addresses `nodes`.
    #[must_use]
    pub fn new(nodes: Vec<String>) -> DataClientConfig {
        DataClientConfig {
            name: "client".to_owned(),
            cluster: None,
            nodes,
            in_flight_max: 256,
            in_flight_bytes_max: 32 << 20,
            connect_wait: Duration::from_secs(2),
            deadline: Duration::from_secs(10),
        }
    }
}
