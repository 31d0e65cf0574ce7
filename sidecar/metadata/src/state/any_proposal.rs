//! One item of a Raft log entry: a public [`Proposal`], or a command of metadata layout 3.
//!
//! [`Command`] is public and exhaustive, so it cannot gain variants. Both kinds of item are stored
//! as a pair:
//!
//! | first | second | layout |
//! |---|---|---|
//! | operation id: a length, then 16 bytes | [`Command`] | 2 |
//! | no id: a length of 0 | [`DirectoryCommand`] | 3 to 11 |

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

use super::apply::UserCommand;
use super::command::{Command, Proposal};
use super::configuration::Configuration;
use super::directories::DirectoryCommand;
use super::id::OperationId;
use super::queues::Creation;
use super::safeguards::{SafeguardChange, SafeguardCommand};

/// Anything that the leader can propose.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum AnyProposal {
    Public(Proposal),
    /// Proposed only after every voter can read its layout. It is idempotent or has its own id.
    Directory(DirectoryCommand),
}

impl AnyProposal {
    /// Returns `false` for the background proposals that an idle cluster also makes.
    pub fn is_change(&self) -> bool {
        match self {
            AnyProposal::Public(proposal) => proposal.command != Command::Noop,
            AnyProposal::Directory(DirectoryCommand::Reconcile(changes)) => !changes.is_empty(),
            AnyProposal::Directory(DirectoryCommand::Safeguard(command)) => {
                !matches!(command.change, SafeguardChange::Begin | SafeguardChange::BeginDefaults)
            }
            AnyProposal::Directory(command) => !matches!(
                command,
                DirectoryCommand::NoteStamps(_) | DirectoryCommand::NoteVersion { .. }
            ),
        }
    }
}

impl From<Proposal> for AnyProposal {
    fn from(proposal: Proposal) -> AnyProposal {
        AnyProposal::Public(proposal)
    }
}

impl From<Creation> for AnyProposal {
    fn from(creation: Creation) -> AnyProposal {
        AnyProposal::Directory(DirectoryCommand::Create(creation))
    }
}

impl From<Configuration> for AnyProposal {
    fn from(configuration: Configuration) -> AnyProposal {
        AnyProposal::Directory(DirectoryCommand::Configure(configuration))
    }
}

impl From<UserCommand> for AnyProposal {
    fn from(command: UserCommand) -> AnyProposal {
        AnyProposal::Directory(DirectoryCommand::ChangeUser(command))
    }
}

impl From<SafeguardCommand> for AnyProposal {
    fn from(command: SafeguardCommand) -> AnyProposal {
        AnyProposal::Directory(DirectoryCommand::Safeguard(command))
    }
}

impl Serialize for AnyProposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            AnyProposal::Public(proposal) => proposal.serialize(serializer),
            AnyProposal::Directory(command) => (Vec::<u8>::new(), command).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for AnyProposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AnyProposal, D::Error> {
        deserializer.deserialize_tuple(2, PairVisitor)
    }
}

struct PairVisitor;

impl<'de> Visitor<'de> for PairVisitor {
    type Value = AnyProposal;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation id and a command")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut pair: A) -> Result<AnyProposal, A::Error> {
        let missing = |index| de::Error::invalid_length(index, &PairVisitor);
        let operation: Vec<u8> = pair.next_element()?.ok_or_else(|| missing(0))?;
        if operation.is_empty() {
            return pair.next_element()?.map(AnyProposal::Directory).ok_or_else(|| missing(1));
        }
        let operation = OperationId(Uuid::from_slice(&operation).map_err(de::Error::custom)?);
        let command = pair.next_element()?.ok_or_else(|| missing(1))?;
        Ok(AnyProposal::Public(Proposal { operation, command }))
    }
}
