//! The shard admits large batches over several turns. Callers see neither reordering nor refusals.

use futures_util::FutureExt;
use futures_util::future::join_all;
use palisade_engine::AppendOptions;
use palisade_engine::error::AppendError;
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, Workload, World, batch};

/// With few slots, the calls overflow the mailbox. With many, most are still waiting when the close
/// arrives.
#[test]
fn calls_that_wait_for_a_turn_keep_their_order_and_precede_the_close() {
    for mailbox_slots in [4, 4_096] {
        let world = SimulatedWorld::new(1);
        let engine = world.open_as(|config| {
            config.limits.mailbox_slots = mailbox_slots;
            config.settings.first_segment_bytes = 8 << 20;
            config.settings.segment_bytes = 8 << 20;
        });
        let engine = engine.expect("the engine opens");
        let partition = world.run(engine.open_partition(&name("s/0"))).expect("the open succeeds");
        let mut workload = Workload::new(1);
        let mut append =
            |bytes| partition.append(batch(&[workload.record(bytes)]), AppendOptions::default());
        world.run(append(100)).expect("the log starts");

        let appends: Vec<_> = [100_000, 100].repeat(15).into_iter().map(append).collect();
        let admitted_at_once = partition.watermarks().log_end.0;
        world.close(engine);

        assert!(admitted_at_once < 31, "all batches were copied before the first write");
        let answers = world.run(join_all(appends)).into_iter();
        assert!(
            answers.map(|answer| answer.expect("it came before the close").base_offset.0).eq(1..31)
        );
    }
}

#[test]
fn large_reservations_are_granted_over_several_turns() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| config.arena_bytes = 64 << 20).expect("the engine opens");
    let partition = world.run(engine.open_partition(&name("s/0"))).expect("the open succeeds");

    let mut asked: Vec<_> = (0..16).map(|_| Box::pin(partition.reserve(64 << 10))).collect();
    asked.retain_mut(|reservation| reservation.now_or_never().is_none());

    assert_eq!(asked.len(), 12, "a turn admits 256 KiB");
    assert!(world.run(join_all(asked)).iter().all(Result::is_ok));
    let absurd = world.run(partition.reserve(usize::MAX));
    assert!(matches!(absurd, Err(AppendError::BatchTooLarge { .. })), "{absurd:?}");
}
