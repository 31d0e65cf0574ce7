//! The messages with which a node probes another node's data port.
//!
//! A [`Probe`] is the first frame of a connection, and gets a [`ProbeAnswer`]. The prober then
//! sends a frame of [`PADDING_BYTES`], which is sent back. [`ClientPorts`] and [`Reached`] follow.

use palisade_engine::id::NodeId;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// More than a jumbo frame, so that a path that drops full packets fails the probe.
pub const PADDING_BYTES: usize = 10_000;

/// Opens a probe. A node closes the connection if the probe is meant for another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct Probe {
    pub cluster: u128,
    pub from: NodeId,
    pub to: NodeId,
}

/// What the probed node knows.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ProbeAnswer {
    /// Whether its own probes of the prober succeed, or `None` if it has made none.
    pub reaches_you: Option<bool>,
    /// Whether its disk completes durable writes.
    pub can_write: bool,
}

/// The ports at which the probed node's program serves clients, by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClientPorts {
    /// The `host:port` of each.
    pub addresses: BTreeMap<String, String>,
    /// Whether the probed node can connect to each of the prober's addresses.
    pub reaches_yours: BTreeMap<String, bool>,
}

/// What the probed node's own probes have shown.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reached {
    /// The neighbours whose last probe has succeeded.
    pub nodes: BTreeSet<NodeId>,
    /// Whether the node reaches each neighbour that another neighbour reaches.
    pub has_all_links: bool,
}
