//! The checks of `palisade doctor` on nodes and replicas. Each finding comes with advice. No I/O.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{Duty, Node, Reason, View};
use palisade_sidecar_metadata::status::{Finding, ReplicaState};
use palisade_sidecar_metadata::wire::session::health::CLOCKS_AGREE_WITHIN;

use super::cluster_health::ClusterHealth;

/// A node is reported only if it is at least this many replicas short of its share.
const SHORTFALL_MIN: u64 = 2;
const NETWORK_ADVICE: &str =
    "check the firewall, the advertised address, the path's MTU and the certificates";

/// Checks each node, and then the replicas.
pub(super) fn examine(health: &ClusterHealth) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in health.view().nodes() {
        // Such a node has no session, so it would also seem to be cut off.
        if node.duty == Duty::Waiting {
            findings.push(waiting(health.view(), node));
            continue;
        }
        findings.extend(check_presence(health, node));
        findings.extend(check_crashes(health, node));
        findings.extend(check_port(health, node).or_else(|| check_reports(health, node)));
        findings.extend(health.report(node.id).into_iter().flat_map(|it| it.findings.clone()));
    }
    findings.extend(check_links(health));
    findings.extend(check_lag(health));
    findings.extend(check_replication(health));
    findings.extend(check_losses(health.view()));
    findings.extend(check_shares(health.view()));
    findings
}

/// Checks a voter's own clock against the cluster's time.
pub(super) fn check_voter_clock(name: &str, ahead_ms: Option<i64>) -> Option<Finding> {
    let ahead_ms = ahead_ms.filter(|ms| ms.unsigned_abs() > millis(CLOCKS_AGREE_WITHIN))?;
    let what = format!("the clock of voter {name} is {}", Finding::clock_offset(ahead_ms));
    let advice =
        "set that clock and synchronize it with a time server; the other clocks outvote it";
    Some(Finding::new("voter_clock_off", what, advice))
}

fn waiting(view: &View, node: &Node) -> Finding {
    let name = &node.name;
    let what = match view.replica_count(node.id) {
        0 => format!("node {name} waits to be admitted, and serves nothing"),
        replicas => format!(
            "node {name} has returned with an empty directory, and waits to be admitted; replicas \
             that are missing until then: {replicas}"
        ),
    };
    let advice = format!("if it is your node, run `palisade node admit {name}`");
    Finding::new("node_waiting", what, &advice)
}

fn check_presence(health: &ClusterHealth, node: &Node) -> Option<Finding> {
    let name = &node.name;
    if health.is_missing(node) {
        let replicas = health.view().replica_count(node.id);
        let delay = health.view().replicas_replace_after().filter(|_| replicas > 0);
        let countdown = match delay.map(|it| it.saturating_sub(health.outage(node.id).down_for)) {
            Some(left) if !left.is_zero() => {
                format!("; their rebuild is due in {} s", left.as_secs() + 1)
            }
            _ => String::new(),
        };
        let what = format!("node {name} is gone; replicas on it: {replicas}{countdown}");
        let advice = format!(
            "start it again; otherwise other nodes, if there are any, rebuild its replicas after \
             `replicas.replace`, or at once after `palisade node drain {name} --replicas`; then \
             drain it and run `palisade node retire {name}`"
        );
        return Some(Finding::new("node_gone", what, &advice));
    }
    if health.is_silent(node.id) && health.is_needed(node) {
        let what = format!("node {name} is silent, and no leader has declared it gone yet");
        return Some(Finding::new(
            "node_silent",
            what,
            "start it again, or check the network to it",
        ));
    }
    let new = &health.report(node.id)?.data_address;
    let old = &node.data_address;
    (new != old).then(|| {
        let what = format!("node {name} listens at {new}, but nodes and clients are told {old}");
        let advice = "bring the majority back, which registers the new address, or start the node \
                      at its old address";
        Finding::new("node_address_unregistered", what, advice)
    })
}

fn check_crashes(health: &ClusterHealth, node: &Node) -> Option<Finding> {
    let outage = health.outage(node.id);
    (outage.keeps_crashing() && node.duty != Duty::Retired).then(|| {
        let seconds = outage.crashing_for.as_secs();
        let what =
            format!("node {} has crashed {} times in {seconds} s", node.name, outage.crashes);
        let advice = "read its log and the kernel's; if the crashes go on for `replicas.replace`, \
                      other nodes rebuild its replicas";
        Finding::new("node_crashing", what, advice)
    })
}

fn check_port(health: &ClusterHealth, node: &Node) -> Option<Finding> {
    health.is_unreachable(node.id).then(|| {
        let Node { name, data_address, .. } = node;
        let state = if health.report(node.id).is_some() {
            "runs, but"
        } else {
            "may be down: it sends no reports, and"
        };
        let what = if health.fails_probes(node.id) {
            format!("node {name} {state} other nodes cannot reach it at {data_address}")
        } else {
            format!("node {name} runs, but cannot reach other nodes, or only with small frames")
        };
        Finding::new("node_unreachable", what, NETWORK_ADVICE)
    })
}

