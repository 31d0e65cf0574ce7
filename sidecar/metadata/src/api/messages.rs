//! The JSON bodies of the admin API. Scripts rely on the keys, so keys may be added but never
//! renamed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::state::{
    AUTOMATIC_POLICY_LABEL, CANARY_INTERVAL, Command, CompactionConfig, CreateStream, Done, Duty,
    Election, FailedCopies, KAFKA_GROUPS_STREAM, Kept, Node, Operation, OperationId, Outcome,
    Partition, PartitionId, Policy, Progress, REPLICAS_TARGET_LABEL, Refusal, SETTINGS, Setting,
    Stream, StreamKind, StreamSettings, View,
};
use crate::status::{
    Answer, Load, Majority, Membership, PolicyShape, QuorumStatus, ReplicaCopy, ReplicaStatus,
    Tolerance, VoterStatus,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::default_retention;

/// The outcome of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum AdminAnswer {
    /// A majority of the voters committed the change.
    Admitted {
        /// Metadata index of the change.
        index: u64,
        /// The operation id of the change.
        operation_id: OperationId,
        /// The uuid of the stream that was created, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stream: Option<Uuid>,
        /// Whether this was a dry run, which changed nothing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        dry_run: bool,
        /// The partitions that a newly drained node still owns because no other replica can take
        /// over.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        keeps: Vec<Kept>,
    },
    /// The change had no effect and never will.
    Refused {
        /// A stable, machine-readable code.
        reason: String,
        /// A human-readable explanation.
        #[serde(default)]
        message: String,
        /// The number of voters that the answering process sees as live.
        live: usize,
        /// The number of voters that a majority needs.
        needed: usize,
        /// The voters that are not seen as live.
        missing: Vec<String>,
        /// The delay after which a retry may succeed. 0 means that the same request would be
        /// refused again.
        retry_after_ms: u64,
    },
    /// The change may or may not take effect. Look it up by its operation id, or repeat it.
    Unknown {
        /// The id with which to look up or retry the change.
        operation_id: OperationId,
        /// Only for a deletion that has committed, so that the stream's name is free: the nodes
        /// that have not deleted their replicas. They can still elect an owner among themselves.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unconfirmed: Vec<String>,
    },
}

impl AdminAnswer {
    #[doc(hidden)]
    pub fn unknown(operation_id: OperationId) -> AdminAnswer {
        AdminAnswer::Unknown { operation_id, unconfirmed: Vec::new() }
    }

    /// Returns whether the request was refused because its target does not exist.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, AdminAnswer::Refused { reason, .. } if reason.ends_with("_not_found"))
    }

    /// Builds a refusal with the voter counts of `majority`.
    #[must_use]
    #[doc(hidden)]
    pub fn refused(reason: &Refusal, majority: &Majority, retry_after_ms: u64) -> AdminAnswer {
        AdminAnswer::Refused {
            reason: reason.code().to_owned(),
            message: reason.to_string(),
            live: majority.live,
            needed: majority.needed,
            missing: majority.missing.clone(),
            retry_after_ms,
        }
    }
}

/// Builds the body of an error response that is not the outcome of a change.
pub fn refusal(reason: &str, message: &str) -> AdminAnswer {
    AdminAnswer::Refused {
        reason: reason.to_owned(),
        message: message.to_owned(),
        live: 0,
        needed: 0,
        missing: Vec::new(),
        retry_after_ms: 0,
    }
}

impl From<Answer> for AdminAnswer {
    fn from(answer: Answer) -> AdminAnswer {
        match answer {
            Answer::Admitted { index, operation_id, response } => {
                let stream = stream_of(&response);
                AdminAnswer::Admitted {
                    index,
                    operation_id,
                    stream,
                    dry_run: false,
                    keeps: Vec::new(),
                }
            }
            Answer::Refused { reason, live, needed, missing, retry_after } => {
                AdminAnswer::Refused {
                    reason: reason.code().to_owned(),
                    message: reason.to_string(),
                    live,
                    needed,
                    missing,
                    retry_after_ms: u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX),
                }
            }
            Answer::Unknown { operation_id } => AdminAnswer::unknown(operation_id),
        }
    }
}

