//! Counts each node's crashes and its time out of service, across short returns. Every voter counts
//! for itself, so a new leader does not start again. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::NodeId;
use tokio::time::Instant;

/// A node's outage ends when it has been in service for this long.
pub(super) const STABLE_AFTER: Duration = Duration::from_mins(10);

/// A node keeps crashing once it has crashed so often in one outage.
const CRASHES_MIN: u32 = 3;

/// A node has calmed down once it has served for as long as its crashes lasted, but at least this.
const CALM_AFTER_MIN: Duration = Duration::from_mins(1);

/// One node's outage so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outage {
    /// The time out of service.
    pub(crate) down_for: Duration,
    /// Whether no process of the node reports to this voter now.
    pub(crate) is_unheard: bool,
    /// The crashes since the last graceful stop.
    pub(crate) crashes: u32,
    /// The time from the first of those crashes to the last.
    pub(crate) crashing_for: Duration,
    has_calmed_down: bool,
}

impl Outage {
    pub(crate) fn keeps_crashing(&self) -> bool {
        self.crashes >= CRASHES_MIN && !self.has_calmed_down
    }
}

#[derive(Debug)]
struct Record {
    outage: Outage,
    /// When the node was last seen out of service, or restarting.
    troubled_at: Instant,
    is_down: bool,
    first_crash_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<NodeId, Record>);

impl Outages {
    /// Takes one sample of a node's state.
    pub(super) fn observe(&mut self, node: NodeId, is_down: bool, now: Instant) {
        if !is_down && !self.0.contains_key(&node) {
            return;
        }
        let record = self.record(node, now);
        let was_down = std::mem::replace(&mut record.is_down, is_down);
        let elapsed = now - record.troubled_at;
        if was_down && is_down {
            record.outage.down_for += elapsed;
        }
        if was_down || is_down {
            record.troubled_at = now;
        } else if elapsed >= STABLE_AFTER {
            self.0.remove(&node);
        } else if elapsed >= record.outage.crashing_for.max(CALM_AFTER_MIN) {
            record.outage.has_calmed_down = true;
        }
    }

    /// Notes the first report of an incarnation.
    pub(super) fn note_start(&mut self, node: NodeId, follows_crash: bool, now: Instant) {
        if follows_crash {
            let record = self.record(node, now);
            record.troubled_at = now;
            record.outage.crashes += 1;
            record.outage.has_calmed_down = false;
            record.outage.crashing_for = now - *record.first_crash_at.get_or_insert(now);
        } else if let Some(record) = self.0.get_mut(&node) {
            record.outage = Outage { down_for: record.outage.down_for, ..Outage::default() };
            record.first_crash_at = None;
        }
    }

    pub(super) fn all(&self) -> BTreeMap<NodeId, Outage> {
        self.0.iter().map(|(node, record)| (*node, record.outage)).collect()
    }

    fn record(&mut self, node: NodeId, now: Instant) -> &mut Record {
        let new = Record {
            outage: Outage::default(),
            troubled_at: now,
            is_down: false,
            first_crash_at: None,
        };
        self.0.entry(node).or_insert(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_outlasts_short_returns_and_ends_once_the_node_is_stable() {
        let node = NodeId::of(1);
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let mut outages = Outages::default();

        for second in [0, 60, 120] {
            outages.observe(node, true, at(second));
            outages.observe(node, true, at(second + 5));
            outages.observe(node, false, at(second + 6));
            outages.note_start(node, true, at(second + 6));
        }

        let outage = outages.all()[&node];
        assert!(outage.keeps_crashing());
        assert_eq!((outage.down_for.as_secs(), outage.crashing_for.as_secs()), (15, 120));
        outages.observe(node, false, at(246));
        assert!(!outages.all()[&node].keeps_crashing(), "it has served for as long");
        outages.note_start(node, true, at(250));
        assert!(outages.all()[&node].keeps_crashing());
        outages.note_start(node, false, at(260));
        assert!(!outages.all()[&node].keeps_crashing(), "an operator has restarted it");
        outages.observe(node, false, at(250) + STABLE_AFTER);
        assert_eq!(outages.all(), BTreeMap::new());
    }
}
