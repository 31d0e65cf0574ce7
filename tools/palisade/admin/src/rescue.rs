//! Takes back the replicas that nodes have, and that the metadata no longer lists.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use futures_util::future::try_join_all;
use palisade_cli::{AdminArgs, StreamAdoptArgs};
use palisade_engine::id::NodeId;
use palisade_process::outcome::{Outcome, Refusal};
use palisade_sidecar::admin::{
    AdminAnswer, AdminClient, Adoption, NodeEntry, SafeguardRequest, ToolChange,
};
use palisade_sidecar::types::{Duty, GROUPS_SUFFIX, OperationId};
use palisade_sidecar_metadata::state::{
    PartitionId, StreamRole, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM,
};
use uuid::Uuid;

use crate::{classify, print_answer};

/// A replica as its node reports it.
pub(crate) struct Replica {
    pub(crate) node: NodeId,
    pub(crate) stream: String,
    pub(crate) id: PartitionId,
    /// A replica that has moved away leaves an empty log behind.
    pub(crate) is_empty: bool,
    /// The node has seen the stream's restore begin, but not end.
    is_restoring: bool,
}

pub(crate) async fn adopt(args: &StreamAdoptArgs, json: bool) -> anyhow::Result<Outcome> {
    let admin = &args.change.admin;
    let client = admin.client()?;
    let streams = client.catalog(admin.deadline).await.map_err(classify)?.streams;
    let known: BTreeMap<_, _> =
        streams.iter().map(|it| (it.stream.uuid, it.stream.partitions)).collect();
    let is_known =
        |id: PartitionId| known.get(&id.stream).is_some_and(|count| (id.index as usize) < *count);
    let nodes = client.nodes(admin.deadline).await.map_err(classify)?;
    // A node that is left out may have the only replica of the last partitions.
    let nodes = nodes.iter().filter(|node| !is_given_up(node));
    let reports = try_join_all(nodes.map(|node| replicas_of(node, admin))).await.context(
        "every node must report its replicas; start this one, or give it up with `palisade node \
         drain NAME --replicas`",
    )?;
    let unknown: Vec<_> = reports.into_iter().flatten().filter(|it| !is_known(it.id)).collect();
    let groups_name = format!("{}{GROUPS_SUFFIX}", args.name);
    let mut groups = adoptions(&unknown, &groups_name);
    let mut candidates = adoptions(&unknown, &args.name);
    if candidates.is_empty() {
        candidates = std::mem::take(&mut groups);
    }
    let adoption = choose(candidates, args)?;
    let warnings = warnings_of(&adoption, known.get(&adoption.uuid).copied());
    let operation_id = args.change.operation_id.map(OperationId);
    let answer =
        propose(ToolChange::Adopt(adoption), operation_id, args.change.dry_run, admin).await?;
    let outcome = print_answer(&answer, json)?;
    if outcome != Outcome::Done {
        return Ok(outcome);
    }
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
    let has_groups = match &groups[..] {
        [only] if !args.change.dry_run => {
            let answer = propose(ToolChange::Adopt(only.clone()), None, false, admin).await?;
            matches!(answer, AdminAnswer::Admitted { .. })
        }
        _ => groups.is_empty() || args.change.dry_run,
    };
    if !has_groups {
        eprintln!("palisade: its consumer groups were not adopted; try that with {groups_name}");
        return Ok(Outcome::Failed);
    }
    Ok(outcome)
}

/// Returns whether an operator has accepted the loss of everything on the node.
pub(crate) fn is_given_up(node: &NodeEntry) -> bool {
    node.duty == Duty::Retired || (node.gone && node.duty == Duty::Emptying)
}

fn choose(mut candidates: Vec<Adoption>, args: &StreamAdoptArgs) -> Result<Adoption, Refusal> {
    candidates.retain(|adoption| args.id.is_none_or(|id| id == adoption.uuid));
    if candidates.len() > 1 {
        let ids = Vec::from_iter(candidates.iter().map(|adoption| adoption.uuid.to_string()));
        return Err(Refusal(format!("choose one of these streams with --id: {}", ids.join(", "))));
    }
    let missing = || Refusal(format!("no node has an unknown partition of {:?}", args.name));
    candidates.pop().ok_or_else(missing)
}