/// Returns the id of the stream that a change has created.
pub fn stream_of(done: &Done) -> Option<Uuid> {
    match done {
        Done::StreamCreated { stream } => Some(*stream),
        _ => None,
    }
}

/// The body of `POST /v1/streams`. Omitted fields have the defaults shown. The cluster's settings
/// can change those of the replicas, the policy and the retention
/// ([`StreamDefaults`](crate::state::StreamDefaults)).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CreateStreamRequest {
    /// The stream's name.
    pub name: String,
    /// `log` (default) or `queue`.
    pub kind: StreamKind,
    /// The number of partitions. Default: 1.
    pub partitions: u32,
    /// The number of replicas of each partition. 0, the default, selects one on each host, up to
    /// three, and adds more as hosts join.
    #[serde(skip_serializing_if = "is_unnamed")]
    pub replicas: u8,
    /// How many replicas must have an append before it is acknowledged. Default: a majority.
    pub ack_quorum: Option<u8>,
    /// The behaviour while the metadata majority is lost. Default: `self-elect` whenever the
    /// stream has enough replicas for it, and otherwise `serve-settled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    /// The maximum segment size. 0 selects the engine's default.
    pub segment_bytes: u64,
    /// The bytes retained per partition. 0 means no limit. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_bytes: Option<u64>,
    /// How long records are retained. 0 means no limit. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_ms: Option<u64>,
    /// Validates the change without applying it.
    pub dry_run: bool,
    /// The idempotency key. Reuse the id of an earlier attempt to get that attempt's outcome.
    pub operation_id: Option<OperationId>,
}

impl Default for CreateStreamRequest {
    fn default() -> CreateStreamRequest {
        CreateStreamRequest {
            name: String::new(),
            kind: StreamKind::Log,
            partitions: 1,
            replicas: 0,
            ack_quorum: None,
            policy: None,
            segment_bytes: 0,
            retention_bytes: None,
            retention_ms: None,
            dry_run: false,
            operation_id: None,
        }
    }
}

fn is_unnamed(replicas: &u8) -> bool {
    *replicas == 0
}

impl CreateStreamRequest {
    /// Fills in what the request leaves to the cluster. Returns the labels that make the stream
    /// follow the hosts from then on.
    #[doc(hidden)]
    pub fn fill_in(&mut self, view: &View, is_compacted: bool) -> Vec<(String, Option<String>)> {
        let defaults = view.stream_defaults();
        let mut labels = Vec::new();
        if is_unnamed(&self.replicas) {
            let target = defaults.replicas_target;
            self.replicas = view.lasting_hosts(target).max(1);
            labels.push((REPLICAS_TARGET_LABEL.to_owned(), Some(target.to_string())));
        }
        match (self.policy, defaults.policy) {
            (Some(_), _) => {}
            (None, Policy::SelfElect) => {
                self.policy = Some(Policy::default_for(self.replicas, self.quorum()));
                labels.push((AUTOMATIC_POLICY_LABEL.to_owned(), Some(String::new())));
            }
            (None, policy) => self.policy = Some(policy),
        }
        // A limit would delete unfinished or dead jobs, the last record of a key, or live groups.
        if self.kind == StreamKind::Log
            && !is_compacted
            && self.name != KAFKA_GROUPS_STREAM
            && !default_retention::gets_dead_letters(view, &self.name)
        {
            let limits = [&mut self.retention_bytes, &mut self.retention_ms];
            labels.extend(default_retention::inherit(view, limits));
        }
        labels
    }

    /// With an ack quorum of one in three, a seal needs all replicas (`PROTOCOL.md` 7), so a failed
    /// owner could not be replaced. The default is therefore a majority.
    fn quorum(&self) -> u8 {
        self.ack_quorum.unwrap_or(self.replicas / 2 + 1)
    }

