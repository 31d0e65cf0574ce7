//! An operator who takes back what only the nodes know after a metadata recovery, as
//! `palisade stream adopt` does.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use palisade_engine::id::NodeId;
use palisade_sidecar::admin::{Adoption, SafeguardRequest, ToolChange};
use palisade_testkit::Cluster;
use palisade_workload::target::{ADMIN_DEADLINE, until};

use crate::disasters::admitted;
use crate::node;

/// Adopts each unknown stream, until `doctor` has nothing left to say about them.
pub(crate) async fn adopt_all(cluster: &Cluster) -> anyhow::Result<()> {
    until(async || {
        for adoption in unknown_streams(cluster).await? {
            let name = adoption.name.clone();
            let request = SafeguardRequest::new(ToolChange::Adopt(adoption));
            let answer = cluster.admin().safeguard(&request, ADMIN_DEADLINE).await?;
            admitted(answer).with_context(|| format!("{name} cannot be adopted"))?;
            cluster.note(format!("{name} is adopted"));
        }
        for finding in cluster.admin().doctor(ADMIN_DEADLINE).await? {
            let is_left = ["streams_unclaimed", "nodes_unheard"].contains(&finding.code.as_str());
            ensure!(!is_left, "doctor still reports {finding:?}");
        }
        Ok(())
    })
    .await
}

/// They are ordered by name, so a stream comes before its groups.
async fn unknown_streams(cluster: &Cluster) -> anyhow::Result<Vec<Adoption>> {
    let catalog = cluster.admin().catalog(ADMIN_DEADLINE).await?;
    let known = BTreeSet::from_iter(catalog.streams.iter().map(|entry| entry.stream.uuid));
    let mut streams = BTreeMap::<_, BTreeMap<NodeId, Vec<u32>>>::new();
    for node in cluster.admin().nodes(ADMIN_DEADLINE).await? {
        let replicas = node::replicas(&node.name);
        for replica in replicas.with_context(|| format!("{} is not running", node.name))? {
            let uuid = uuid::Uuid::from_u128(replica.id.stream.0);
            if !known.contains(&uuid) {
                let holders = streams.entry((replica.name.stream.to_string(), uuid)).or_default();
                holders.entry(NodeId::of(node.id)).or_default().push(replica.id.index.0);
            }
        }
    }
    let adoption = |((name, uuid), holders)| Adoption {
        uuid,
        name,
        replicas: Vec::from_iter(holders),
        is_restoring: false,
    };
    Ok(streams.into_iter().map(adoption).collect())
}
