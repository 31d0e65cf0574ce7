//! A model of the protocol for transactions (`docs/PROTOCOL.md`, "Transactions").
//!
//! One transactional id runs transactions with rising numbers. Its coordinator is durable and
//! linearizable, so a successor only repeats messages. A new producer or a timeout aborts the open
//! transaction, and so also fences the old producer. The protocol has these rules:
//!
//! 1. The coordinator registers a participant before the first write there.
//! 2. A batch names its transaction, and gets its offset only under a valid *ticket* for it. The
//!    owner notes the ticket first, and then asks the coordinator, which grants it only to a
//!    participant of an undecided transaction.
//! 3. A ticket is void once the owner's epoch ends, or the owner appends an end batch, unless the
//!    ticket has a higher number.
//! 4. The coordinator decides once. It then has an *end batch* appended to each participant, and
//!    begins the next number only when all of them are committed.
//! 5. An end batch closes only its own number.
//! 6. Reads and compaction stop at the *stable offset*: the first batch without a committed end.
//! 7. An end batch is removed only after every replica has cleaned the batches before it.
//!
//! Any message that was ever sent may arrive at any time, repeatedly or never. The model omits
//! positions, repairs, abort lists and unclean elections. Its owners store each ticket, whereas the
//! engine's remember the recent ends and refuse the batches that those ends have overtaken.

mod partition;
mod replica;

use self::partition::Partition;
pub use crate::exhaustive::Counterexample;
use crate::exhaustive::visit_all;

const TRANSACTIONS: usize = 2;
const PARTITIONS_MAX: usize = 2;

/// A rule that a search can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mutation {
    /// Rule 1: the coordinator grants a ticket to any partition.
    TicketForAnyPartition,
    /// Rule 2: an owner takes a batch without a ticket.
    NoTicket,
    /// Rule 2: a batch names no transaction, as in Kafka's protocol before KIP-890.
    BatchWithoutNumber,
    /// Rule 2: the owner notes the ticket only when the coordinator has answered.
    TicketNotedLate,
    /// Rule 2: the coordinator grants a ticket after its decision.
    TicketAfterDecision,
    /// Rule 3: a ticket outlives the end batch.
    TicketKeptAfterEnd,
    /// Rule 3: a ticket outlives the owner's epoch.
    TicketKeptAfterElection,
    /// Rule 4: a timeout aborts a transaction that was already committed.
    DecisionChanged,
    /// Rule 4: an owner acknowledges an end batch before it is committed.
    EndNotAwaited,
    /// Rule 4: an owner without an open transaction acknowledges the end without a batch.
    EndNotAppended,
    /// Rule 5: an end batch closes any open transaction.
    EndClosesAnyNumber,
    /// Rule 6: compaction goes up to the committed offset.
    CleanBeyondStable,
    /// Rule 7: a replica removes an end batch once it has cleaned its own log.
    PurgeAlone,
}

impl Mutation {
    /// All mutations.
    pub const ALL: &[Mutation] = &[
        Mutation::TicketForAnyPartition,
        Mutation::NoTicket,
        Mutation::BatchWithoutNumber,
        Mutation::TicketNotedLate,
        Mutation::TicketAfterDecision,
        Mutation::TicketKeptAfterEnd,
        Mutation::TicketKeptAfterElection,
        Mutation::DecisionChanged,
        Mutation::EndNotAwaited,
        Mutation::EndNotAppended,
        Mutation::EndClosesAnyNumber,
        Mutation::CleanBeyondStable,
        Mutation::PurgeAlone,
    ];
}

/// The bounds of a search.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Scope {
    /// One partition with elections, a lagging follower, trims and compaction.
    Replicated,
    /// Two partitions with elections, and shorter logs.
    TwoPartitions,
}

#[derive(Clone, Copy)]
struct Rules {
    mutation: Option<Mutation>,
    partitions: usize,
    batches_max: usize,
    has_follower: bool,
}

