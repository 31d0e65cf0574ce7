//! The tickets with which the transactional producer of one connection appends. A batch without a
//! valid one is never appended, so it cannot arrive after the end of its transaction.

use std::collections::HashMap;

use palisade_engine::transactions::coordinator::Joining;
use palisade_engine::transactions::{Session, Ticket, TransactionId};
use palisade_engine::{Partition, PartitionId};
use palisade_sidecar::client::DataError;
use palisade_sidecar::types::{Claim, JoinedPartition};

use crate::cluster::Cluster;
use crate::lists::in_parallel;
use crate::transactions::refusal_of;
use crate::wire::{ErrorCode, Failure};

/// The most tickets that a connection keeps. A batch without one asks the coordinator again.
const TICKETS_MAX: usize = 250_000;
/// Tokio lets a task finish only 128 waits in one turn, but each turn polls all that are ready.
/// Without this limit, the time for a request would grow with the square of its partitions.
const TAKEN_AT_ONCE: usize = 512;

#[derive(Default)]
pub(super) struct Tickets {
    /// The session of all tickets.
    session: Session,
    held: HashMap<PartitionId, Held>,
    /// The number of calls to a coordinator.
    calls: u64,
}

struct Held {
    ticket: Ticket,
    transaction: TransactionId,
    call: u64,
}

/// Where a batch is appended.
pub(super) struct Target {
    pub(super) partition: Partition,
    /// It tells the tickets of a partition apart, and is `None` outside a transaction.
    pub(super) ticket: Option<u64>,
}

impl Tickets {
    /// Gets the tickets that these partitions lack, with one call to the coordinator. Returns why
    /// some have none.
    pub(super) async fn renew(
        &mut self,
        cluster: &Cluster,
        claim: Claim,
        partitions: Vec<Partition>,
    ) -> HashMap<PartitionId, Failure> {
        if std::mem::replace(&mut self.session, claim.session()) != claim.session()
            || self.held.len() > TICKETS_MAX
        {
            self.held.clear();
        }
        let node = cluster.node.transactions();
        // Before KIP-890, only the partition can tell that a new transaction has begun.
        let take = async |partition: &Partition| match self.held.get(&partition.id()) {
            Some(held) if held.ticket.is_valid_for(held.transaction).await => None,
            _ => Some(node.ticket(partition).await),
        };
        let taken = in_parallel(&partitions, TAKEN_AT_ONCE, take).await;
        let mut failures = HashMap::new();
        let mut new = Vec::new();
        for (partition, taken) in partitions.iter().zip(taken) {
            match taken {
                None => continue,
                Some(Ok(ticket)) => new.push((partition, ticket)),
                Some(Err(error)) => drop(failures.insert(partition.id(), ticket_failed(&error))),
            }
            self.held.remove(&partition.id());
        }
        if new.is_empty() {
            return failures;
        }
        self.calls += 1;
        let joined = new.iter().map(|(partition, _)| JoinedPartition::of(partition)).collect();
        match node.join(claim, joined).await {
            Ok(transaction) => self.held.extend(new.into_iter().map(|(partition, ticket)| {
                (partition.id(), Held { ticket, transaction, call: self.calls })
            })),
            Err(error) => {
                let failure = join_failed(&error);
                failures.extend(new.iter().map(|(partition, _)| (partition.id(), failure.clone())));
            }
        }
        failures
    }

    /// Returns the handle for a batch of this session, if the partition has a ticket for it.
    pub(super) fn target(&self, id: PartitionId, session: Session) -> Option<Target> {
        let held = self.held.get(&id).filter(|_| session == self.session)?;
        let partition = held.ticket.clone().for_transaction(held.transaction.number);
        Some(Target { partition, ticket: Some(held.call) })
    }
}

/// From version 12 on, Produce itself adds its partitions to the transaction (KIP-890).
pub(super) fn joining_of(version: i16) -> Joining {
    if version >= 12 { Joining::Begin } else { Joining::Verify }
}

fn ticket_failed(error: &DataError) -> Failure {
    let code = match error {
        DataError::DiskFull { .. } | DataError::Stopped { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        error => refusal_of(error).unwrap_or(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    };
    code.because(error)
}

fn join_failed(error: &DataError) -> Failure {
    let code = match error {
        DataError::Invalid { .. } => ErrorCode::INVALID_TXN_STATE,
        // As in Kafka, because every producer retries after this code.
        error => refusal_of(error).unwrap_or(ErrorCode::NOT_ENOUGH_REPLICAS),
    };
    code.because(error)
}
