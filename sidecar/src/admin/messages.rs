//! The JSON of the admin API. Keys are what scripts rely on: add, never rename.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::role::{
    Answer, Load, Majority, Membership, PolicyShape, QuorumStatus, ReplicaStatus, VoterStatus,
};
use crate::state::{
    CANARY_INTERVAL, Command, CreateStream, Done, Duty, Election, FailedCopies, Kept, Node,
    Operation, OperationId, Outcome, Partition, PartitionId, Policy, Progress, Refusal, SETTINGS,
    Setting, Stream, StreamKind, StreamSettings, View,
};

/// The answer to every change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum AdminAnswer {
    /// A majority admitted it.
    Admitted {
        /// Metadata index of the change.
        index: u64,
        /// Its operation.
        operation_id: OperationId,
        /// The uuid of the stream it made.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stream: Option<Uuid>,
        /// Whether it was only tried.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        dry_run: bool,
        /// What a node that is now drained goes on owning, because no other copy can take over.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        keeps: Vec<Kept>,
    },
    /// It took no effect and never will.
    Refused {
        /// The word for scripts.
        reason: String,
        /// The sentence for people.
        #[serde(default)]
        message: String,
        /// Voters seen live from where it was asked.
        live: usize,
        /// Voters a majority needs.
        needed: usize,
        /// Voters not seen live.
        missing: Vec<String>,
        /// When asking again can make sense; 0: not without changing the request.
        retry_after_ms: u64,
    },
    /// It may take effect; ask again by id.
    Unknown {
        /// The id to ask with, or to repeat the change under.
        operation_id: OperationId,
    },
}

impl AdminAnswer {
    /// Whether it was refused because there is no such thing.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, AdminAnswer::Refused { reason, .. } if reason.ends_with("_not_found"))
    }

    /// A refusal with the counts of `majority`.
    #[must_use]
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
            Answer::Unknown { operation_id } => AdminAnswer::Unknown { operation_id },
        }
    }
}

pub(super) fn stream_of(done: &Done) -> Option<Uuid> {
    match done {
        Done::StreamCreated { stream } => Some(*stream),
        _ => None,
    }
}

/// The body of `POST /v1/streams`. What is left out has the default shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CreateStreamRequest {
    /// The stream's name.
    pub name: String,
    /// `log` (default) or `queue`.
    pub kind: StreamKind,
    /// Default 1.
    pub partitions: u32,
    /// Default 1.
    pub replicas: u8,
    /// Default: a majority of the replicas.
    pub ack_quorum: Option<u8>,
    /// Default `serve-settled`.
    pub policy: Policy,
    /// Largest segment; 0: the engine's default.
    pub segment_bytes: u64,
    /// Bytes kept a partition; 0: no limit.
    pub retention_bytes: u64,
    /// Milliseconds a record is kept; 0: no limit.
    pub retention_ms: u64,
    /// Only tells what would be answered.
    pub dry_run: bool,
    /// Repeat it to ask for the answer to an earlier try.
    pub operation_id: Option<OperationId>,
}

impl Default for CreateStreamRequest {
    fn default() -> CreateStreamRequest {
        CreateStreamRequest {
            name: String::new(),
            kind: StreamKind::Log,
            partitions: 1,
            replicas: 1,
            ack_quorum: None,
            policy: Policy::ServeSettled,
            segment_bytes: 0,
            retention_bytes: 0,
            retention_ms: 0,
            dry_run: false,
            operation_id: None,
        }
    }
}

impl CreateStreamRequest {
    /// The command it stands for.
    #[must_use]
    pub fn command(&self) -> Command {
        Command::CreateStream(CreateStream {
            name: self.name.clone(),
            kind: self.kind,
            partitions: self.partitions,
            replicas: self.replicas,
            // With one of three a seal needs all of them (`PROTOCOL.md` 7): an owner that is gone could not be replaced.
            ack_quorum: self.ack_quorum.unwrap_or(self.replicas / 2 + 1),
            policy: self.policy,
            settings: StreamSettings {
                segment_bytes: self.segment_bytes,
                retention_bytes: self.retention_bytes,
                retention_ms: self.retention_ms,
            },
        })
    }
}

/// `GET /v1/status`: the quorum as the answering process sees it, and the nodes it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusReport {
    /// The majority.
    pub majority: Majority,
    /// What goes on right now.
    pub continues: Vec<String>,
    /// What is refused right now.
    pub stops: Vec<String>,
    /// Each voter as seen from there.
    pub voters: Vec<VoterStatus>,
    /// The nodes.
    pub nodes: Vec<NodeEntry>,
    /// How old what is shown is.
    pub age_ms: u64,
    /// The process that answers: the picture is the one it has.
    #[serde(default)]
    pub seen_by: String,
    /// Who has a vote, as last committed.
    #[serde(default)]
    pub membership: Membership,
    /// The streams by policy.
    #[serde(default)]
    pub policies: Vec<PolicyShape>,
    /// The load of both jobs, and which is under strain.
    #[serde(default)]
    pub load: Load,
    /// Copies that take no part in their partition: they neither acknowledge nor are elected.
    #[serde(default)]
    pub failed_copies: FailedCopies,
}