fn check_reports(health: &ClusterHealth, node: &Node) -> Option<Finding> {
    health.is_unreported(node.id).then(|| {
        let what = format!(
            "the reports of node {} do not reach this voter, so its faults are unknown here",
            node.name
        );
        let advice = "check the network between them, and ask another voter about the node";
        Finding::new("node_unreported", what, advice)
    })
}

/// Reports the failed probes that no unreachable node explains.
fn check_links(health: &ClusterHealth) -> Option<Finding> {
    let mut links = health
        .broken_links()
        .filter(|(from, to)| !health.is_unreachable(*from) && !health.is_unreachable(*to));
    let [from, to] = <[NodeId; 2]>::from(links.next()?).map(|node| health.view().node_name(node));
    let what = format!("node {from} cannot reach node {to}; such links: {}", 1 + links.count());
    Some(Finding::new("link_broken", what, NETWORK_ADVICE))
}

fn check_lag(health: &ClusterHealth) -> Vec<Finding> {
    let mut by_node: BTreeMap<NodeId, (u64, u64, u64)> = BTreeMap::new();
    for peer in health.peer_lags().filter(|peer| health.is_only_lagging(peer)) {
        let (replicas, records, lag_ms) = by_node.entry(peer.node).or_default();
        *replicas = replicas.saturating_add(peer.replicas);
        *records = records.saturating_add(peer.lag_records);
        *lag_ms = peer.lag_ms.max(*lag_ms);
    }
    let found = by_node.into_iter().map(|(node, (replicas, records, lag_ms))| {
        let what = format!(
            "replicas on node {} that are not in sync: {replicas}, by up to {} s and at least \
             {records} records in all",
            health.view().node_name(node),
            lag_ms / 1000,
        );
        let advice = "stop no other node until they have caught up; if the lag does not shrink, \
                      check the node's disk and its network to the owners";
        Finding::new("replicas_behind", what, advice)
    });
    found.collect()
}

fn check_replication(health: &ClusterHealth) -> Option<Finding> {
    let mut partitions = health.view().partitions();
    let (id, stream, first) = partitions.find(|(id, _, it)| health.is_under_replicated(*id, it))?;
    let replicas = health.replicas(id, first).into_iter();
    let faulty = replicas.filter(|replica| replica.state != ReplicaState::InSync);
    let faulty: Vec<_> = faulty.map(|replica| replica.to_string()).collect();
    let what = format!(
        "partitions that lack a replica: {} of {}; the first is {}/{}, with {}",
        health.under_replicated(),
        health.view().partition_count(),
        stream.name,
        id.index,
        faulty.join(", "),
    );
    let advice = "bring those replicas back before you stop a node; `palisade partition list` \
                  shows the state of each";
    Some(Finding::new("under_replicated", what, advice))
}

/// Reports the partitions whose latest election was unclean. The loss count is permanent, but the
/// finding ends with the next election, for example when the partition gets its replicas back.
fn check_losses(view: &View) -> Option<Finding> {
    let mut lost = view.partitions().filter(|(_, _, partition)| {
        partition.history.back().is_some_and(|latest| latest.reason == Reason::LossAccepted)
    });
    let (id, stream, _) = lost.next()?;
    let what = format!(
        "partitions that continued without records that may have been acknowledged: {}; the first \
         is {}/{}",
        1 + lost.count(),
        stream.name,
        id.index,
    );
    let advice = "`palisade partition history` shows where the log continued; notify its \
                  producers and consumers, then restore its replicas with `palisade partition \
                  replicas`";
    Some(Finding::new("loss_accepted", what, advice))
}

/// Reports the nodes with less than half of their share of the replicas.
fn check_shares(view: &View) -> Vec<Finding> {
    let serving: Vec<_> = view.nodes().filter(|it| !it.gone && it.duty == Duty::Serving).collect();
    let replicas_of = |node: &Node| u64::from(view.replica_count(node.id));
    let total: u64 = serving.iter().map(|node| replicas_of(node)).sum();
    // A node without a rack is a failure domain of its own.
    let domain_of = |node: &Node| (node.rack.clone(), node.rack.is_empty().then_some(node.id));
    let mut domains: BTreeMap<_, u64> = BTreeMap::new();
    for node in &serving {
        *domains.entry(domain_of(node)).or_default() += 1;
    }
    let found = serving.iter().filter_map(|node| {
        // Replicas are spread over racks first, so each node of a large rack gets fewer.
        let by_rack = total / domains.len() as u64 / domains[&domain_of(node)];
        let replicas = replicas_of(node);
        let share = by_rack.min(total / serving.len() as u64);
        (replicas * 2 < share && replicas + SHORTFALL_MIN <= share).then(|| {
            let name = &node.name;
            let what =
                format!("node {name} has {replicas} of {total} replicas; its share is {share}");
            let advice = "`palisade rebalance` spreads replicas and owners; `--dry-run` shows how";
            Finding::new("node_underused", what, advice)
        })
    });
    found.collect()
}
