//! Consumer positions that are stored in a transaction.

use std::pin::pin;

use futures_util::future::{Either, select};
use palisade_engine::Offset;
use palisade_engine::groups::{GroupError, Groups};
use palisade_engine::transactions::{Decision, TransactionError, TransactionId};
use palisade_engine::transfer::{self, AppendTimes};
use palisade_tests::World;

use super::{Shop, open};

const GROUP: &str = "billing";

/// Returns the position of the group in partition 0.
pub(super) async fn position(groups: &Groups) -> Option<Offset> {
    let positions = groups.positions(Some(GROUP), None, 1).await.expect("the groups are open");
    positions.first().and_then(|position| position.offset)
}

async fn join(groups: &Groups) -> u64 {
    groups.join(GROUP, vec![0]).await.expect("the groups are open").generation
}

on_both_disks!(
    position_moves_only_with_the_commit,
    join_waits_for_a_pending_position,
    fenced_consumer_cannot_commit_its_transaction,
    later_reset_or_deletion_wins_over_a_pending_position,
    late_position_is_refused_after_the_end,
    many_positions_are_applied_in_several_steps,
    copy_of_the_groups_drops_the_pending_positions,
);

fn position_moves_only_with_the_commit(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let generation = join(&shop.groups).await;
        let mut producer = shop.producer("billing").await;

        let mut transaction = shop.write(&mut producer, "tea").await;
        transaction.store(&shop.groups, GROUP, generation, [(0, Offset(4))]).await.unwrap();
        transaction.store(&shop.groups, GROUP, generation, [(0, Offset(5))]).await.unwrap();
        assert_eq!(position(&shop.groups).await, None);
        assert_eq!(shop.groups.pending(GROUP).await.unwrap(), [0].into());
        transaction.commit().await.unwrap();
        assert_eq!(position(&shop.groups).await, Some(Offset(5)));

        let mut transaction = producer.begin();
        transaction.store(&shop.groups, GROUP, generation, [(0, Offset(9))]).await.unwrap();
        transaction.abort().await.unwrap();
        assert_eq!(position(&shop.groups).await, Some(Offset(5)));
        assert!(shop.groups.pending(GROUP).await.unwrap().is_empty());
    });
}

fn join_waits_for_a_pending_position(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        for (decision, stored) in [(Decision::Commit, 5), (Decision::Abort, 9)] {
            let old = join(&shop.groups).await;
            let mut transaction = producer.begin();
            transaction.store(&shop.groups, GROUP, old, [(0, Offset(stored))]).await.unwrap();
            shop.groups.join(GROUP, vec![1]).await.expect("another partition does not wait");

            let fenced = async {
                while shop.groups.positions(Some(GROUP), None, 1).await.unwrap()[0].generation
                    == old
                {}
            };
            let Either::Right(((), joining)) =
                select(Box::pin(shop.groups.join(GROUP, vec![0])), pin!(fenced)).await
            else {
                panic!("the join has not waited")
            };
            match decision {
                Decision::Commit => transaction.commit().await.unwrap(),
                Decision::Abort => transaction.abort().await.unwrap(),
            }

            let joined = joining.await.unwrap();
            assert_eq!(joined.offsets, [Some(Offset(5))]);
            assert!(shop.groups.commit(GROUP, old, vec![(0, Offset(6))]).await.is_err());
            shop.groups.commit(GROUP, joined.generation, vec![(0, Offset(5))]).await.unwrap();
        }
    });
}

fn fenced_consumer_cannot_commit_its_transaction(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let old = join(&shop.groups).await;
        let mut producer = shop.producer("billing").await;
        let mut transaction = shop.write(&mut producer, "tea").await;
        join(&shop.groups).await;

        let refused = transaction.store(&shop.groups, GROUP, old, [(0, Offset(5))]).await;

        assert!(matches!(refused, Err(TransactionError::Group(GroupError::Fenced { .. }))));
        assert!(matches!(transaction.commit().await, Err(TransactionError::EarlierFailed)));
        assert_eq!(shop.invoices.stable_offset(), Offset(2));
        shop.check(&[]).await;
    });
}

fn later_reset_or_deletion_wins_over_a_pending_position(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let mut producer = shop.producer("billing").await;
        for reset in [Some(Offset(2)), None] {
            let generation = join(&shop.groups).await;
            let mut transaction = producer.begin();
            transaction.store(&shop.groups, GROUP, generation, [(0, Offset(5))]).await.unwrap();

            match reset {
                Some(offset) => shop.groups.reset(GROUP, vec![(0, offset)]).await.unwrap(),
                None => shop.groups.delete(GROUP).await.unwrap(),
            }
            transaction.commit().await.unwrap();

            assert_eq!(position(&shop.groups).await, reset);
        }
    });
}

fn late_position_is_refused_after_the_end(world: &impl World) {
    let Shop { groups, .. } = Shop::open(world);
    world.run(async {
        let generation = join(&groups).await;
        let id = TransactionId::new(7, 1);
        let late = groups.ticket().for_transaction(id);
        groups.end_transaction(id, Decision::Abort).await.unwrap();

        let refused = late.commit(GROUP, generation, vec![(0, Offset(5))]).await;

        assert!(matches!(refused, Err(GroupError::TransactionEnded)), "{refused:?}");
        assert!(groups.pending(GROUP).await.unwrap().is_empty());
    });
}

fn many_positions_are_applied_in_several_steps(world: &impl World) {
    const PARTITIONS: u32 = 3_000;
    let shop = Shop::open(world);
    world.run(async {
        let all = Vec::from_iter(0..PARTITIONS);
        let generation = shop.groups.join(GROUP, all.clone()).await.unwrap().generation;
        let mut producer = shop.producer("billing").await;
        let mut transaction = producer.begin();
        let offsets = all.iter().map(|at| (*at, Offset(5)));
        transaction.store(&shop.groups, GROUP, generation, offsets).await.unwrap();

        transaction.commit().await.unwrap();

        let joined = shop.groups.join(GROUP, all).await.unwrap();
        assert_eq!(joined.offsets, [Some(Offset(5)); PARTITIONS as usize]);
    });
}

/// No coordinator will ever end the transaction in the copy.
fn copy_of_the_groups_drops_the_pending_positions(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let generation = join(&shop.groups).await;
        shop.groups.commit(GROUP, generation, vec![(0, Offset(2))]).await.unwrap();
        let mut producer = shop.producer("billing").await;
        let mut transaction = producer.begin();
        transaction.store(&shop.groups, GROUP, generation, [(0, Offset(5))]).await.unwrap();
        let source = open(&shop.engine, "groups/0").await;
        let copy = open(&shop.engine, "copy/0").await;

        while let from = copy.watermarks().log_end
            && from < source.watermarks().committed
        {
            let batches = transfer::export(&source, from, 1 << 20).await.unwrap().batches;
            let bytes = batches.iter().flat_map(|it| it.bytes().to_vec()).collect();
            transfer::import(&copy, Offset(0), bytes, AppendTimes::New).await.unwrap();
        }

        let joined = Groups::open(copy).await.unwrap().join(GROUP, vec![0]).await.unwrap();
        assert_eq!(joined.offsets, [Some(Offset(2))]);
    });
}