    /// Returns the metadata command for a request that names its replicas.
    #[must_use]
    #[doc(hidden)]
    pub fn command(&self) -> Command {
        Command::CreateStream(CreateStream {
            name: self.name.clone(),
            kind: self.kind,
            partitions: self.partitions,
            replicas: self.replicas,
            ack_quorum: self.quorum(),
            policy: self
                .policy
                .unwrap_or_else(|| Policy::default_for(self.replicas, self.quorum())),
            settings: StreamSettings {
                segment_bytes: self.segment_bytes,
                retention_bytes: self.retention_bytes.unwrap_or(0),
                retention_ms: self.retention_ms.unwrap_or(0),
            },
        })
    }
}

/// `GET /v1/status`: the quorum as the answering process sees it, and the nodes it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusReport {
    /// The state of the metadata majority.
    pub majority: Majority,
    /// Descriptions of the operations that work right now.
    pub continues: Vec<String>,
    /// Descriptions of the operations that are unavailable right now.
    pub stops: Vec<String>,
    /// Each voter as the answering process sees it.
    pub voters: Vec<VoterStatus>,
    /// The nodes.
    pub nodes: Vec<NodeEntry>,
    /// The age of this information.
    pub age_ms: u64,
    /// The name of the answering process.
    #[serde(default)]
    pub seen_by: String,
    /// The last committed set of voters.
    #[serde(default)]
    pub membership: Membership,
    /// The streams by policy.
    #[serde(default)]
    pub policies: Vec<PolicyShape>,
    /// The load on the data nodes and on the metadata role, and which of them is under strain.
    #[serde(default)]
    pub load: Load,
    /// The offline replicas. They neither acknowledge appends nor can be elected.
    #[serde(default)]
    pub failed_copies: FailedCopies,
}

impl StatusReport {
    /// Combines a quorum status and a node list.
    #[must_use]
    #[doc(hidden)]
    pub fn new(seen_by: &str, quorum: QuorumStatus, nodes: Vec<NodeEntry>) -> StatusReport {
        StatusReport {
            majority: quorum.majority,
            continues: quorum.continues,
            stops: quorum.stops,
            voters: quorum.voters,
            nodes,
            age_ms: quorum.age_ms,
            seen_by: seen_by.to_owned(),
            membership: quorum.membership,
            policies: quorum.policies,
            load: quorum.load,
            failed_copies: quorum.failed_copies,
        }
    }
}

/// All keys of `GET /v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterStatus {
    /// The quorum and the nodes.
    #[serde(flatten)]
    pub report: StatusReport,
    /// The queues and the consumer groups. A node lists only those that it hosts.
    #[serde(flatten)]
    pub consumers: crate::status::Consumers,
    /// The failures that the weakest 1,000 streams survive. Empty if no voter can be asked.
    #[serde(default)]
    pub survives: Vec<Tolerance>,
    /// The keys among `survives`, `queues` and `groups` whose lists have reached their limit, and
    /// may lack entries.
    #[serde(default)]
    pub truncated: Vec<String>,
    /// What is wrong, unless the process's release does not say.
    pub verdict: Option<super::Verdict>,
}

impl ClusterStatus {
    #[doc(hidden)]
    pub fn new(
        report: StatusReport,
        consumers: crate::status::Consumers,
        survives: Vec<Tolerance>,
        truncated: Vec<String>,
        verdict: Option<super::Verdict>,
    ) -> ClusterStatus {
        ClusterStatus { report, consumers, survives, truncated, verdict }
    }
}

/// All keys of `GET /v1/streams/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StreamHealth {
    /// The stream's settings.
    #[serde(flatten)]
    pub entry: StreamEntry,
    /// The fewest replicas with which the stream continues, if that is below its ack quorum.
    pub min_replicas: Option<u8>,
    /// The failures that the stream survives, unless the voter's release does not report them.
    pub survives: Option<Tolerance>,
    /// The compaction settings that were given, if the stream is compacted.
    pub compaction: Option<CompactionConfig>,
    /// The queues that send their dead letters to this stream.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dead_letters_of: Vec<String>,
}

impl StreamHealth {
    #[doc(hidden)]
    pub fn new(
        entry: StreamEntry,
        dead_letters_of: Vec<String>,
        min_replicas: Option<u8>,
        compaction: Option<CompactionConfig>,
        survives: Option<Tolerance>,
    ) -> StreamHealth {
        StreamHealth { entry, min_replicas, survives, compaction, dead_letters_of }
    }
}

