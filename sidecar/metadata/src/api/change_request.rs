//! The changes that the admin API accepts, and their translation from names to metadata commands.
//!
//! To add a change, add a variant and its translation here, and a route or subcommand that sends
//! it.

use super::CreateStreamRequest;
use crate::state::{
    AlterStream, Command, Duty, GrowStream, KAFKA_GROUPS_STREAM, OperationId, PartitionId, Policy,
    Refusal, Stream, TRANSACTIONS_STREAM, View, name,
};
use crate::status::VoterChange;
use palisade_engine::id::NodeId;
use palisade_engine::{Epoch, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use serde::{Deserialize, Serialize};

/// The body of `POST /v1/changes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeRequest {
    /// What to change.
    pub change: AdminChange,
    /// Validates the change without applying it.
    #[serde(default)]
    pub dry_run: bool,
    /// The idempotency key. Reuse the id of an earlier attempt to get that attempt's outcome.
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl ChangeRequest {
    /// Creates a request without an operation id. A random one is assigned when it is sent.
    #[must_use]
    pub fn new(change: AdminChange) -> ChangeRequest {
        ChangeRequest { change, dry_run: false, operation_id: None }
    }
}

/// A change to the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminChange {
    /// `POST /v1/streams`.
    CreateStream(CreateStreamRequest),
    /// Changes a stream's policy, segment size or retention. Omitted fields keep their values.
    AlterStream {
        /// The stream's name.
        name: String,
        /// If set, the change is refused unless the stream has this version.
        #[serde(default)]
        expected_version: Option<u64>,
        /// The new policy.
        #[serde(default)]
        policy: Option<Policy>,
        /// The maximum size of new segments. 0 selects the engine's default.
        #[serde(default)]
        segment_bytes: Option<u64>,
        /// The bytes retained per partition. 0 means no limit.
        #[serde(default)]
        retention_bytes: Option<u64>,
        /// How long records are retained. 0 means no limit.
        #[serde(default)]
        retention_ms: Option<u64>,
    },
    /// Adds partitions to a stream.
    GrowStream {
        /// The stream's name.
        name: String,
        /// The new total number of partitions.
        partitions: u32,
        /// If set, the change is refused unless the stream has this version.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// `DELETE /v1/streams/NAME`.
    DeleteStream {
        /// The stream's name.
        name: String,
        /// If set, the change is refused unless the stream has this version.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// Changes one cluster setting. `palisade config get` lists them.
    SetConfig {
        /// The setting's key.
        key: String,
        /// The new value.
        value: String,
        /// If set, the change is refused unless the setting has this version.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// Transfers the ownership of a partition to another of its replicas.
    MovePartition {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The name of the new owner.
        to: String,
        /// If set, the change is refused unless the partition has this epoch (`TERM.BALLOT.NODE`).
        #[serde(default)]
        expected_epoch: Option<String>,
    },
    /// Reassigns a partition's replicas, one change at a time.
    ChangeReplicas {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The nodes of the new replica set, the preferred owner first.
        replicas: Vec<String>,
        /// If set, the change is refused unless the partition has this epoch (`TERM.BALLOT.NODE`).
        #[serde(default)]
        expected_epoch: Option<String>,
    },
    /// Forces an unclean election: the partition continues from one replica, and loses the records
    /// that only the other replicas have.
    AcceptLoss {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The node whose replica is kept.
        replica: String,
        /// The change is refused unless the partition has this epoch (`TERM.BALLOT.NODE`).
        expected_epoch: String,
    },
    /// Sets a node's duty: `serving`, `drained`, `emptying` or `retired`.
    SetDuty {
        /// The node's name.
        node: String,
        /// The new duty.
        duty: Duty,
        /// If set, the change is refused unless the node has this version.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// Changes the set of voters. Raft manages its own membership, so this has no metadata command.
    Voters(VoterChange),
}

impl AdminChange {
    /// Resolves the names in this change against `view`, and returns the metadata command.
    ///
    /// # Errors
    ///
    /// [`Refusal`]: a value is invalid, or a name does not exist in `view`. A newer view may have
    /// it.
    #[doc(hidden)]
    pub fn command(&self, view: &View) -> Result<Command, Refusal> {
        Ok(match self {
            AdminChange::Voters(_) => {
                let what = "the result of a voter change: only a voter can evaluate it".to_owned();
                return Err(Refusal::CannotKnow { what });
            }
            AdminChange::CreateStream(request) => {
                check_segment_bytes(request.segment_bytes)?;
                check_not_reserved(&request.name)?;
                let limits = [request.retention_bytes, request.retention_ms];
                check_retention(&request.name, limits.map(Option::unwrap_or_default))?;
                request.command()
            }
            AdminChange::AlterStream {
                name,
                expected_version,
                policy,
                segment_bytes,
                retention_bytes,
                retention_ms,
            } => {
                check_segment_bytes(segment_bytes.unwrap_or(0))?;
                check_retention(name, [retention_bytes.unwrap_or(0), retention_ms.unwrap_or(0)])?;
                Command::AlterStream(AlterStream {
                    stream: stream(view, name)?.uuid,
                    expected_version: *expected_version,
                    policy: *policy,
                    segment_bytes: *segment_bytes,
                    retention_bytes: *retention_bytes,
                    retention_ms: *retention_ms,
                })
            }
            AdminChange::GrowStream { name, partitions, expected_version } => {
                Command::GrowStream(GrowStream {
                    stream: stream(view, name)?.uuid,
                    expected_version: *expected_version,
                    partitions: *partitions,
                })
            }
            AdminChange::DeleteStream { name, expected_version } => Command::DeleteStream {
                stream: stream(view, name)?.uuid,
                expected_version: *expected_version,
            },
            AdminChange::SetConfig { key, value, expected_version } => Command::SetConfig {
                key: key.clone(),
                value: value.clone(),
                expected_version: *expected_version,
            },
            AdminChange::MovePartition { partition, to, expected_epoch } => Command::HandOver {
                partition: partition_id(view, partition)?,
                to: node(view, to)?,
                expected_epoch: expected_epoch.as_deref().map(epoch).transpose()?,
            },
            AdminChange::ChangeReplicas { partition, replicas, expected_epoch } => {
                Command::ChangeReplicas {
                    partition: partition_id(view, partition)?,
                    replicas: nodes(view, replicas)?,
                    expected_epoch: expected_epoch.as_deref().map(epoch).transpose()?,
                }
            }
            AdminChange::AcceptLoss { partition, replica, expected_epoch } => Command::AcceptLoss {
                partition: partition_id(view, partition)?,
                replica: node(view, replica)?,
                expected_epoch: epoch(expected_epoch)?,
            },
            AdminChange::SetDuty { node: name, duty, expected_version } => Command::SetDuty {
                node: node(view, name)?,
                duty: *duty,
                expected_version: *expected_version,
            },
        })
    }
}

fn nodes(view: &View, names: &[String]) -> Result<Vec<NodeId>, Refusal> {
    names.iter().map(|name| node(view, name)).collect()
}

fn node(view: &View, name: &str) -> Result<NodeId, Refusal> {
    let found = view.node_by_name(name).map(|node| node.id);
    found.ok_or_else(|| Refusal::NodeNotFound { name: name::shorten(name) })
}

fn partition_id(view: &View, name: &str) -> Result<PartitionId, Refusal> {
    let not_found = || Refusal::PartitionNotFound { partition: name::shorten(name) };
    let (stream, index) = name.rsplit_once('/').ok_or_else(not_found)?;
    let stream = view.stream_by_name(stream).ok_or_else(not_found)?.uuid;
    let id = PartitionId { stream, index: index.parse().map_err(|_not_a_number| not_found())? };
    view.partition(id).map(|_found| id).ok_or_else(not_found)
}

fn epoch(text: &str) -> Result<Epoch, Refusal> {
    Epoch::parse(text).ok_or_else(|| Refusal::BadName {
        name: name::shorten(text),
        rule: "an epoch is TERM.BALLOT.NODE, for example 3.0.1".to_owned(),
    })
}

/// The state machine does not enforce this limit, because existing Raft logs have entries that
/// violate it. The engine applies its own bounds.
fn check_segment_bytes(value: u64) -> Result<(), Refusal> {
    if value == 0 || (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&value) {
        return Ok(());
    }
    let min = SEGMENT_BYTES_MIN;
    let max = SEGMENT_BYTES_MAX;
    Err(Refusal::OutOfBounds { setting: "segment_bytes".into(), value, min, max })
}

/// Existing Raft logs may violate this rule too; see [`Stream::settings_in_force`].
fn check_retention(name: &str, limits: [u64; 2]) -> Result<(), Refusal> {
    if name != KAFKA_GROUPS_STREAM || limits == [0, 0] {
        return Ok(());
    }
    let rule = format!("{name} stores consumer groups, and takes no retention limit");
    Err(Refusal::BadQueue { rule })
}

/// The state machine accepts the name, because it creates that stream itself.
fn check_not_reserved(name: &str) -> Result<(), Refusal> {
    if name != TRANSACTIONS_STREAM {
        return Ok(());
    }
    let rule = "it is reserved for the coordinators of transactions; choose another".to_owned();
    Err(Refusal::BadName { name: name.to_owned(), rule })
}

fn stream<'v>(view: &'v View, name: &str) -> Result<&'v Stream, Refusal> {
    view.stream_by_name(name).ok_or_else(|| Refusal::StreamNotFound { name: name::shorten(name) })
}