impl Rules {
    fn has(self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Decision {
    Commit,
    Abort,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Transaction {
    participants: [bool; PARTITIONS_MAX],
    decision: Option<Decision>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    /// The transactions below this number have ended everywhere.
    number: u8,
    /// The coordinator keeps only the current one. The others stand for messages in flight.
    transactions: [Transaction; TRANSACTIONS],
    /// The participants that have acknowledged the current transaction's end.
    acknowledged: [bool; PARTITIONS_MAX],
    partitions: [Partition; PARTITIONS_MAX],
}

type Steps<S> = Vec<(&'static str, S)>;

impl State {
    fn current(&self) -> Option<Transaction> {
        self.transactions.get(usize::from(self.number)).copied()
    }

    fn with_current(mut self, transaction: Transaction) -> State {
        self.transactions[usize::from(self.number)] = transaction;
        self
    }

    fn violation(&self, rules: Rules) -> Option<&'static str> {
        let decisions = self.transactions.map(|transaction| transaction.decision);
        self.partitions.iter().find_map(|it| it.violation(decisions, self.number, rules))
    }

    fn steps(self, rules: Rules) -> Steps<State> {
        let mut steps = self.coordinator_steps(rules);
        for (index, partition) in self.partitions.into_iter().enumerate().take(rules.partitions) {
            let mut changes = partition.local_steps(rules);
            if let Some(answered) = partition.answer_ticket(self.ticket_for(index, rules)) {
                changes.push(("answer a ticket", answered));
            }
            for (number, sent) in (0..=self.number).zip(self.transactions) {
                // A faulty producer may write to a partition that it has not registered.
                changes.extend(partition.append_data(number, rules).map(|it| ("append", it)));
                if let Some(decision) = sent.decision.filter(|_| sent.participants[index]) {
                    let ended = partition.append_end(number, decision, rules);
                    changes.extend(ended.map(|it| ("append an end", it)));
                }
            }
            steps.extend(changes.into_iter().map(|(name, partition)| {
                let mut next = self;
                next.partitions[index] = partition;
                (name, next)
            }));
        }
        steps
    }

    fn ticket_for(&self, index: usize, rules: Rules) -> Option<u8> {
        let current = self.current()?;
        let is_participant =
            current.participants[index] || rules.has(Mutation::TicketForAnyPartition);
        let is_open = current.decision.is_none() || rules.has(Mutation::TicketAfterDecision);
        (is_participant && is_open).then_some(self.number)
    }

    fn coordinator_steps(self, rules: Rules) -> Steps<State> {
        let Some(current) = self.current() else { return Vec::new() };
        let decide = |decision| {
            let mut decided = current;
            decided.decision = Some(decision);
            self.with_current(decided)
        };
        let mut participants = (0..rules.partitions).filter(|index| current.participants[*index]);
        let mut steps = Vec::new();
        if current.decision.is_none() || rules.has(Mutation::DecisionChanged) {
            steps.push(("abort", decide(Decision::Abort)));
        }
        if current.decision.is_none() {
            for index in 0..rules.partitions {
                let mut registered = current;
                registered.participants[index] = true;
                steps.push(("register", self.with_current(registered)));
            }
            // The producer commits only after its appends were acknowledged.
            if participants.all(|index| self.partitions[index].has_committed_data(self.number)) {
                steps.push(("commit", decide(Decision::Commit)));
            }
            return steps;
        }
        for index in participants.clone() {
            if self.partitions[index].acknowledges_end(self.number, rules) {
                let mut next = self;
                next.acknowledged[index] = true;
                steps.push(("acknowledge an end", next));
            }
        }
        if participants.all(|index| self.acknowledged[index]) {
            let acknowledged = Default::default();
            steps.push(("begin", State { number: self.number + 1, acknowledged, ..self }));
        }
        steps
    }
}

/// Visits every state of a scope, and returns their number.
///
/// # Errors
///
/// An invariant can be broken.
pub fn explore(scope: Scope, mutation: Option<Mutation>) -> Result<usize, Counterexample> {
    let rules = match scope {
        Scope::Replicated => Rules { mutation, partitions: 1, batches_max: 4, has_follower: true },
        Scope::TwoPartitions => {
            Rules { mutation, partitions: 2, batches_max: 3, has_follower: false }
        }
    };
    visit_all(State::default(), |state| state.violation(rules), |state| state.steps(rules))
}