/// One node of `GET /v1/nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node's id.
    pub id: u32,
    /// The node's name.
    pub name: String,
    /// The node's failure domain.
    pub rack: String,
    /// The node's latest incarnation.
    pub incarnation: u64,
    /// Whether that incarnation was declared gone.
    pub gone: bool,
    /// Whether the answering voter has not heard from the node recently, while there is no leader
    /// to declare it gone.
    #[serde(default)]
    pub silent: bool,
    /// The address of the node's data port.
    pub data_address: String,
    /// The address of the node's admin API.
    pub admin_address: String,
    /// How many partitions it owns.
    pub partitions_owned: usize,
    /// How many replicas it has.
    #[serde(default)]
    pub replicas: u32,
    /// Which partitions and replicas the node may be assigned.
    #[serde(default)]
    pub duty: Duty,
    /// The metadata index of the node's last change. `expected_version` is compared with it.
    #[serde(default)]
    pub version: u64,
    /// For a drained node, up to 16 partitions that it still owns because no other replica can take
    /// over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Kept>,
}

impl NodeEntry {
    /// All nodes of a view.
    #[must_use]
    #[doc(hidden)]
    pub fn all(view: &View) -> Vec<NodeEntry> {
        view.nodes().map(|node| NodeEntry::of(view, node)).collect()
    }

    /// Counts the hosts of `nodes`. `hosts` is the answer of
    /// `AdminClient::hosts`. A node that is on none of them counts as a
    /// host of its own.
    pub fn count_hosts<'a>(
        nodes: impl IntoIterator<Item = &'a NodeEntry>,
        hosts: &BTreeMap<String, Vec<String>>,
    ) -> usize {
        let mut names: BTreeSet<_> = nodes.into_iter().map(|node| node.name.as_str()).collect();
        let mut named_hosts = 0;
        for on_host in hosts.values() {
            let found = on_host.iter().filter(|name| names.remove(name.as_str())).count();
            named_hosts += usize::from(found > 0);
        }
        named_hosts + names.len()
    }

    /// Returns whether the node holds replicas in the long run, even if it is down or drained now,
    /// or has lost its disk and waits to be admitted again.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        matches!(self.duty, Duty::Serving | Duty::Drained)
            || (self.duty == Duty::Waiting && self.replicas > 0)
    }

    fn of(view: &View, node: &Node) -> NodeEntry {
        NodeEntry {
            id: node.id.get(),
            name: node.name.clone(),
            rack: node.rack.clone(),
            incarnation: node.incarnation,
            gone: node.gone,
            silent: false,
            data_address: node.data_address.clone(),
            admin_address: node.admin_address.clone(),
            partitions_owned: view.owned_count(node.id),
            replicas: view.replica_count(node.id),
            duty: node.duty,
            version: node.version,
            keeps: view.kept_by(node),
        }
    }
}

/// One stream of `GET /v1/streams`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamEntry {
    /// The stream's name.
    pub name: String,
    /// The stream's uuid.
    pub uuid: Uuid,
    /// `log` or `queue`.
    pub kind: StreamKind,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of replicas of each partition.
    pub replicas: u8,
    /// How many replicas must have an append before it is acknowledged.
    pub ack_quorum: u8,
    /// The behaviour while the metadata majority is lost.
    pub policy: Policy,
    /// The maximum segment size. 0 selects the engine's default.
    pub segment_bytes: u64,
    /// The bytes retained per partition. 0 means no limit.
    pub retention_bytes: u64,
    /// How long records are retained. 0 means no limit.
    pub retention_ms: u64,
    /// The metadata index of the stream's last change. `expected_version` is compared with it.
    pub version: u64,
}

impl StreamEntry {
    #[doc(hidden)]
    pub fn of(view: &View, stream: &Stream) -> StreamEntry {
        let (replicas, ack_quorum) = view.replicas_and_quorum(stream);
        StreamEntry {
            name: stream.name.clone(),
            uuid: stream.uuid,
            kind: stream.kind,
            partitions: stream.partitions.len(),
            replicas,
            ack_quorum,
            policy: stream.policy,
            segment_bytes: stream.settings.segment_bytes,
            retention_bytes: stream.settings_in_force().retention_bytes,
            retention_ms: stream.settings_in_force().retention_ms,
            version: stream.version,
        }
    }
}

