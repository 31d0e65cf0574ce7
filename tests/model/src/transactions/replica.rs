//! One replica's log. Its open and aborted transactions follow from the batches that it still has.

use super::{Decision, Mutation, Rules};

pub(super) const BATCHES_MAX: usize = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Batch {
    /// A batch that was trimmed or removed, or an offset beyond the log's end.
    #[default]
    Gap,
    /// Records in the transaction with this number.
    Data(u8),
    /// Records whose flags a pass has cleared.
    Plain,
    End(u8, Decision),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Ticket {
    #[default]
    None,
    Asked,
    /// The coordinator has sent its answer, but the replica has not received it.
    Granted(u8),
    Valid(u8),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Replica {
    pub(super) batches: [Batch; BATCHES_MAX],
    start: u8,
    end: u8,
    pub(super) ticket: Ticket,
}

impl Replica {
    pub(super) fn start(&self) -> usize {
        self.start.into()
    }

    pub(super) fn end(&self) -> usize {
        self.end.into()
    }

    pub(super) fn push(mut self, batch: Batch) -> Replica {
        self.batches[self.end()] = batch;
        self.end += 1;
        self
    }

    pub(super) fn pop(mut self) -> Replica {
        self.end -= 1;
        self.batches[self.end()] = Batch::Gap;
        self
    }

    pub(super) fn trim_one(mut self) -> Replica {
        self.batches[self.start()] = Batch::Gap;
        self.start += 1;
        self
    }

    /// Returns an empty log that starts where `owner` does.
    pub(super) fn reset_to(self, owner: &Replica) -> Replica {
        Replica { start: owner.start, end: owner.start, ticket: self.ticket, ..Replica::default() }
    }

    /// Returns the decision that an end batch below `limit` gives the data at `offset`.
    pub(super) fn outcome(&self, offset: usize, limit: usize, rules: Rules) -> Option<Decision> {
        let Batch::Data(own) = self.batches[offset] else { return None };
        self.batches[..limit].iter().skip(offset).find_map(|batch| match *batch {
            Batch::End(number, decision)
                if number == own || rules.has(Mutation::EndClosesAnyNumber) =>
            {
                Some(decision)
            }
            _ => None,
        })
    }

    /// Yields the offset and the number of all data without an end batch below `limit`.
    pub(super) fn open(&self, limit: usize, rules: Rules) -> impl Iterator<Item = (usize, u8)> {
        (0..self.end()).filter_map(move |offset| match self.batches[offset] {
            Batch::Data(number) if self.outcome(offset, limit, rules).is_none() => {
                Some((offset, number))
            }
            _ => None,
        })
    }

    pub(super) fn stable(&self, committed: usize, rules: Rules) -> usize {
        let first_open = self.open(committed, rules).next().map(|(offset, _)| offset);
        first_open.unwrap_or(self.end()).min(committed)
    }

    /// Returns whether a read below the stable offset returns the records at `offset`.
    pub(super) fn shows(&self, offset: usize, committed: usize, rules: Rules) -> bool {
        self.batches[offset] == Batch::Plain
            || self.outcome(offset, committed, rules) == Some(Decision::Commit)
    }

    pub(super) fn is_clean_through(&self, offset: usize) -> bool {
        offset < self.end() && !self.batches[..offset].iter().any(|it| matches!(it, Batch::Data(_)))
    }

    /// Returns the log after a pass has cleaned one batch. A crash can interrupt a pass anywhere.
    pub(super) fn clean(
        mut self,
        offset: usize,
        committed: usize,
        rules: Rules,
    ) -> Option<Replica> {
        let is_reached = offset < self.stable(committed, rules)
            || (offset < committed && rules.has(Mutation::CleanBeyondStable));
        if !is_reached || !matches!(self.batches[offset], Batch::Data(_)) {
            return None;
        }
        let is_aborted = self.outcome(offset, committed, rules) == Some(Decision::Abort);
        self.batches[offset] = if is_aborted { Batch::Gap } else { Batch::Plain };
        Some(self)
    }
}