/// Says what an adoption cannot bring back. The metadata has `known` partitions of the stream.
fn warnings_of(adoption: &Adoption, known: Option<usize>) -> Vec<String> {
    let name = &adoption.name;
    let mut warnings = Vec::new();
    let found: BTreeSet<_> = adoption.replicas.iter().flat_map(|(_, indexes)| indexes).collect();
    let end = match name.as_str() {
        TRANSACTIONS_STREAM => TRANSACTION_PARTITIONS,
        _ => found.last().map_or(0, |last| **last),
    };
    let gaps = (0..end).skip(known.unwrap_or(0)).filter(|index| !found.contains(index)).count();
    if gaps > 0 {
        warnings.push(format!("no node has {gaps} of the partitions of {name}; they start empty"));
    }
    if known.is_none() && StreamRole::of(adoption.uuid.as_u128()) != StreamRole::Groups {
        warnings.push(format!(
            "the settings of {name} were lost with the metadata. It has the default replicas and \
             policy, no retention and no compaction; change them with `palisade stream set`"
        ));
    }
    if known.is_none() && adoption.is_restoring {
        let advice = "delete it, and restore it again";
        warnings
            .push(format!("its restore from a backup had not ended, so it stays closed; {advice}"));
    }
    warnings
}

/// Returns an adoption for each stream of that name.
fn adoptions(replicas: &[Replica], name: &str) -> Vec<Adoption> {
    let mut streams: BTreeMap<Uuid, BTreeMap<NodeId, Vec<u32>>> = BTreeMap::new();
    let named = || replicas.iter().filter(|it| it.stream == name);
    let filled: BTreeSet<_> = named().filter(|it| !it.is_empty).map(|it| it.id).collect();
    for Replica { node, id, .. } in named().filter(|it| !it.is_empty || !filled.contains(&it.id)) {
        streams.entry(id.stream).or_default().entry(*node).or_default().push(id.index);
    }
    let adoption = |(uuid, nodes)| Adoption {
        uuid,
        name: name.to_owned(),
        replicas: Vec::from_iter(nodes),
        // A node may have missed either end of the restore, so a doubt leaves the stream closed.
        is_restoring: named().any(|it| it.id.stream == uuid && it.is_restoring),
    };
    streams.into_iter().map(adoption).collect()
}

pub(crate) async fn replicas_of(
    node: &NodeEntry,
    admin: &AdminArgs,
) -> anyhow::Result<Vec<Replica>> {
    let client =
        AdminClient::with_credentials(vec![node.admin_address.clone()], admin.credentials.load()?);
    let asking = || format!("asking node {}", node.name);
    let status = client.node(admin.deadline).await.with_context(asking)?;
    anyhow::ensure!(status.node == Some(node.id), "node {} is not at its address", node.name);
    let health = client.node_health(admin.deadline).await.with_context(asking)?;
    let unfinished = health["unfinished_restores"].as_array().map_or(&[][..], Vec::as_slice);
    let mut replicas = Vec::new();
    for partition in status.partitions {
        let (stream, index) = partition.name.rsplit_once('/').with_context(asking)?;
        let id = PartitionId { stream: partition.stream.parse()?, index: index.parse()? };
        let is_empty = partition.watermarks.log_end == 0;
        let is_restoring = unfinished.iter().any(|it| *it == id.stream.to_string());
        replicas.push(Replica {
            node: NodeId::new(node.id).with_context(asking)?,
            stream: stream.to_owned(),
            id,
            is_empty,
            is_restoring,
        });
    }
    Ok(replicas)
}

pub(crate) async fn propose(
    change: ToolChange,
    operation_id: Option<OperationId>,
    dry_run: bool,
    admin: &AdminArgs,
) -> anyhow::Result<AdminAnswer> {
    let mut request = SafeguardRequest::new(change);
    request.dry_run = dry_run;
    request.operation_id = operation_id;
    admin.client()?.safeguard(&request, admin.deadline).await.map_err(classify)
}
