//! Chooses the replicas, policy and retention of a topic that names none.
//!
//! The broker names the count in each creation, because a voter of release 0.4.0 would choose one
//! replica.

use palisade_sidecar::admin::{AdminError, NodeEntry};
use palisade_sidecar::types::StreamDefaults;

use super::{CLIENT_DEADLINE, Cluster};

/// What a topic gets if it is created now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicDefaults {
    pub(crate) replicas: u8,
    /// The count to which the topic grows as hosts join, unless its count is fixed.
    pub(crate) replicas_target: Option<u8>,
    pub(crate) settings: StreamDefaults,
}

impl TopicDefaults {
    /// Brokers that are down count too, so that an outage leaves no topic with a single copy.
    pub(crate) async fn ask(cluster: &Cluster) -> TopicDefaults {
        let (hosts, settings) = ask_voters(cluster).await.unwrap_or_else(|error| {
            // The table may lack a broker that has just joined, but the topic then grows.
            tracing::debug!(%error, "counting the brokers in the routing table");
            (cluster.table().nodes().count(), StreamDefaults::default())
        });
        let target = settings.replicas_target;
        let replicas = u8::try_from(hosts).unwrap_or(u8::MAX).min(target).max(1);
        let defaults = TopicDefaults { replicas, replicas_target: Some(target), settings };
        cluster.config.replicas.map_or(defaults, |named| defaults.with_replicas(named.max(1)))
    }

    /// Returns the defaults of a topic whose count is fixed.
    pub(crate) fn with_replicas(self, replicas: u8) -> TopicDefaults {
        TopicDefaults { replicas, replicas_target: None, ..self }
    }
}

/// Returns the number of hosts, and the cluster's settings.
async fn ask_voters(cluster: &Cluster) -> Result<(usize, StreamDefaults), AdminError> {
    let admin = &cluster.admin;
    let (nodes, hosts, config) = tokio::try_join!(
        admin.nodes(CLIENT_DEADLINE),
        admin.hosts(CLIENT_DEADLINE),
        admin.config(CLIENT_DEADLINE)
    )?;
    let lasting = nodes.iter().filter(|node| node.is_lasting());
    let settings =
        config.iter().filter_map(|entry| Some((entry.key.as_str(), entry.value.as_deref()?)));
    Ok((NodeEntry::count_hosts(lasting, &hosts), StreamDefaults::of(settings)))
}
