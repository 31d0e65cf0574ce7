//! The bytes of a [`Proposal`], as release 0.4.0 reads and writes them. A proposal is a pair:
//!
//! | first | second | layouts |
//! |---|---|---|
//! | operation id: a length, then 16 bytes | [`Command`], up to `RecordUnseen` | 2 |
//! | no id: a length of 0 | [`Later`] | 3 to 11 |
//!
//! Each [`Later`] has a command of its own, so an item keeps its bytes when a leader sends it on.
//! The first form is read for every command, so a release without peers of 0.4.0 can write it.

use std::fmt;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use serde::de::{self, SeqAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

use super::codec::{encode, encode_as};
use crate::security::UserChange;
use crate::state::{
    Adoption, Command, CreateStream, DirectoryHistory, Inventory, LabelChange, OperationId,
    PartitionId, Proposal, QueueConfig, RegisterNode, SetChange, Stamp, StreamChange,
};
use crate::wire::users::UserOffer;

type Labels = Vec<(String, Option<String>)>;

#[derive(Serialize, Deserialize)]
enum Later {
    Register(RegisterNode, DirectoryHistory),
    NoteStamps(Vec<(NodeId, u64, Stamp)>),
    SetLabels(LabelChange),
    Create(Creation),
    ChangeUser(UserCommand),
    Configure(Configuration),
    RegisterOnHost(RegisterNode, DirectoryHistory, String),
    Reconcile(Vec<SetChange>),
    Safeguard(SafeguardCommand),
    NoteVersion { node: NodeId, incarnation: u64, version: u8 },
    OfferUsers { node: String, offer: UserOffer },
    TakeInventory { node: NodeId, incarnation: u64, part: Inventory },
}

/// A proposal of layout 5.
#[derive(Debug, Serialize, Deserialize)]
pub struct Creation {
    operation: OperationId,
    stream: NewStream,
}

#[derive(Debug, Serialize, Deserialize)]
enum NewStream {
    Queue(CreateStream, QueueConfig),
    Groups { of: String },
}

/// A proposal of layout 6.
#[derive(Debug, Serialize, Deserialize)]
pub struct UserCommand {
    operation: OperationId,
    change: UserChange,
}

/// A proposal of layout 7.
#[derive(Debug, Serialize, Deserialize)]
pub struct Configuration {
    operation: OperationId,
    stream: StreamChange,
    labels: Labels,
}

/// A proposal of layouts 9 to 11.
#[derive(Debug, Serialize, Deserialize)]
pub struct SafeguardCommand {
    operation: OperationId,
    change: SafeguardChange,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum SafeguardChange {
    Begin,
    RecordBackup { began_ms: u64 },
    Adopt(Adoption),
    AcceptLoss { partition: PartitionId, expected_epoch: Epoch, replica: NodeId },
    CreateQueue { create: CreateStream, config: QueueConfig, labels: Labels },
    CreateCoordinators,
    BeginDefaults,
}

impl Later {
    /// Returns `None` for a command of the first layout.
    fn of(proposal: &Proposal) -> Option<Later> {
        let operation = proposal.operation;
        let create = |stream| Later::Create(Creation { operation, stream });
        let safeguard = |change| Later::Safeguard(SafeguardCommand { operation, change });
        Some(match &proposal.command {
            Command::StartNode { node, history, host: None } => {
                Later::Register(node.clone(), history.clone())
            }
            Command::StartNode { node, history, host: Some(host) } => {
                Later::RegisterOnHost(node.clone(), history.clone(), host.clone())
            }
            Command::NoteStamps(stamps) => Later::NoteStamps(stamps.clone()),
            Command::SetLabels(change) => Later::SetLabels(change.clone()),
            Command::Reconcile(changes) => Later::Reconcile(changes.clone()),
            &Command::NoteVersion { node, incarnation, version } => {
                Later::NoteVersion { node, incarnation, version }
            }
            Command::OfferUsers { node, offer } => {
                Later::OfferUsers { node: node.clone(), offer: offer.clone() }
            }
            &Command::TakeInventory { node, incarnation, ref part } => {
                Later::TakeInventory { node, incarnation, part: part.clone() }
            }
            Command::CreateUnlabelledQueue(stream, config) => {
                create(NewStream::Queue(stream.clone(), config.clone()))
            }
            Command::CreateGroups { of } => create(NewStream::Groups { of: of.clone() }),
            Command::ChangeUser(change) => {
                Later::ChangeUser(UserCommand { operation, change: change.clone() })
            }
            Command::Configure { stream, labels } => Later::Configure(Configuration {
                operation,
                stream: stream.clone(),
                labels: labels.clone(),
            }),
            Command::BeginSafeguards => safeguard(SafeguardChange::Begin),
            &Command::RecordBackup { began_ms } => {
                safeguard(SafeguardChange::RecordBackup { began_ms })
            }
            Command::Adopt(adoption) => safeguard(SafeguardChange::Adopt(adoption.clone())),
            &Command::AcceptLossOfFormer { partition, expected_epoch, replica } => {
                safeguard(SafeguardChange::AcceptLoss { partition, expected_epoch, replica })
            }
            Command::CreateQueue { create, config, labels } => {
                safeguard(SafeguardChange::CreateQueue {
                    create: create.clone(),
                    config: config.clone(),
                    labels: labels.clone(),
                })
            }
            Command::CreateCoordinators => safeguard(SafeguardChange::CreateCoordinators),
            Command::BeginDefaults => safeguard(SafeguardChange::BeginDefaults),
            _ => return None,
        })
    }
}

impl From<Later> for Proposal {
    fn from(item: Later) -> Proposal {
        let command = match item {
            Later::Create(creation) => return creation.into(),
            Later::ChangeUser(command) => return command.into(),
            Later::Configure(configuration) => return configuration.into(),
            Later::Safeguard(command) => return command.into(),
            Later::Register(node, history) => Command::StartNode { node, history, host: None },
            Later::RegisterOnHost(node, history, host) => {
                Command::StartNode { node, history, host: Some(host) }
            }
            Later::NoteStamps(stamps) => Command::NoteStamps(stamps),
            Later::SetLabels(change) => Command::SetLabels(change),
            Later::Reconcile(changes) => Command::Reconcile(changes),
            Later::NoteVersion { node, incarnation, version } => {
                Command::NoteVersion { node, incarnation, version }
            }
            Later::OfferUsers { node, offer } => Command::OfferUsers { node, offer },
            Later::TakeInventory { node, incarnation, part } => {
                Command::TakeInventory { node, incarnation, part }
            }
        };
        // These commands are not recorded, so nothing reads their id.
        Proposal { operation: OperationId(Uuid::nil()), command }
    }
}

impl From<Creation> for Proposal {
    fn from(Creation { operation, stream }: Creation) -> Proposal {
        let command = match stream {
            NewStream::Queue(create, config) => Command::CreateUnlabelledQueue(create, config),
            NewStream::Groups { of } => Command::CreateGroups { of },
        };
        Proposal { operation, command }
    }
}

impl From<UserCommand> for Proposal {
    fn from(UserCommand { operation, change }: UserCommand) -> Proposal {
        Proposal { operation, command: Command::ChangeUser(change) }
    }
}

impl From<Configuration> for Proposal {
    fn from(Configuration { operation, stream, labels }: Configuration) -> Proposal {
        Proposal { operation, command: Command::Configure { stream, labels } }
    }
}

impl From<SafeguardCommand> for Proposal {
    fn from(SafeguardCommand { operation, change }: SafeguardCommand) -> Proposal {
        let command = match change {
            SafeguardChange::Begin => Command::BeginSafeguards,
            SafeguardChange::RecordBackup { began_ms } => Command::RecordBackup { began_ms },
            SafeguardChange::Adopt(adoption) => Command::Adopt(adoption),
            SafeguardChange::AcceptLoss { partition, expected_epoch, replica } => {
                Command::AcceptLossOfFormer { partition, expected_epoch, replica }
            }
            SafeguardChange::CreateQueue { create, config, labels } => {
                Command::CreateQueue { create, config, labels }
            }
            SafeguardChange::CreateCoordinators => Command::CreateCoordinators,
            SafeguardChange::BeginDefaults => Command::BeginDefaults,
        };
        Proposal { operation, command }
    }
}

/// A proposal in the form in which one voter forwards it to another. Each has its own request.
/// A voter of 0.4.0 takes no command that only a leader proposes, such as [`Command::StartNode`].
#[derive(Debug)]
#[expect(missing_docs, reason = "each variant is its field")]
pub enum Forwarded {
    Plain(Proposal),
    Creation(Creation),
    User(UserCommand),
    Configuration(Configuration),
    Safeguard(SafeguardCommand),
}

impl From<&Proposal> for Forwarded {
    fn from(proposal: &Proposal) -> Forwarded {
        match Later::of(proposal) {
            Some(Later::Create(creation)) => Forwarded::Creation(creation),
            Some(Later::ChangeUser(command)) => Forwarded::User(command),
            Some(Later::Configure(configuration)) => Forwarded::Configuration(configuration),
            Some(Later::Safeguard(command)) => Forwarded::Safeguard(command),
            _ => Forwarded::Plain(proposal.clone()),
        }
    }
}

/// Returns the bytes whose checksum is stored with an operation's outcome, to tell a retry from
/// another command. A voter that replays an entry must get the checksum in the others' snapshots.
pub(in crate::state) fn recorded_bytes(proposal: &Proposal) -> Vec<u8> {
    match (Later::of(proposal), &proposal.command) {
        (Some(Later::Create(creation)), _) => encode(&creation.stream),
        (Some(Later::ChangeUser(command)), _) => encode(&command.change),
        (Some(Later::Configure(configuration)), _) => encode(&configuration),
        (Some(Later::Safeguard(command)), _) => encode(&command),
        (
            _,
            command @ (Command::CreateStream(CreateStream { replicas: 1, .. })
            | Command::DeleteStream { .. }
            | Command::SetConfig { .. }),
        ) => encode_as(1, command),
        (_, Command::CreateUnserved(create)) if create.replicas != 1 => {
            encode_as(1, &Command::CreateStream(create.clone()))
        }
        (_, command) => encode(command),
    }
}

impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(item) = Later::of(self) {
            return (Vec::<u8>::new(), item).serialize(serializer);
        }
        let mut pair = serializer.serialize_struct("Proposal", 2)?;
        pair.serialize_field("operation", &self.operation)?;
        pair.serialize_field("command", &self.command)?;
        pair.end()
    }
}

impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Proposal, D::Error> {
        deserializer.deserialize_tuple(2, PairVisitor)
    }
}

struct PairVisitor;

impl<'de> Visitor<'de> for PairVisitor {
    type Value = Proposal;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation id and a command")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut pair: A) -> Result<Proposal, A::Error> {
        let missing = |index| de::Error::invalid_length(index, &PairVisitor);
        let operation: Vec<u8> = pair.next_element()?.ok_or_else(|| missing(0))?;
        if operation.is_empty() {
            return pair.next_element::<Later>()?.map(Proposal::from).ok_or_else(|| missing(1));
        }
        let operation = OperationId(Uuid::from_slice(&operation).map_err(de::Error::custom)?);
        let command = pair.next_element()?.ok_or_else(|| missing(1))?;
        Ok(Proposal { operation, command })
    }
}
