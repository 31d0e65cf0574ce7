//! Consumer groups against a stream that grows, fails over and loses records.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine::groups::{CommitOrder, GroupError, Groups, StreamView};
use palisade_engine::{Epoch, LogBounds, Offset, Watermarks};
use palisade_engine_format::EpochStart;
use palisade_tests::{RealWorld, World};

use crate::TARGET;

/// A log in which each record is the term that wrote it. With its offset, that names the record.
#[derive(Clone, Default)]
struct Log {
    records: Vec<u32>,
    epochs: Vec<EpochStart>,
    term: u32,
    losses: u64,
}

impl Log {
    fn with(records: usize) -> Log {
        let mut log = Log::default();
        log.elect();
        log.append(records);
        log
    }

    fn end(&self) -> Offset {
        Offset(self.records.len() as u64)
    }

    fn append(&mut self, records: usize) {
        self.records.resize(self.records.len() + records, self.term);
    }

    fn elect(&mut self) {
        self.term += 1;
        self.epochs.push(EpochStart { epoch: Epoch::promise_of(self.term), start: self.end() });
    }

    fn recover(&mut self, kept: usize) {
        self.records.truncate(kept);
        self.epochs.retain(|it| it.start.0 < kept as u64);
        self.losses += 1;
        self.elect();
    }

    fn bounds(&self) -> LogBounds {
        let end = self.end();
        let marks = Watermarks { log_start: Offset(0), durable: end, committed: end, log_end: end };
        LogBounds::new(marks, self.epochs.clone(), self.losses)
    }
}

fn view(logs: &[Log]) -> StreamView {
    let mut view = StreamView::default();
    view.partitions = u32::try_from(logs.len()).ok();
    view.logs = (0..).zip(logs.iter().map(|log| Arc::new(log.bounds()))).collect();
    view
}

fn with_groups(test: impl AsyncFnOnce(Groups) -> Result<(), GroupError>) {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let groups = world.run(Groups::open(world.partition(&engine))).expect("the groups open");
    world.run(test(groups)).expect("every call succeeds");
}

async fn offsets(groups: &Groups, group: &str) -> Result<Vec<(u32, u64)>, GroupError> {
    let positions = groups.positions(Some(group), None, usize::MAX).await?;
    Ok(positions.iter().map(|it| (it.partition, it.offset.expect("it has an offset").0)).collect())
}

/// The consumer reads by plain offsets and joins again only when it is fenced. After each join, its
/// position must be exactly the end of the committed records that the log still has.
#[test]
fn group_neither_skips_nor_repeats_in_random_histories() {
    with_groups(async |stored| {
        for seed in 0..20 {
            let mut random = fastrand::Rng::with_seed(seed);
            let name = format!("g{seed}");
            let mut logs = [Log::with(0)];
            let mut member = None;
            let mut read = Vec::new();
            let mut committed = Vec::new();
            for _ in 0..60 {
                let groups = stored.against(view(&logs));
                let [log] = &mut logs;
                match (random.u8(..8), member) {
                    (0 | 1, _) => log.append(random.usize(..9)),
                    (2, _) => log.elect(),
                    (3, _) => log.recover(random.usize(..=log.records.len())),
                    (4, _) => groups.catch_up().await?,
                    (_, None) => {
                        let joined = groups.join(&name, vec![0]).await?;
                        let kept = committed.iter().zip(&log.records).take_while(|(a, b)| a == b);
                        committed.truncate(kept.count());
                        let offset = joined.offsets[0].map_or(0, |it| it.0);
                        assert_eq!(offset, committed.len() as u64, "seed {seed}");
                        (member, read) = (Some(joined.generation), committed.clone());
                    }
                    (_, Some(generation)) => {
                        read.extend(log.records.iter().copied().skip(read.len()).take(6));
                        let next = vec![(0, Offset(read.len() as u64))];
                        match groups.commit(&name, generation, next).await {
                            Err(GroupError::Fenced { .. }) => member = None,
                            done => committed = done.map(|()| read.clone())?,
                        }
                    }
                }
            }
        }
        Ok(())
    });
}

#[test]
fn reader_goes_back_when_a_later_recovery_brings_older_records_back() {
    let backup = Log::with(200);
    let mut log = backup.clone();
    log.recover(100);
    log.append(50);
    let mut restored = Log { term: log.term, losses: log.losses, ..backup };

    restored.recover(200);

    assert_eq!(restored.bounds().resume_offset(Offset(150), &log.bounds()), Offset(100));
    assert_eq!(restored.bounds().resume_offset(Offset(80), &log.bounds()), Offset(80));
}

#[test]
fn only_partitions_that_are_newer_than_the_group_start_at_zero() {
    with_groups(async |stored| {
        let logs = vec![Log::with(9); 1_000];
        stored.against(view(&logs[..2])).reset("old", vec![(0, Offset(9))]).await?;
        let grown = stored.against(view(&logs));
        grown.reset("new", vec![(0, Offset(9))]).await?;

        grown.catch_up().await?;
        grown.store("old", vec![(2, None)]).await?;
        grown.catch_up().await?;

        let expected: Vec<_> = [(0, 9)].into_iter().chain((3..1_000).map(|at| (at, 0))).collect();
        assert_eq!(offsets(&grown, "old").await?, expected);
        assert_eq!(offsets(&grown, "new").await?, [(0, 9)]);
        Ok(())
    });
}

/// A handle without a view stores the same pairs as release 0.2.0.
#[test]
fn positions_without_epochs_are_adopted() {
    with_groups(async |stored| {
        let mut logs = [Log::with(9), Log::with(9)];
        stored.reset("g", vec![(0, Offset(9)), (1, Offset(9))]).await?;
        logs[1].recover(5);

        stored.against(view(&logs)).catch_up().await?;
        logs[0].recover(4);
        logs.iter_mut().for_each(|log| log.append(20));

        let groups = stored.against(view(&logs));
        assert_eq!(offsets(&groups, "g").await?, [(0, 4), (1, 0)]);
        let later = vec![(0, Some((Offset(20), Bytes::new())))];
        let unaware = groups.store_unless_lost("g", later, BTreeSet::from([0])).await;
        assert!(matches!(unaware, Err(GroupError::Fenced { partition: 0 })));
        Ok(())
    });
}

#[test]
fn commits_take_effect_in_their_order_however_they_arrive() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let partition = world.partition(&engine);
    for writer in 0..5 {
        let mut random = fastrand::Rng::with_seed(writer);
        let mut newest = 0;
        for step in 0..20 {
            // The order must outlast the owner that has stored it.
            let groups = world.run(Groups::open(partition.clone())).expect("the groups open");
            let number = step + random.u64(..8);
            let ordered = groups.clone().in_order(CommitOrder::new(writer, number / 8, number % 8));
            let position = (0, Some((Offset(number), Bytes::new())));

            let stored = world.run(ordered.store("g", vec![position]));

            if number / 8 < newest / 8 {
                assert!(matches!(stored, Err(GroupError::Fenced { partition: 0 })))
            } else {
                stored.expect("its epoch is the newest")
            }
            newest = newest.max(number);
            assert_eq!(world.run(offsets(&groups, "g")).unwrap(), [(0, newest)], "seed {writer}");
            world.run(groups.close());
        }
    }
}
