//! The version 1 layout of the metadata, and its conversion to the current types. This file must
//! never change, because old snapshots and log entries are read through it.
//!
//! The types that it shares with the current layout may only be extended: ids, and enums whose
//! variants are appended and never changed (`Refusal`, [`Done`](super::Done), [`Reason`],
//! [`Policy`], [`StreamKind`]).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::command;
use super::id::{Epoch, NodeId, OperationId, PartitionId, StorageId};
use super::outcome::Outcome;
use super::shared_map::SharedMap;
use super::stream::{Policy, Reason, StreamKind};
use super::{node, outcome, stream, view};

/// The version byte of this layout.
pub(super) const VERSION: u8 = 1;

/// See [`command::Proposal`].
#[derive(Debug, Deserialize)]
pub struct Proposal {
    operation: OperationId,
    command: Command,
}

impl From<Proposal> for command::Proposal {
    fn from(old: Proposal) -> command::Proposal {
        command::Proposal { operation: old.operation, command: old.command.into() }
    }
}

#[derive(Debug, Serialize, Deserialize)]
enum Command {
    Noop,
    FormCluster { cluster: Uuid, voters: Vec<(String, StorageId)> },
    RegisterNode(RegisterNode),
    NodeGone { node: NodeId, incarnation: u64 },
    CreateStream(CreateStream),
    DeleteStream { stream: Uuid, expected_version: Option<u64> },
    ElectOwner(ElectOwner),
    RecordOwner(RecordOwner),
    SetConfig { key: String, value: String, expected_version: Option<u64> },
}