impl StatusReport {
    /// Puts the quorum and the nodes together.
    #[must_use]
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

/// One node of `GET /v1/nodes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// Its id.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Its failure domain.
    pub rack: String,
    /// Its latest run.
    pub incarnation: u64,
    /// Whether that run was declared gone.
    pub gone: bool,
    /// Nobody leads who would look after it, and the voter that was asked has not heard it lately.
    #[serde(default)]
    pub silent: bool,
    /// Where it serves records.
    pub data_address: String,
    /// Where its admin API listens.
    pub admin_address: String,
    /// How many partitions it owns.
    pub partitions_owned: usize,
    /// How many replicas it has.
    #[serde(default)]
    pub replicas: u32,
    /// What it may be given.
    #[serde(default)]
    pub duty: Duty,
    /// Index of the last change of its record; what `expected_version` compares.
    #[serde(default)]
    pub version: u64,
    /// While it is drained: what it goes on owning because no other copy can take over, at most 16 of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Kept>,
}

impl NodeEntry {
    /// All nodes of a view.
    #[must_use]
    pub fn all(view: &View) -> Vec<NodeEntry> {
        view.nodes().map(|node| NodeEntry::of(view, node)).collect()
    }

    fn of(view: &View, node: &Node) -> NodeEntry {
        NodeEntry {
            id: node.id.0,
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
    /// Its name.
    pub name: String,
    /// Its uuid.
    pub uuid: Uuid,
    /// `log` or `queue`.
    pub kind: StreamKind,
    /// How many partitions.
    pub partitions: usize,
    /// Copies of each.
    pub replicas: u8,
    /// How many acknowledge.
    pub ack_quorum: u8,
    /// What goes on without the majority.
    pub policy: Policy,
    /// Largest segment; 0: the engine's default.
    pub segment_bytes: u64,
    /// Bytes kept a partition; 0: no limit.
    pub retention_bytes: u64,
    /// Milliseconds a record is kept; 0: no limit.
    pub retention_ms: u64,
    /// Index of its last change; what `expected_version` compares.
    pub version: u64,
}

impl From<&Stream> for StreamEntry {
    fn from(stream: &Stream) -> StreamEntry {
        StreamEntry {
            name: stream.name.clone(),
            uuid: stream.uuid,
            kind: stream.kind,
            partitions: stream.partitions.len(),
            replicas: stream.replicas,
            ack_quorum: stream.ack_quorum,
            policy: stream.policy,
            segment_bytes: stream.settings.segment_bytes,
            retention_bytes: stream.settings.retention_bytes,
            retention_ms: stream.settings.retention_ms,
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
    /// Its number.
    pub index: u32,
    /// `TERM.BALLOT.NODE`.
    pub epoch: String,
    /// The owner's name, if there is one.
    pub owner: Option<String>,
    /// Whether the owner's run was declared gone.
    pub owner_gone: bool,
    /// Names of the nodes with a copy.
    pub replicas: Vec<String>,
    /// Names of the nodes there are to be, while new copies are brought up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joining: Vec<String>,
    /// How many acknowledge.
    pub ack_quorum: u8,
    /// How often an operator accepted that records are lost.
    #[serde(default)]
    pub loss_generation: u32,
    /// The latest elections, oldest first.
    pub history: Vec<ElectionEntry>,
}

/// One election of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionEntry {
    /// What it led to.
    pub epoch: String,
    /// Who it made the owner; `None` while it is undecided.
    pub owner: Option<String>,
    /// Why it was held.
    pub reason: crate::state::Reason,
    /// What decided it.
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
    pub(super) fn of(view: &View, id: PartitionId, election: &Election) -> LatestElection {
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
    pub(super) fn of(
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
    /// Its key.
    pub key: String,
    /// What it was set to, if it was.
    pub value: Option<String>,
    /// Index of its last change; 0: never set. What `expected_version` compares.
    pub version: u64,
    /// What it does, and what holds while it is not set.
    #[serde(default)]
    pub help: String,
    /// What holds while it is not set, as a value.
    #[serde(default)]
    pub default: String,
}

impl ConfigEntry {
    /// Every setting there is, as `view` has it; `canary` is the timing of that name.
    #[must_use]
    pub fn all(view: &View, canary: Duration) -> Vec<ConfigEntry> {
        let set: std::collections::BTreeMap<_, _> = view.config().collect();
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

/// `GET /v1/operations/ID`: what became of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationEntry {
    /// Its id.
    pub operation_id: OperationId,
    /// Index of the first try.
    pub index: u64,
    /// `admitted` or `refused`.
    pub outcome: String,
    /// The word for scripts, if it was refused.
    pub reason: Option<String>,
    /// The sentence for people, if it was refused.
    pub message: Option<String>,
    /// The uuid of the stream it made.
    pub stream: Option<Uuid>,
    /// How far it has come, if it takes longer than its answer: a node that is drained, a partition that moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// What a drained node goes on owning, or keeps copies of, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Kept>,
}

impl OperationEntry {
    /// An operation as `view` has it.
    pub(super) fn of(view: &View, operation: &Operation) -> OperationEntry {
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
    /// Each replica, in the order of `entry.replicas`. Empty if the voter is too old to tell.
    #[serde(default)]
    pub replica_states: Vec<ReplicaStatus>,
}

/// The answer to `GET /v1/can-stop/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum CanStop {
    /// Nothing else stops with it.
    Yes {
        /// Always true.
        can_stop: bool,
        /// Who was asked about.
        name: String,
    },
    /// Something would, or that cannot be known.
    No(AdminAnswer),
}

/// The answer to `POST /v1/drill`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillAnswer {
    /// How long it lasts.
    pub for_ms: u64,
    /// Voters that did not hear of it and go on as usual.
    pub missed: Vec<String>,
}
