//! The changes people can ask for, by names, and the command each one comes down to.
//!
//! To add one: a variant here, what it resolves to, and a route or a subcommand that makes it.

use serde::{Deserialize, Serialize};

use crate::admin::messages::CreateStreamRequest;
use crate::role::VoterChange;
use crate::state::{
    AlterStream, Command, Duty, Epoch, GrowStream, NodeId, OperationId, PartitionId, Policy,
    Refusal, Stream, View, name,
};

/// The limits of the engine, which this module does not import.
const SEGMENT_BYTES_MIN: u64 = 64 << 10;
const SEGMENT_BYTES_MAX: u64 = 4 << 30;

/// The body of `POST /v1/changes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeRequest {
    /// What to change.
    pub change: AdminChange,
    /// Only tells what would be answered.
    #[serde(default)]
    pub dry_run: bool,
    /// Repeat it to ask for the answer to an earlier try.
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl ChangeRequest {
    /// Asks for a change under a fresh operation id.
    #[must_use]
    pub fn new(change: AdminChange) -> ChangeRequest {
        ChangeRequest { change, dry_run: false, operation_id: None }
    }
}

/// A change the admin API takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminChange {
    /// `POST /v1/streams`.
    CreateStream(CreateStreamRequest),
    /// Gives a stream another policy, other sizes or another retention; what is left out stays.
    AlterStream {
        /// The stream's name.
        name: String,
        /// The version the caller saw.
        #[serde(default)]
        expected_version: Option<u64>,
        /// Its new policy.
        #[serde(default)]
        policy: Option<Policy>,
        /// Its largest segment from here on; 0: the engine's default.
        #[serde(default)]
        segment_bytes: Option<u64>,
        /// Bytes each partition keeps; 0: no limit.
        #[serde(default)]
        retention_bytes: Option<u64>,
        /// Milliseconds each record is kept; 0: no limit.
        #[serde(default)]
        retention_ms: Option<u64>,
    },
    /// Gives a stream more partitions.
    GrowStream {
        /// The stream's name.
        name: String,
        /// How many it is to have.
        partitions: u32,
        /// The version the caller saw.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// `DELETE /v1/streams/NAME`.
    DeleteStream {
        /// The stream's name.
        name: String,
        /// The version the caller saw.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// One setting of the cluster, see [`SETTINGS`](crate::state::SETTINGS).
    SetConfig {
        /// Its key.
        key: String,
        /// Its new value.
        value: String,
        /// The version the caller saw.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// Hands a partition over to another of its replicas.
    MovePartition {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The node that is to own it.
        to: String,
        /// The epoch the caller saw, `TERM.BALLOT.NODE`.
        #[serde(default)]
        expected_epoch: Option<String>,
    },
    /// Gives a partition other replicas, one change at a time.
    ChangeReplicas {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The nodes that are to have it, the preferred owner first.
        replicas: Vec<String>,
        /// The epoch the caller saw, `TERM.BALLOT.NODE`.
        #[serde(default)]
        expected_epoch: Option<String>,
    },
    /// Goes on from one replica and gives up what only the others have.
    AcceptLoss {
        /// `STREAM/NUMBER`.
        partition: String,
        /// The node to go on from.
        replica: String,
        /// The epoch the caller saw, `TERM.BALLOT.NODE`.
        expected_epoch: String,
    },
    /// Says what a node may be given: `serving`, `drained`, `emptying` or `retired`.
    SetDuty {
        /// The node's name.
        node: String,
        /// Its duty from now on.
        duty: Duty,
        /// The version the caller saw.
        #[serde(default)]
        expected_version: Option<u64>,
    },
    /// The voters themselves. Raft keeps its own membership, so this comes down to no command.
    Voters(VoterChange),
}

impl AdminChange {
    /// Puts names into the ids of `view`.
    ///
    /// # Errors
    ///
    /// [`Refusal`]: `view` has no such thing; a newer one may.
    pub fn command(&self, view: &View) -> Result<Command, Refusal> {
        Ok(match self {
            AdminChange::Voters(_) => {
                let what = "what becomes of the voters: only a voter can tell".to_owned();
                return Err(Refusal::CannotKnow { what });
            }
            AdminChange::CreateStream(request) => {
                check_segment_bytes(request.segment_bytes)?;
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
                    replicas: replicas
                        .iter()
                        .map(|name| node(view, name))
                        .collect::<Result<_, _>>()?,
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

/// Not a rule of `apply`: entries that broke it are in logs already, and the engine keeps to its own limits.
fn check_segment_bytes(value: u64) -> Result<(), Refusal> {
    if value == 0 || (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&value) {
        return Ok(());
    }
    let (min, max) = (SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
    Err(Refusal::OutOfBounds { setting: "segment_bytes".into(), value, min, max })
}

fn stream<'v>(view: &'v View, name: &str) -> Result<&'v Stream, Refusal> {
    view.stream_by_name(name).ok_or_else(|| Refusal::StreamNotFound { name: name::shorten(name) })
}