#[derive(Debug, Serialize, Deserialize)]
struct RegisterNode {
    name: String,
    rack: String,
    incarnation: u64,
    storage: StorageId,
    data_address: String,
    admin_address: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct CreateStream {
    name: String,
    kind: StreamKind,
    partitions: u32,
    replicas: u8,
    ack_quorum: u8,
    policy: Policy,
    settings: StreamSettings,
}

#[derive(Debug, Serialize, Deserialize)]
struct ElectOwner {
    partition: PartitionId,
    expected_epoch: Epoch,
    reason: Reason,
}

#[derive(Debug, Serialize, Deserialize)]
struct RecordOwner {
    partition: PartitionId,
    expected_epoch: Epoch,
    epoch: Epoch,
    incarnation: u64,
    evidence: String,
}

impl From<Command> for command::Command {
    fn from(old: Command) -> command::Command {
        match old {
            Command::Noop => command::Command::Noop,
            Command::FormCluster { cluster, voters } => {
                command::Command::FormCluster { cluster, voters }
            }
            Command::RegisterNode(old) => command::Command::RegisterNode(command::RegisterNode {
                name: old.name,
                rack: old.rack,
                incarnation: old.incarnation,
                storage: old.storage,
                data_address: old.data_address,
                admin_address: old.admin_address,
                known_as: None,
            }),
            Command::NodeGone { node, incarnation } => {
                command::Command::NodeGone { node, incarnation }
            }
            // Version 1 rejected more than one replica, and a replay must have the same result.
            Command::CreateStream(old) if old.replicas != 1 => {
                command::Command::CreateUnserved(old.into())
            }
            Command::CreateStream(old) => command::Command::CreateStream(old.into()),
            Command::DeleteStream { stream, expected_version } => {
                command::Command::DeleteStream { stream, expected_version }
            }
            Command::ElectOwner(old) => command::Command::ElectOwner(command::ElectOwner {
                partition: old.partition,
                expected_epoch: old.expected_epoch,
                reason: old.reason,
            }),
            Command::RecordOwner(old) => command::Command::RecordOwner(command::RecordOwner {
                partition: old.partition,
                expected_epoch: old.expected_epoch,
                epoch: old.epoch,
                incarnation: old.incarnation,
                evidence: old.evidence,
            }),
            Command::SetConfig { key, value, expected_version } => {
                command::Command::SetConfig { key, value, expected_version }
            }
        }
    }
}

impl From<CreateStream> for command::CreateStream {
    fn from(old: CreateStream) -> command::CreateStream {
        command::CreateStream {
            name: old.name,
            kind: old.kind,
            partitions: old.partitions,
            replicas: old.replicas,
            ack_quorum: old.ack_quorum,
            policy: old.policy,
            settings: old.settings.into(),
        }
    }
}

/// Encodes a command in the version 1 layout, if that layout can express it.
///
/// Stored outcomes include a checksum of these bytes. A voter that replays an old entry must
/// compute the same checksum as the other voters have in their snapshots.
pub(super) fn encode_recorded(command: &command::Command) -> Option<Vec<u8>> {
    let old = match command.clone() {
        command::Command::CreateStream(new) | command::Command::CreateUnserved(new) => {
            Command::CreateStream(CreateStream {
                name: new.name,
                kind: new.kind,
                partitions: new.partitions,
                replicas: new.replicas,
                ack_quorum: new.ack_quorum,
                policy: new.policy,
                settings: StreamSettings {
                    segment_bytes: new.settings.segment_bytes,
                    retention_bytes: new.settings.retention_bytes,
                    retention_ms: new.settings.retention_ms,
                },
            })
        }
        command::Command::DeleteStream { stream, expected_version } => {
            Command::DeleteStream { stream, expected_version }
        }
        command::Command::SetConfig { key, value, expected_version } => {
            Command::SetConfig { key, value, expected_version }
        }
        _ => return None,
    };
    let bytes = postcard::to_extend(&old, vec![VERSION]).expect("plain values encode");
    (command::Command::from(old) == *command).then_some(bytes)
}

/// See [`view::View`].
#[derive(Debug, Deserialize)]
pub(crate) struct View {
    index: u64,
    lineage: u64,
    cluster: Option<Uuid>,
    voters: BTreeMap<String, StorageId>,
    node_id_last: u32,
    stream_count: u64,
    nodes: BTreeMap<NodeId, Node>,
    streams: BTreeMap<Uuid, Stream>,
    deleted: BTreeMap<Uuid, u64>,
    config: BTreeMap<String, ConfigEntry>,
    operations: VecDeque<Operation>,
}

#[derive(Debug, Deserialize)]
struct ConfigEntry {
    value: String,
    version: u64,
}

#[derive(Debug, Deserialize)]
struct Operation {
    sequence: u64,
    id: OperationId,
    command_crc: u32,
    index: u64,
    outcome: Outcome,
}

#[derive(Debug, Deserialize)]
struct Node {
    id: NodeId,
    name: String,
    rack: String,
    incarnation: u64,
    storage: StorageId,
    data_address: String,
    admin_address: String,
    gone: bool,
    version: u64,
    grants_index: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct StreamSettings {
    segment_bytes: u64,
    retention_bytes: u64,
    retention_ms: u64,
}

#[derive(Debug, Deserialize)]
struct Stream {
    uuid: Uuid,
    name: String,
    kind: StreamKind,
    replicas: u8,
    ack_quorum: u8,
    policy: Policy,
    settings: StreamSettings,
    version: u64,
    created_index: u64,
    partitions: Vec<Partition>,
}

#[derive(Debug, Deserialize)]
struct Partition {
    descriptor: Descriptor,
    epoch: Epoch,
    incarnation: u64,
    version: u64,
    history: VecDeque<Election>,
}

#[derive(Debug, Deserialize)]
struct Descriptor {
    term: u32,
    replica_set: Vec<(NodeId, StorageId)>,
    ack_quorum: u8,
    seal_sets: Vec<(Vec<(NodeId, StorageId)>, u8)>,
    policy: Policy,
    loss_generation: u32,
    successors: Vec<NodeId>,
}

#[derive(Debug, Deserialize)]
struct Election {
    epoch: Epoch,
    reason: Reason,
    evidence: String,
    index: u64,
}

impl From<View> for view::View {
    fn from(old: View) -> view::View {
        let config = old.config.into_iter().map(|(key, entry)| {
            (key, view::ConfigEntry { value: entry.value, version: entry.version })
        });
        view::View {
            index: old.index,
            lineage: old.lineage,
            cluster: old.cluster,
            voters: old.voters,
            node_id_last: old.node_id_last,
            stream_count: old.stream_count,
            nodes: old.nodes.into_iter().map(|(id, node)| (id, Arc::new(node.into()))).collect(),
            streams: old.streams.into_iter().map(|(id, s)| (id, Arc::new(s.into()))).collect(),
            deleted: old.deleted.into_iter().collect(),
            config: config.collect(),
            operations: old.operations.into_iter().map(Into::into).collect(),
            recoveries: Vec::new(),
            failed_copies: SharedMap::default(),
            directories: super::directories::Directories::default(),
            labels: None,
            queues: None,
            users: None,
            log_layout: None,
            declarations: None,
            safeguards: None,
            versions: None,
            paused_users: None,
            deleted_users: Default::default(),
            unclaimed: super::Unclaimed::default(),
            derived: view::Derived::default(),
            spare_streams: super::spare_streams::SpareStreams::default(),
        }
    }
}

impl From<Operation> for outcome::Operation {
    fn from(old: Operation) -> outcome::Operation {
        outcome::Operation {
            sequence: old.sequence,
            id: old.id,
            command_crc: old.command_crc,
            index: old.index,
            outcome: old.outcome,
            work: None,
        }
    }
}

impl From<Node> for node::Node {
    fn from(old: Node) -> node::Node {
        node::Node {
            id: old.id,
            name: old.name,
            rack: old.rack,
            incarnation: old.incarnation,
            storage: old.storage,
            data_address: old.data_address,
            admin_address: old.admin_address,
            gone: old.gone,
            version: old.version,
            grants_index: old.grants_index,
            duty: node::Duty::Serving,
            opened: 0,
        }
    }
}

impl From<StreamSettings> for stream::StreamSettings {
    fn from(old: StreamSettings) -> stream::StreamSettings {
        stream::StreamSettings {
            segment_bytes: old.segment_bytes,
            retention_bytes: old.retention_bytes,
            retention_ms: old.retention_ms,
        }
    }
}

impl From<Stream> for stream::Stream {
    fn from(old: Stream) -> stream::Stream {
        stream::Stream {
            uuid: old.uuid,
            name: old.name,
            kind: old.kind,
            replicas: old.replicas,
            ack_quorum: old.ack_quorum,
            policy: old.policy,
            settings: old.settings.into(),
            version: old.version,
            created_index: old.created_index,
            partitions: old.partitions.into_iter().map(|p| Arc::new(p.into())).collect(),
        }
    }
}

impl From<Partition> for stream::Partition {
    fn from(old: Partition) -> stream::Partition {
        stream::Partition {
            descriptor: old.descriptor.into(),
            epoch: old.epoch,
            incarnation: old.incarnation,
            version: old.version,
            history: old.history.into_iter().map(stream::Election::from).collect(),
            is_settled: false,
            start: None,
            deposed: None,
            wanted: None,
            must_ask: None,
            preferred: None,
            joining: None,
        }
    }
}

impl From<Descriptor> for stream::Descriptor {
    fn from(old: Descriptor) -> stream::Descriptor {
        stream::Descriptor {
            term: old.term,
            replica_set: old.replica_set,
            ack_quorum: old.ack_quorum,
            seal_sets: old.seal_sets,
            policy: old.policy,
            loss_generation: old.loss_generation,
            successors: old.successors,
        }
    }
}

impl From<Election> for stream::Election {
    fn from(old: Election) -> stream::Election {
        stream::Election {
            epoch: old.epoch,
            reason: old.reason,
            evidence: old.evidence,
            index: old.index,
        }
    }
}
