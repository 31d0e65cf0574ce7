//! One participant. The main model shows that its replicas agree on the committed log. Here the
//! owner stands for the quorum, and one follower lags behind it.

use super::replica::{BATCHES_MAX, Batch, Replica, Ticket};
use super::{Decision, Mutation, Rules, Steps, TRANSACTIONS};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Partition {
    owner: Replica,
    follower: Replica,
    committed: u8,
    /// The batches as their senders have meant them. Only the invariants and the senders read this.
    sent: [Batch; BATCHES_MAX],
}

impl Partition {
    fn committed(&self) -> usize {
        self.committed.into()
    }

    fn with_ticket(mut self, ticket: Ticket) -> Partition {
        self.owner.ticket = ticket;
        self
    }

    fn append(mut self, sent: Batch, stored: Batch, rules: Rules) -> Option<Partition> {
        *self.sent[..rules.batches_max].get_mut(self.owner.end())? = sent;
        self.owner = self.owner.push(stored);
        Some(self)
    }

    pub(super) fn answer_ticket(self, number: Option<u8>) -> Option<Partition> {
        let answer = number.map_or(Ticket::None, Ticket::Granted);
        (self.owner.ticket == Ticket::Asked).then(|| self.with_ticket(answer))
    }

    pub(super) fn append_data(self, number: u8, rules: Rules) -> Option<Partition> {
        let stored = match self.owner.ticket {
            Ticket::Valid(valid) if valid == number || rules.has(Mutation::BatchWithoutNumber) => {
                valid
            }
            _ if rules.has(Mutation::NoTicket) => number,
            _ => return None,
        };
        self.append(Batch::Data(number), Batch::Data(stored), rules)
    }

    pub(super) fn append_end(
        self,
        number: u8,
        decision: Decision,
        rules: Rules,
    ) -> Option<Partition> {
        let keeps_ticket = match self.owner.ticket {
            Ticket::Valid(valid) => valid > number || rules.has(Mutation::TicketKeptAfterEnd),
            _ => rules.has(Mutation::TicketNotedLate),
        };
        let partition = if keeps_ticket { self } else { self.with_ticket(Ticket::None) };
        let end = Batch::End(number, decision);
        partition.append(end, end, rules)
    }

    pub(super) fn has_committed_data(&self, number: u8) -> bool {
        self.sent[..self.committed()].contains(&Batch::Data(number))
    }

    pub(super) fn acknowledges_end(&self, number: u8, rules: Rules) -> bool {
        let end = self.owner.end();
        let limit = if rules.has(Mutation::EndNotAwaited) { end } else { self.committed() };
        self.sent[..limit].iter().any(|batch| matches!(batch, Batch::End(it, _) if *it == number))
            || (rules.has(Mutation::EndNotAppended) && self.owner.open(end, rules).count() == 0)
    }

    /// The steps that need no message from the producer or the coordinator.
    pub(super) fn local_steps(self, rules: Rules) -> Steps<Partition> {
        let mut steps = vec![match self.owner.ticket {
            Ticket::Granted(number) => ("take a ticket", self.with_ticket(Ticket::Valid(number))),
            _ => ("ask for a ticket", self.with_ticket(Ticket::Asked)),
        }];
        let deposed = if rules.has(Mutation::TicketKeptAfterElection) {
            self
        } else {
            self.with_ticket(Ticket::None)
        };
        steps.push(("elect", deposed));
        if self.committed() < self.owner.end() {
            steps.push(("replicate", Partition { committed: self.committed + 1, ..self }));
            let mut truncated = Partition { owner: deposed.owner.pop(), ..deposed };
            truncated.sent[truncated.owner.end()] = Batch::Gap;
            steps.push(("elect without the last batch", truncated));
        }
        if rules.has_follower {
            let Partition { owner, follower, .. } = deposed;
            if follower.end() == owner.end() {
                steps.push((
                    "elect the follower",
                    Partition { owner: follower, follower: owner, ..self },
                ));
            }
            if let Some(follower) = self.catch_up() {
                steps.push(("catch up", Partition { follower, ..self }));
            }
            for (name, owner) in self.shorten(self.owner, self.follower, rules) {
                steps.push((name, Partition { owner, ..self }));
            }
            for (name, follower) in self.shorten(self.follower, self.owner, rules) {
                steps.push((name, Partition { follower, ..self }));
            }
        }
        steps
    }

    fn catch_up(&self) -> Option<Replica> {
        let next = self.follower.end();
        if next < self.owner.start() {
            return Some(self.follower.reset_to(&self.owner));
        }
        (next < self.committed()).then(|| self.follower.push(self.owner.batches[next]))
    }

    /// The trims and the passes of one replica.
    fn shorten(&self, own: Replica, other: Replica, rules: Rules) -> Steps<Replica> {
        let committed = self.committed().min(own.end());
        let mut steps = Vec::new();
        if own.start() < committed {
            steps.push(("trim", own.trim_one()));
        }
        for offset in 0..committed {
            steps.extend(own.clean(offset, committed, rules).map(|it| ("clean a batch", it)));
            let is_purged = own.is_clean_through(offset)
                && (other.is_clean_through(offset) || rules.has(Mutation::PurgeAlone));
            if is_purged && matches!(own.batches[offset], Batch::End(..)) {
                let mut purged = own;
                purged.batches[offset] = Batch::Gap;
                steps.push(("remove an end", purged));
            }
        }
        steps
    }

    /// The transactions below `ended` have ended for the coordinator.
    pub(super) fn violation(
        &self,
        decisions: [Option<Decision>; TRANSACTIONS],
        ended: u8,
        rules: Rules,
    ) -> Option<&'static str> {
        for replica in [self.owner, self.follower] {
            let committed = self.committed().min(replica.end());
            for offset in replica.start()..replica.stable(committed, rules) {
                let Batch::Data(number) = self.sent[offset] else { continue };
                let is_committed = decisions[usize::from(number)] == Some(Decision::Commit);
                match (replica.shows(offset, committed, rules), is_committed) {
                    (true, false) => return Some("a read returns an open or aborted record"),
                    (false, true) => return Some("a read skips a committed record"),
                    _ => {}
                }
            }
            let is_current = committed == self.committed();
            if is_current && replica.open(committed, rules).any(|(_, number)| number < ended) {
                return Some("a transaction stays open after it has ended");
            }
        }
        None
    }
}
