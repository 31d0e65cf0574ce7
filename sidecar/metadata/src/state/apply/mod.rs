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

use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::command::{Command, Proposal};
use super::id::{OperationId, PartitionId};
use super::outcome::{Done, Operation, Outcome};
use super::refusal::Refusal;
use super::upgrade::{OLDEST_PEER_LAYOUT, recorded_bytes};
use super::view::View;
pub use recovery::Recovery;
pub use replicas::REPLICAS_MAX;
#[cfg(test)]
pub(super) use streams::derive_uuid;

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

    /// Applies one command as the next log entry, under an operation id of its own. It is for
    /// simulations and tests.
    pub fn apply_next(&mut self, command: Command) -> Outcome {
        self.begin_entry(self.index + 1);
        let operation = OperationId(Uuid::from_u64_pair(self.index, u64::MAX));
        self.apply_one(&Proposal { operation, command })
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
        if command.layout() > OLDEST_PEER_LAYOUT {
            // The proposer does the same first.
            trial.begin_defaults();
        }
        trial.begin_layout_of(command);
        trial.run(command).map_or_else(Outcome::Refused, Outcome::Done)
    }

    /// Runs a recorded command once for each operation id. A repeat gets the first outcome.
    fn apply_one(&mut self, proposal: &Proposal) -> Outcome {
        let &Proposal { operation: id, ref command } = proposal;
        self.begin_layout_of(command);
        if !command.is_recorded() {
            return self.run(command).map_or_else(Outcome::Refused, Outcome::Done);
        }
        let command_crc = crc32fast::hash(&recorded_bytes(proposal));
        if let Some(first) = self.operation(id) {
            return if first.command_crc == command_crc {
                first.outcome.clone()
            } else {
                Outcome::Refused(Refusal::OperationReused)
            };
        }
        let result = self.run(command);
        let work = result.is_ok().then(|| self.work_of(command)).flatten();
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
            Command::Noop
            | Command::RecordVoterChange { .. }
            | Command::BeginSafeguards
            | Command::BeginDefaults => Ok(Done::Nothing),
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
            Command::StartNode { node, history, host } => {
                self.change_node(|view| view.register_start(node, history, host.as_deref()))
            }
            Command::NoteStamps(stamps) => Ok(self.note_stamps(stamps)),
            Command::NoteVersion { node, incarnation, version } => {
                Ok(self.note_version(*node, *incarnation, *version))
            }
            Command::SetLabels(change) => self.set_labels(change),
            Command::Configure { stream, labels } => {
                self.atomically(|view| view.configure(stream, labels))
            }
            Command::Reconcile(changes) => Ok(self.reconcile(changes)),
            Command::CreateQueue { create, config, labels } => self.atomically(|view| {
                let created = view.create_queue(create, config)?;
                view.label_stream(&create.name, labels).map(|_| created)
            }),
            Command::CreateUnlabelledQueue(create, config) => self.create_queue(create, config),
            Command::CreateGroups { of } => {
                self.create_groups(of).map(|stream| Done::StreamCreated { stream })
            }
            Command::CreateCoordinators => self.create_coordinators(),
            Command::ChangeUser(change) => self.change_user(change),
            Command::RecordBackup { began_ms } => Ok(self.record_backup(*began_ms)),
            Command::OfferUsers { node, offer } => Ok(self.take_user_offer(node, offer)),
            Command::TakeInventory { node, incarnation, part } => {
                Ok(self.take_inventory(*node, *incarnation, part))
            }
            Command::Adopt(adoption) => self.adopt_stream(adoption),
            Command::AcceptLossOfFormer { partition, expected_epoch, replica } => {
                self.continue_from(*partition, *expected_epoch, *replica)
            }
        }
    }

    /// Makes a change of several steps, and undoes them all if one is refused.
    fn atomically(
        &mut self,
        change: impl FnOnce(&mut View) -> Result<Done, Refusal>,
    ) -> Result<Done, Refusal> {
        let mut trial = self.clone();
        change(&mut trial).inspect(|_| *self = trial)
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