/// One partition of `GET /v1/partitions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionEntry {
    /// `STREAM/NUMBER`.
    pub name: String,
    /// The stream's uuid.
    pub stream: Uuid,
    /// The partition's index in its stream.
    pub index: u32,
    /// The current epoch, as `TERM.BALLOT.NODE`.
    pub epoch: String,
    /// The owner's name, if there is one.
    pub owner: Option<String>,
    /// Whether the owner's incarnation was declared gone.
    pub owner_gone: bool,
    /// The names of the nodes that hold a replica.
    pub replicas: Vec<String>,
    /// During a reassignment, the names of the nodes in the target replica set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joining: Vec<String>,
    /// How many replicas must have an append before it is acknowledged.
    pub ack_quorum: u8,
    /// How often an operator has accepted data loss in an unclean election.
    #[serde(default)]
    pub loss_generation: u32,
    /// The latest elections, oldest first.
    pub history: Vec<ElectionEntry>,
}

/// One election of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionEntry {
    /// The resulting epoch.
    pub epoch: String,
    /// The elected owner, or `None` while the election is undecided.
    pub owner: Option<String>,
    /// The cause of the election.
    pub reason: crate::state::Reason,
    /// The evidence that decided the election.
    pub evidence: String,
    /// The metadata index that recorded it.
    pub index: u64,
}

/// One election of `GET /v1/elections`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatestElection {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// The election.
    #[serde(flatten)]
    pub election: ElectionEntry,
}

impl LatestElection {
    #[doc(hidden)]
    pub fn of(view: &View, id: PartitionId, election: &Election) -> LatestElection {
        let stream = view.stream(id.stream).map_or_else(String::new, |stream| stream.name.clone());
        LatestElection {
            partition: format!("{stream}/{}", id.index),
            election: ElectionEntry::of(view, election),
        }
    }
}

impl ElectionEntry {
    fn of(view: &View, election: &Election) -> ElectionEntry {
        ElectionEntry {
            epoch: election.epoch.to_string(),
            owner: election.epoch.node().map(|owner| view.node_name(owner)),
            reason: election.reason.clone(),
            evidence: election.evidence.clone(),
            index: election.index,
        }
    }
}

impl PartitionEntry {
    #[doc(hidden)]
    pub fn of(
        view: &View,
        id: PartitionId,
        stream: &Stream,
        partition: &Partition,
    ) -> PartitionEntry {
        let name_of = |id| view.node_name(id);
        let owner = partition.owner();
        let joining = partition.joining.iter().flat_map(|(set, _)| set);
        PartitionEntry {
            joining: joining.map(|(id, _)| name_of(*id)).collect(),
            name: format!("{}/{}", stream.name, id.index),
            stream: id.stream,
            index: id.index,
            epoch: partition.epoch.to_string(),
            owner: owner.map(name_of),
            owner_gone: owner.and_then(|owner| view.node(owner)).is_some_and(|node| node.gone),
            replicas: partition.descriptor.replica_set.iter().map(|(id, _)| name_of(*id)).collect(),
            ack_quorum: partition.descriptor.ack_quorum,
            loss_generation: partition.descriptor.loss_generation,
            history: partition.history.iter().map(|one| ElectionEntry::of(view, one)).collect(),
        }
    }
}

/// One setting of `GET /v1/config`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigEntry {
    /// The setting's key.
    pub key: String,
    /// The value, if one was set.
    pub value: Option<String>,
    /// The metadata index of the last change, or 0 if it was never set. `expected_version` is
    /// compared with it.
    pub version: u64,
    /// A description of the setting and its default.
    #[serde(default)]
    pub help: String,
    /// The default value.
    #[serde(default)]
    pub default: String,
}

