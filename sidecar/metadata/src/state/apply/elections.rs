//! Starts terms and records their owners.

use std::collections::VecDeque;

use palisade_engine::Epoch;

use crate::state::command::{ElectOwner, RecordOwner, Won};
use crate::state::id::PartitionId;
use crate::state::name;
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::{Deposed, Election, HISTORY_MAX, Partition, Reason};
use crate::state::view::View;

impl View {
    pub(super) fn elect_owner(&mut self, elect: &ElectOwner) -> Result<Done, Refusal> {
        let partition = self.expect_epoch(elect.partition, Some(elect.expected_epoch))?;
        if let [(sole, storage)] = partition.descriptor.replica_set[..] {
            let is_live = self.node(sole).is_some_and(|n| !n.gone && n.storage == storage);
            if !is_live {
                return Err(Refusal::TooFewNodes { needed: 1, live: 0 });
            }
        }
        let epoch = self.start_next_term(elect.partition, elect.reason.clone())?;
        Ok(Done::OwnerElected { epoch })
    }

    pub(super) fn elect_owners(&mut self, elections: &[ElectOwner]) -> Done {
        changed(elections.iter().map(|elect| self.elect_owner(elect)))
    }

    pub(super) fn record_owner(&mut self, record: &RecordOwner) -> Result<Done, Refusal> {
        self.expect_epoch(record.partition, Some(record.expected_epoch))?;
        self.record_won(&Won {
            partition: record.partition,
            epoch: record.epoch,
            incarnation: record.incarnation,
            start: None,
            evidence: record.evidence.clone(),
        })
    }

    pub(super) fn record_owners(&mut self, owners: &[Won]) -> Done {
        changed(owners.iter().map(|won| self.record_won(won)))
    }

    fn record_won(&mut self, won: &Won) -> Result<Done, Refusal> {
        let partition = self.expect_epoch(won.partition, None)?;
        let found = partition.epoch;
        let winner = won.epoch.node().filter(|node| partition.has_replica(*node));
        // A term has at most one owner at ballot 0 (`PROTOCOL.md` 1). Higher ballots are
        // self-elected.
        let is_second_named = found.node().is_some() && won.epoch.ballot() == 0;
        let is_of_term = won.epoch.term() == found.term() && won.epoch > found;
        let Some(winner) = winner.filter(|_| is_of_term && !is_second_named) else {
            return Err(Refusal::EpochMismatch { expected: won.epoch, found });
        };
        let (incarnation, _) = self.latest_incarnation(winner)?;
        if incarnation != won.incarnation {
            let given = won.incarnation;
            return Err(Refusal::StaleIncarnation { given, found: incarnation });
        }
        let partition = self.partition(won.partition).expect("found above");
        let reason = match won.epoch.ballot() {
            0 => partition.history.back().map_or(Reason::Requested, |last| last.reason.clone()),
            _ => Reason::SelfElected,
        };
        let mut next = Partition {
            incarnation,
            start: won.start,
            deposed: None,
            wanted: None,
            ..partition.clone()
        };

        if let Some(start) = won.start {
            next.history = self.with_self_elected(next.history, start.epoch, won.epoch);
        }
        let evidence = name::shorten(&won.evidence);
        let election = Election { epoch: won.epoch, reason, evidence, index: self.index };
        self.put_elected(won.partition, next, election);
        Ok(Done::OwnerElected { epoch: won.epoch })
    }

    /// Adds the epoch `found`, from whose records the next owner starts, to the history if it was
    /// self-elected and its owner was gone before the voters recorded it. `record_unseen` would add
    /// it later, but replaying stored entries must produce the same history as existing snapshots
    /// hold.
    fn with_self_elected(
        &self,
        mut history: VecDeque<Election>,
        found: Epoch,
        next: Epoch,
    ) -> VecDeque<Election> {
        let place = history.partition_point(|past| past.epoch < found);
        let is_known = history.get(place).is_some_and(|past| past.epoch == found);
        // An epoch that is older than the whole history has already been dropped from it.
        if found.ballot() > 0 && place > 0 && !is_known {
            let evidence = format!("its records were found when {next} was elected");
            let reason = Reason::SelfElected;
            history.insert(place, Election { epoch: found, reason, evidence, index: self.index });
        }
        history
    }

    pub(super) fn record_unseen(&mut self, epochs: &[(PartitionId, Epoch)]) -> Done {
        changed(epochs.iter().map(|&(id, epoch)| {
            let partition = self.expect_epoch(id, None)?;
            // Elections depend on a history's last entry and last owner, so neither may change
            // here.
            if !partition.history_lacks(epoch) || !partition.has_owner_after(epoch) {
                return Err(Refusal::EpochMismatch { expected: epoch, found: partition.epoch });
            }
            let mut next = Partition { version: self.index, ..partition.clone() };
            trim_history(&mut next.history);
            let place = next.history.partition_point(|past| past.epoch < epoch);
            let evidence = "learnt afterwards: its marker is in the log of an owner".to_owned();
            let reason = Reason::SelfElected;
            next.history.insert(place, Election { epoch, reason, evidence, index: self.index });
            self.put_partition(id, next);
            Ok(Done::Nothing)
        }))
    }

