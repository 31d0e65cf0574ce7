//! A queue in a standalone engine that crashes at every disk operation.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use palisade_engine::io::runtime::Runtime;
use palisade_engine::queue::{Queue, QueueError, QueueSettings, Settlement};
use palisade_engine::{Offset, RecordBatch};
use palisade_tests::{World, crash_everywhere, crash_in};

/// Record 0 is never acknowledged, so compaction copies it, takes a snapshot and trims the log.
#[test]
fn crash_during_compaction_loses_no_record_and_revives_none() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open();
        let partition = world.partition(&engine);
        let queue = world
            .run(Queue::open(partition.clone(), QueueSettings::default()))
            .expect("no fault yet");
        let mut batch = RecordBatch::builder();
        (0..40_u8).for_each(|number| batch.push(&[number]).expect("it is small"));
        world.run(queue.send(batch.finish())).expect("no fault yet");
        let asked = RefCell::new(BTreeSet::new());
        let answered = RefCell::new(BTreeSet::new());
        let work = async {
            for part in queue.receive(40, Duration::ZERO).await?[1..].chunks(13) {
                let numbers = part.iter().map(|it| it.record.value()[0]);
                asked.borrow_mut().extend(numbers.clone());
                queue
                    .settle(part.iter().map(|it| it.receipt).collect(), Settlement::Acknowledge)
                    .await?;
                answered.borrow_mut().extend(numbers);
            }
            world.runtime().sleep(Duration::from_secs(7)).await;
            Ok::<_, QueueError>(())
        };

        crash_in(world, operation);
        let has_crashed = world.run_to_crash(async { drop(work.await) });
        assert!(
            has_crashed || partition.watermarks().log_start > Offset(40),
            "the log was not trimmed"
        );
        world.crash(crash);
        drop((queue, partition));
        world.kill(engine);

        let engine = world.open();
        let queue = world.run(Queue::reopen(world.partition(&engine))).expect("the queue opens");
        let left = world.run(queue.receive(100, Duration::ZERO)).expect("no fault occurs");
        let left: BTreeSet<_> = left.iter().map(|it| it.record.value()[0]).collect();
        assert!(left.is_disjoint(&answered.borrow()), "{left:?}");
        assert_eq!(left.union(&asked.borrow()).count(), 40, "{left:?}");
        has_crashed
    });
}
