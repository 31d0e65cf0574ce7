//! `View::apply`, the only place where the metadata changes. It is deterministic: its only inputs
//! are the view and the command.

mod alterations;
mod cluster;
mod configuration;
mod directories;
mod elections;
mod fitting;
mod labels;
mod nodes;
mod queues;
mod reconciliation;
mod recovery;
mod replicas;
mod safeguards;
mod streams;
mod tables;
mod transactions;
mod users;

use super::any_proposal::AnyProposal;
use super::codec;
use super::command::{Command, Proposal};
use super::directories::DirectoryCommand;
use super::id::{NodeId, OperationId, PartitionId};
use super::outcome::{Done, Operation, Outcome};
use super::refusal::Refusal;
use super::version1;
use super::view::View;
use super::work::Work;
pub use recovery::Recovery;
pub use replicas::REPLICAS_MAX;
#[cfg(test)]
pub(super) use streams::derive_uuid;
pub use users::UserCommand;

/// The number of operation outcomes that are stored. The oldest is dropped first.
pub const OPERATIONS_MAX: usize = 4096;
/// The maximum number of nodes that can ever register.
pub const NODES_MAX: u64 = 100_000;
/// The maximum number of nodes waiting for admission, so that unknown nodes cannot fill the table.
const WAITING_MAX: u64 = 1_000;
/// The maximum number of voters.
pub const VOTERS_MAX: u64 = 15;
/// The maximum number of streams that exist at once.
pub const STREAMS_MAX: u64 = 100_000;
/// The maximum number of partitions that exist at once.
pub const PARTITIONS_MAX: u64 = 1_000_000;
/// The number of tombstones that are stored. The oldest are dropped first.
pub const TOMBSTONES_MAX: u64 = 1_000_000;

impl View {
    /// Applies the proposals of one log entry in order, and returns an outcome for each.
    ///
    /// # Panics
    ///
    /// If `index` is not above the last applied index. Entries are applied once and in order.
    pub fn apply(&mut self, index: u64, proposals: &[Proposal]) -> Vec<Outcome> {
        self.begin_entry(index);
        proposals.iter().map(|proposal| self.apply_one(proposal)).collect()
    }

    /// Applies a log entry that holds one directory command. Only the simulator uses this.
    #[doc(hidden)]
    pub fn apply_directory(&mut self, index: u64, command: &DirectoryCommand) -> Outcome {
        self.begin_entry(index);
        self.run_directory(command).map_or_else(Outcome::Refused, Outcome::Done)
    }

    /// Like [`View::apply`], but accepts log items of every layout.
    #[doc(hidden)]
    pub fn apply_any(&mut self, index: u64, proposals: &[AnyProposal]) -> Vec<Outcome> {
        self.begin_entry(index);
        let apply = |proposal: &AnyProposal| match proposal {
            AnyProposal::Public(proposal) => self.apply_one(proposal),
            AnyProposal::Directory(command) => {
                self.run_directory(command).map_or_else(Outcome::Refused, Outcome::Done)
            }
        };
        proposals.iter().map(apply).collect()
    }

    fn begin_entry(&mut self, index: u64) {
        assert!(index > self.index || self.index == 0, "entry {index} after {}", self.index);
        self.index = index;
    }

    /// Returns the outcome that a command would have now, without applying it.
    #[must_use]
    pub fn dry_run(&self, command: &Command) -> Outcome {
        let mut trial = self.clone();
        trial.index += 1;
        trial.run(command).map_or_else(Outcome::Refused, Outcome::Done)
    }

    fn apply_one(&mut self, proposal: &Proposal) -> Outcome {
        if !proposal.command.is_recorded() {
            return self.run(&proposal.command).map_or_else(Outcome::Refused, Outcome::Done);
        }
        let encoded = version1::encode_recorded(&proposal.command);
        let encoded = encoded.unwrap_or_else(|| codec::encode(&proposal.command));
        self.recorded(proposal.operation, &encoded, |view| {
            let result = view.run(&proposal.command);
            let work = result.is_ok().then(|| view.work_of(&proposal.command)).flatten();
            (result, work)
        })
    }