    /// A report names its term and is ignored once that term has ended (`PROTOCOL.md` 19).
    pub(super) fn settle_terms(&mut self, terms: &[(PartitionId, u32)]) -> Done {
        changed(terms.iter().map(|(id, term)| {
            let partition = self.expect_epoch(*id, None)?;
            let found = partition.epoch;
            if partition.descriptor.term != *term || found.node().is_none() {
                return Err(Refusal::EpochMismatch { expected: Epoch::promise_of(*term), found });
            }
            let settled = Partition { is_settled: true, version: self.index, ..partition.clone() };
            self.put_partition(*id, settled);
            Ok(Done::Nothing)
        }))
    }

    /// Starts a partition's next term with its current replica set.
    pub(super) fn start_next_term(
        &mut self,
        id: PartitionId,
        reason: Reason,
    ) -> Result<Epoch, Refusal> {
        let next = self.next_term(id)?;
        Ok(self.begin_term(id, next, reason, None))
    }

    /// Returns the partition prepared for its next term, which must seal every set that could still
    /// commit.
    pub(super) fn next_term(&self, id: PartitionId) -> Result<Partition, Refusal> {
        let partition = self.partition(id).expect("callers looked it up");
        let term = partition.descriptor.term.checked_add(1).ok_or(Refusal::TermsExhausted)?;
        let mut next = partition.clone();
        next.descriptor.seal_sets = partition.open_sets();
        next.descriptor.term = term;
        next.is_settled = false;
        next.start = None;
        next.wanted = None;
        next.deposed = match partition.owner() {
            Some(node) => {
                let incarnation = partition.incarnation;
                let policy = partition.descriptor.policy;
                Some(Deposed { node, incarnation, policy })
            }
            None => partition.deposed,
        };
        Ok(next)
    }

    /// Starts the term that `next` describes. A sole replica becomes owner at once if no other
    /// replica can have committed and no lease must expire, because its own promise is the whole
    /// seal. Otherwise the term stays in election until its owner is recorded.
    pub(super) fn begin_term(
        &mut self,
        id: PartitionId,
        mut next: Partition,
        reason: Reason,
        evidence: Option<String>,
    ) -> Epoch {
        if let Some(stream) = self.stream(id.stream) {
            next.descriptor.follow(stream.policy);
        }
        let descriptor = &next.descriptor;
        let sole = match descriptor.replica_set[..] {
            _ if next.must_ask.is_some() || self.may_hold_lease(&next) => None,
            // A directory that replaced the sole replica's directory holds none of its promises.
            [sole] if self.is_present(sole) => {
                descriptor.seal_sets.iter().all(|(set, _)| set[..] == [sole]).then_some(sole.0)
            }
            _ => None,
        };
        let (epoch, default_evidence) = match sole {
            Some(sole) => {
                next.incarnation = self.node(sole).map_or(0, |node| node.incarnation);
                next.deposed = None;
                (Epoch::named(descriptor.term, sole), "the only replica")
            }
            None => {
                next.incarnation = 0;
                (Epoch::promise_of(descriptor.term), "electing")
            }
        };
        let evidence = evidence.unwrap_or_else(|| default_evidence.to_owned());
        let election = Election { epoch, reason, evidence, index: self.index };
        self.put_elected(id, next, election);
        epoch
    }

    /// Returns whether the previous owner has left the replica set and may still hold a lease.
    fn may_hold_lease(&self, next: &Partition) -> bool {
        next.awaited_lease().is_some_and(|before| {
            let node = self.node(before.node);
            !next.has_replica(before.node)
                && node.is_some_and(|node| !node.is_over(before.incarnation))
        })
    }

    /// Stores the partition with the election's epoch and appends the election to its history.
    fn put_elected(&mut self, id: PartitionId, mut next: Partition, election: Election) {
        assert!(election.epoch > next.epoch, "epochs only increase");
        next.epoch = election.epoch;
        next.version = self.index;
        trim_history(&mut next.history);
        next.history.push_back(election);
        self.put_partition(id, next);
    }

    /// Looks up a partition and checks that it is in the expected epoch.
    pub(super) fn expect_epoch(
        &self,
        id: PartitionId,
        expected: Option<Epoch>,
    ) -> Result<&Partition, Refusal> {
        let Some(partition) = self.partition(id) else {
            return Err(Refusal::PartitionNotFound { partition: id.to_string() });
        };
        let found = partition.epoch;
        match expected {
            Some(expected) if expected != found => Err(Refusal::EpochMismatch { expected, found }),
            _ => Ok(partition),
        }
    }
}

/// Drops the oldest entries of a history until one more fits.
fn trim_history(history: &mut VecDeque<Election>) {
    while history.len() >= HISTORY_MAX {
        // An unclean election is recorded permanently (`PROTOCOL.md` 26).
        let oldest = history.iter().position(|past| past.reason != Reason::LossAccepted);
        let Some(oldest) = oldest else { break };
        history.remove(oldest);
    }
}

/// Counts the partitions that a batched command changed.
pub(super) fn changed(each: impl Iterator<Item = Result<Done, Refusal>>) -> Done {
    let count = each.filter(Result::is_ok).count();
    Done::Changed { partitions: u32::try_from(count).unwrap_or(u32::MAX) }
}
