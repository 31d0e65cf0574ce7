//! A model of compaction (`PROTOCOL.md`, "Compaction") on top of a committed log with one key.
//!
//! The main model shows that the replicas agree on that log. Here each holds a prefix of it, less
//! the records that passes have removed. No clock is needed: a delay only postpones a step.

pub use crate::exhaustive::Counterexample;
use crate::exhaustive::visit_all;

const REPLICAS: usize = 3;

/// A rule that a search can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A tombstone is removed by time alone, as in Kafka.
    PurgeByTime,
    /// The floor ignores the other members.
    FloorOfOwner,
    /// A member reports `cleaned` beyond its own log.
    ReportBeyondEnd,
    /// A replica takes the floor although a repair has lowered its `cleaned`.
    PurgeBeyondCleaned,
    /// A catch-up takes batches that would put `purged` above `cleaned`.
    CatchUpUnchecked,
    /// A repair does so.
    RepairUnchecked,
    /// A receiver keeps its own `cleaned`.
    CleanedKept,
    /// A receiver keeps its own `purged`.
    PurgedKept,
    /// A receiver keeps its own horizon.
    HorizonKept,
    /// After an unclean election, a replica truncates below its horizon.
    TruncateBelowHorizon,
    /// A replica keeps its log although the winner of an unclean election was still catching up.
    OwnersHorizonIgnored,
    /// That winner keeps its `cleaned`.
    WinnersMarksKept,
}

impl Mutation {
    /// All mutations.
    pub const ALL: [Mutation; 12] = [
        Mutation::PurgeByTime,
        Mutation::FloorOfOwner,
        Mutation::ReportBeyondEnd,
        Mutation::PurgeBeyondCleaned,
        Mutation::CatchUpUnchecked,
        Mutation::RepairUnchecked,
        Mutation::CleanedKept,
        Mutation::PurgedKept,
        Mutation::HorizonKept,
        Mutation::TruncateBelowHorizon,
        Mutation::OwnersHorizonIgnored,
        Mutation::WinnersMarksKept,
    ];
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Replica {
    end: u8,
    /// One bit for each offset whose record is there.
    records: u8,
    cleaned: u8,
    purged: u8,
    horizon: u8,
    /// It has been a member, with its data, ever since the floor was 0.
    is_founder: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct State {
    end: u8,
    /// One bit for each offset that has a tombstone.
    tombstones: u8,
    /// One bit for each offset below `end` whose record an unclean election has lost.
    lost: u8,
    /// The highest floor that was ever sent. It may arrive at any time.
    floor: u8,
    replicas: [Replica; REPLICAS],
    has_emptied_member: bool,
}

fn below(offset: u8) -> u8 {
    (1 << offset) - 1
}

impl State {
    /// The offset of the key's value after a replay of `records`.
    fn value(&self, records: u8) -> Option<u32> {
        records.checked_ilog2().filter(|last| self.tombstones >> last & 1 == 0)
    }

    fn violation(&self) -> Option<&'static str> {
        let differs = |it: &Replica| {
            it.end >= it.horizon && self.value(it.records) != self.value(below(it.end) & !self.lost)
        };
        let differing = self.replicas.iter().any(differs).then_some("a replay gives another value");
        differing.or(self.has_emptied_member.then_some("a member was emptied"))
    }

    fn with(mut self, index: usize, replica: Replica) -> State {
        self.replicas[index] = replica;
        self
    }
}

struct Model {
    /// This many replicas at the start of the sorted list stay empty.
    unused: usize,
    records_max: u8,
    mutation: Option<Mutation>,
    found: Vec<(&'static str, State)>,
}

impl Model {
    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    fn add_steps(&mut self, state: State) {
        for (index, own) in state.replicas.into_iter().enumerate().skip(self.unused) {
            self.add_local_steps(state, index);
            for sender in state.replicas {
                (0..sender.end.min(own.end + 1))
                    .for_each(|at| self.add_copy(state, index, sender, at));
            }
            if own.end == state.end {
                self.add_owner_steps(state, index);
            } else {
                self.add_unclean_election(state, index);
            }
        }
    }

    fn add_local_steps(&mut self, state: State, index: usize) {
        let own = state.replicas[index];
        let floor = match self.mutation {
            Some(Mutation::PurgeBeyondCleaned) => state.floor.min(own.horizon),
            _ => state.floor.min(own.cleaned),
        };
        let purged = if self.has(Mutation::PurgeByTime) { own.cleaned } else { own.purged };
        let mut add = |name, replica| self.found.push((name, state.with(index, replica)));
        add("leave the set", Replica { is_founder: false, ..own });
        add("lose the disk", Replica::default());
        if own.end < own.horizon {
            return;
        }
        add("begin a pass", Replica { horizon: own.end, ..own });
        add("take the floor", Replica { purged: own.purged.max(floor), ..own });
        // A crash can interrupt a pass, so each record goes in a step of its own.
        for at in 0..own.horizon {
            let is_replaced = (own.records & below(own.horizon)) >> at > 1;
            if is_replaced || (at < purged && state.tombstones >> at & 1 == 1) {
                add("remove a record", Replica { records: own.records & !(1 << at), ..own });
            }
            // A pass knows only the records that this log still has.
            let is_clean = (own.records & below(at + 1)).count_ones() <= 1;
            if is_clean && at >= own.cleaned {
                add("end a pass", Replica { cleaned: at + 1, ..own });
            }
        }
    }

