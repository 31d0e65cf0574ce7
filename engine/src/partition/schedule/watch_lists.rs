//! The partitions that each periodic duty of a shard has to visit.
//!
//! A duty visits only the partitions on its list, so an idle partition costs no CPU time. A visit
//! takes the partition off the list, and puts it back if there is more to do.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// A periodic duty of a shard.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Duty {
    /// Update the gauges of a partition that has changed, and list it for the other duties.
    Inspect,
    SampleLag,
    Repair,
    Retention,
    Compaction,
    SaveCommitted,
}

const DUTIES: usize = Duty::SaveCommitted as usize + 1;

/// The lists that one partition is on.
#[derive(Debug)]
pub(crate) struct Listing<L> {
    log: Weak<L>,
    duties: Cell<u8>,
}

impl<L> Listing<L> {
    pub(crate) fn new(log: Weak<L>) -> Listing<L> {
        Listing { log, duties: Cell::new(0) }
    }
}

/// One list of partitions for each duty.
pub(crate) struct WatchLists<L>([RefCell<Vec<Weak<L>>>; DUTIES]);

impl<L> Default for WatchLists<L> {
    fn default() -> Self {
        WatchLists(Default::default())
    }
}

impl<L: AsRef<Listing<L>>> WatchLists<L> {
    /// Lists a partition for the next round of `duty`, unless it is listed already.
    #[inline]
    pub(crate) fn add(&self, duty: Duty, log: &L) {
        let Listing { log, duties } = log.as_ref();
        let bit = 1 << duty as u8;
        if duties.replace(duties.get() | bit) & bit == 0 {
            self.0[duty as usize].borrow_mut().push(log.clone());
        }
    }

    /// Empties the list of `duty`, and yields the partitions that still exist.
    pub(crate) fn take(&self, duty: Duty) -> impl Iterator<Item = Rc<L>> + use<L> {
        let listed = self.0[duty as usize].take();
        listed.into_iter().filter_map(|log| log.upgrade()).inspect(move |log| {
            let duties = &L::as_ref(log).duties;
            duties.set(duties.get() & !(1 << duty as u8));
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Log(Listing<Log>);

    impl AsRef<Listing<Log>> for Log {
        fn as_ref(&self) -> &Listing<Log> {
            &self.0
        }
    }

    fn log() -> Rc<Log> {
        Rc::new_cyclic(|log| Log(Listing::new(log.clone())))
    }

    #[test]
    fn partition_is_visited_once_by_each_duty_that_lists_it() {
        let lists = WatchLists::<Log>::default();
        let log = log();

        for duty in [Duty::Inspect, Duty::Inspect, Duty::Repair] {
            lists.add(duty, &log);
        }

        let duties = [Duty::Inspect, Duty::Inspect, Duty::Retention, Duty::Repair];
        assert_eq!(duties.map(|duty| lists.take(duty).count()), [1, 0, 0, 1]);
    }

    #[test]
    fn partition_listed_during_its_visit_waits_for_the_next_round() {
        let lists = WatchLists::<Log>::default();
        let kept = log();
        let deleted = log();
        lists.add(Duty::Repair, &kept);
        lists.add(Duty::Repair, &deleted);
        drop(deleted);

        let visits = lists.take(Duty::Repair).inspect(|log| lists.add(Duty::Repair, log)).count();

        assert_eq!((visits, lists.take(Duty::Repair).count()), (1, 1));
    }
}