    /// Runs a command once for each operation id. A repeat gets the first outcome.
    fn recorded(
        &mut self,
        id: OperationId,
        encoded: &[u8],
        run: impl FnOnce(&mut View) -> (Result<Done, Refusal>, Option<Work>),
    ) -> Outcome {
        let command_crc = crc32fast::hash(encoded);
        if let Some(first) = self.operation(id) {
            return if first.command_crc == command_crc {
                first.outcome.clone()
            } else {
                Outcome::Refused(Refusal::OperationReused)
            };
        }
        let (result, work) = run(self);
        // A node has yet to report, so the same operation may succeed in a moment.
        if let Err(refusal @ Refusal::CannotKnow { .. }) = result {
            return Outcome::Refused(refusal);
        }
        let outcome = result.map_or_else(Outcome::Refused, Outcome::Done);
        self.operations.push(Operation {
            sequence: self.operations.next_sequence(),
            id,
            command_crc,
            index: self.index,
            outcome: outcome.clone(),
            work,
        });
        outcome
    }

    fn run(&mut self, command: &Command) -> Result<Done, Refusal> {
        match command {
            Command::Noop | Command::RecordVoterChange { .. } => Ok(Done::Nothing),
            Command::FormCluster { cluster, voters } => self.form_cluster(*cluster, voters),
            Command::RegisterNode(register) => {
                self.change_node(|view| view.register_node(register))
            }
            Command::NodeGone { node, incarnation } => self.node_gone(*node, *incarnation),
            Command::CreateStream(create) => self.create_stream(create),
            Command::CreateUnserved(create) => {
                streams::check_shape(create)?;
                Err(Refusal::ReplicasNotServed { replicas: create.replicas })
            }
            Command::AlterStream(alter) => self.alter_for_operator(alter),
            Command::GrowStream(grow) => self.grow_stream(grow),
            Command::DeleteStream { stream, expected_version } => {
                self.delete_stream(*stream, *expected_version)
            }
            Command::ElectOwner(elect) => self.elect_owner(elect),
            Command::RecordOwner(record) => self.record_owner(record),
            Command::ElectOwners(elections) => Ok(self.elect_owners(elections)),
            Command::RecordOwners(owners) => Ok(self.record_owners(owners)),
            Command::RecordUnseen(epochs) => Ok(self.record_unseen(epochs)),
            Command::SettleTerms(terms) => Ok(self.settle_terms(terms)),
            Command::AdoptTerms(adopted) => Ok(self.adopt_terms(adopted)),
            Command::JoinReplicas(ready) => Ok(self.join_replicas(ready)),
            Command::MoveReplicas(moves) => Ok(self.move_replicas(moves)),
            Command::NoteCopies(reports) => Ok(self.record_replica_health(reports)),
            Command::HandOver { partition, expected_epoch, to } => {
                self.hand_over(*partition, *expected_epoch, *to)
            }
            Command::ChangeReplicas { partition, expected_epoch, replicas } => {
                self.change_replicas(*partition, *expected_epoch, replicas)
            }
            Command::AcceptLoss { partition, expected_epoch, replica } => {
                self.accept_loss(*partition, *expected_epoch, *replica)
            }
            Command::SetDuty { node, duty, expected_version } => {
                self.change_node(|view| view.set_duty(*node, *duty, *expected_version))
            }
            Command::SetConfig { key, value, expected_version } => {
                self.set_config(key, value, *expected_version)
            }
        }
    }

    pub(super) fn owned_by(&self, node: NodeId) -> Vec<PartitionId> {
        self.owned(node).collect()
    }
}

fn check_limit(limit: &str, count: usize, limit_max: u64) -> Result<(), Refusal> {
    if count as u64 >= limit_max {
        return Err(Refusal::LimitReached { limit: limit.into(), value: limit_max });
    }
    Ok(())
}

fn check_version(expected: Option<u64>, found: u64) -> Result<(), Refusal> {
    match expected {
        Some(expected) if expected != found => Err(Refusal::VersionMismatch { expected, found }),
        _ => Ok(()),
    }
}