    fn add_owner_steps(&mut self, state: State, index: usize) {
        let own = state.replicas[index];
        let report = |it: &Replica| {
            if self.has(Mutation::ReportBeyondEnd) { it.cleaned } else { it.cleaned.min(it.end) }
        };
        let members =
            state.replicas.iter().filter(|it| it.is_founder && !self.has(Mutation::FloorOfOwner));
        let floor = members.map(report).fold(own.cleaned, u8::min).max(state.floor);
        self.found.push(("send the floor", State { floor, ..state }));
        for kind in (0..2).filter(|_| state.end < self.records_max) {
            let end = state.end + 1;
            let tombstones = state.tombstones | kind << state.end;
            let own = Replica { end, records: own.records | 1 << state.end, ..own };
            self.found.push(("append", State { end, tombstones, ..state }.with(index, own)));
        }
    }

    /// Copies one offset: at the log's end in a catch-up, or below it in a repair.
    fn add_copy(&mut self, state: State, index: usize, sender: Replica, at: u8) {
        let own = state.replicas[index];
        let mut new = Replica {
            end: own.end.max(at + 1),
            records: own.records & !(1 << at) | sender.records & 1 << at,
            ..own
        };
        if own.end == 0 {
            new.cleaned = sender.cleaned;
        } else if !self.has(Mutation::CleanedKept) {
            new.cleaned = own.cleaned.min(sender.cleaned.max(at));
        }
        if sender.purged > at && !self.has(Mutation::PurgedKept) {
            new.purged = own.purged.max(if at < own.end {
                sender.purged.min(at + 1)
            } else {
                sender.purged
            });
        }
        if sender.horizon > at && !self.has(Mutation::HorizonKept) {
            new.horizon = own.horizon.max(sender.horizon);
        }
        let (name, unchecked) = if at < own.end {
            ("repair", Mutation::RepairUnchecked)
        } else {
            ("catch up", Mutation::CatchUpUnchecked)
        };
        if new.purged <= new.cleaned || self.has(unchecked) {
            self.found.push((name, state.with(index, new)));
        } else if at == own.end {
            let state = State { has_emptied_member: own.is_founder, ..state };
            self.found.push(("empty the log", state.with(index, Replica::default())));
        } else {
            (1..=own.end.min(sender.end))
                .for_each(|end| self.add_copy_of_start(state, index, sender, end));
        }
    }

    /// Replaces the offsets below `end`, in a repair that may have missed a tombstone.
    fn add_copy_of_start(&mut self, state: State, index: usize, sender: Replica, end: u8) {
        let own = state.replicas[index];
        let new = Replica {
            records: own.records & !below(end) | sender.records & below(end),
            cleaned: own.cleaned.max(end).min(sender.cleaned),
            purged: own.purged.max(sender.purged.min(end)),
            horizon: own.horizon.max(sender.horizon),
            ..own
        };
        if new.purged <= new.cleaned {
            self.found.push(("copy the start", state.with(index, new)));
        }
    }

    /// A winner that was catching up also lacks the records that lost ones had replaced.
    fn add_unclean_election(&mut self, state: State, index: usize) {
        let own = state.replicas[index];
        let end = own.end;
        let is_whole = own.end >= own.horizon;
        let truncate = |it: Replica| {
            let stays = (it.horizon <= end || self.has(Mutation::TruncateBelowHorizon))
                && (is_whole || self.has(Mutation::OwnersHorizonIgnored));
            if stays {
                Replica { end: it.end.min(end), records: it.records & below(end), ..it }
            } else {
                Replica::default()
            }
        };
        let known = if is_whole || self.has(Mutation::WinnersMarksKept) { end } else { 0 };
        let [purged, cleaned, floor] =
            [own.purged, own.cleaned, state.floor].map(|it| it.min(known));
        let horizon = own.horizon.min(end);
        let lost = below(end) & if is_whole { state.lost } else { !own.records };
        let tombstones = state.tombstones & below(end) & !lost;
        let replicas = state.replicas.map(truncate);
        let state = State { end, tombstones, lost, floor, replicas, ..state };
        self.found
            .push(("lose records", state.with(index, Replica { purged, cleaned, horizon, ..own })));
    }
}

/// Visits every state of `replicas` replicas (up to 3) and `records_max` records (up to 7).
/// Returns the number of states.
///
/// # Errors
///
/// An invariant can be broken.
pub fn explore(
    replicas: usize,
    records_max: u8,
    mutation: Option<Mutation>,
) -> Result<usize, Counterexample> {
    let unused = REPLICAS - replicas;
    let replicas =
        std::array::from_fn(|index| Replica { is_founder: index >= unused, ..Replica::default() });
    let initial =
        State { end: 0, tombstones: 0, lost: 0, floor: 0, replicas, has_emptied_member: false };
    let mut model = Model { unused, records_max, mutation, found: Vec::new() };
    visit_all(initial, State::violation, |state| {
        model.add_steps(state);
        // The replicas are interchangeable.
        model.found.iter_mut().for_each(|(_, next)| next.replicas.sort_unstable());
        std::mem::take(&mut model.found)
    })
}