impl ConfigEntry {
    /// Lists all settings with their values in `view`. `canary` is the default canary interval.
    #[must_use]
    #[doc(hidden)]
    pub fn all(view: &View, canary: Duration) -> Vec<ConfigEntry> {
        let set: BTreeMap<_, _> = view.config().collect();
        let entry = |setting: &Setting| {
            let found = set.get(setting.key);
            ConfigEntry {
                key: setting.key.to_owned(),
                value: found.map(|entry| entry.value.clone()),
                version: found.map_or(0, |entry| entry.version),
                help: setting.help.to_owned(),
                default: match setting.key {
                    CANARY_INTERVAL => format!("{}ms", canary.as_millis()),
                    _ => setting.default.to_owned(),
                },
            }
        };
        SETTINGS.iter().map(entry).collect()
    }
}

/// `GET /v1/operations/ID`: the outcome of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationEntry {
    /// The operation's id.
    pub operation_id: OperationId,
    /// The metadata index of the first attempt.
    pub index: u64,
    /// `admitted` or `refused`.
    pub outcome: String,
    /// The machine-readable code, if the change was refused.
    pub reason: Option<String>,
    /// The human-readable explanation, if the change was refused.
    pub message: Option<String>,
    /// The uuid of the stream that was created, if any.
    pub stream: Option<Uuid>,
    /// The progress of a long-running operation, such as draining a node or moving a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// The partitions that a drained node still owns or replicates, with the reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Kept>,
}

impl OperationEntry {
    /// Builds the entry for an operation in `view`.
    #[doc(hidden)]
    pub fn of(view: &View, operation: &Operation) -> OperationEntry {
        let (outcome, refusal, stream) = match &operation.outcome {
            Outcome::Done(done) => ("admitted", None, stream_of(done)),
            Outcome::Refused(refusal) => ("refused", Some(refusal), None),
        };
        OperationEntry {
            operation_id: operation.id,
            index: operation.index,
            outcome: outcome.to_owned(),
            reason: refusal.map(|refusal| refusal.code().to_owned()),
            message: refusal.map(ToString::to_string),
            stream,
            progress: view.progress(operation),
            keeps: view.kept_in(operation),
        }
    }
}

/// One partition of `GET /v1/partitions`, with every key of the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionHealth {
    /// The partition as the metadata has it.
    #[serde(flatten)]
    pub entry: PartitionEntry,
    /// Each replica, in the order of `entry.replicas`. Empty if the voter's release does not report
    /// it.
    #[serde(default)]
    pub replica_states: Vec<ReplicaStatus>,
    /// Until a change of the set has settled: the nodes and the ack quorum of each earlier set. An
    /// election fails if as many of those nodes are down as that quorum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub previous_sets: Vec<(Vec<String>, u8)>,
    /// The new replicas that are being copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<ReplicaCopy>,
    /// Whether the voters have yet to add or drop replicas, because the stream declares another
    /// number.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_resizing: bool,
}

impl PartitionHealth {
    #[doc(hidden)]
    pub fn of(
        view: &View,
        id: PartitionId,
        stream: &Stream,
        partition: &Partition,
        replica_states: Vec<ReplicaStatus>,
        copies: Vec<ReplicaCopy>,
    ) -> PartitionHealth {
        let previous = partition.previous_sets().map(|(set, ack_quorum)| {
            (set.iter().map(|(node, _)| view.node_name(*node)).collect(), *ack_quorum)
        });
        let wanted = view.replication(id, stream);
        let members = partition.descriptor.replica_set.len();
        PartitionHealth {
            awaits_resizing: wanted.is_some_and(|wanted| usize::from(wanted.replicas) != members),
            entry: PartitionEntry::of(view, id, stream, partition),
            replica_states,
            previous_sets: previous.collect(),
            copies,
        }
    }
}

/// The answer to `GET /v1/can-stop/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum CanStop {
    /// Stopping the process makes nothing unavailable.
    Yes {
        /// Always true.
        can_stop: bool,
        /// The name of the voter or node.
        name: String,
    },
    /// Stopping the process would make something unavailable, or the answer is not known.
    No(AdminAnswer),
}

/// The answer to `POST /v1/drill`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillAnswer {
    /// The duration of the drill.
    pub for_ms: u64,
    /// The voters that could not be reached, and that continue normally.
    pub missed: Vec<String>,
}
