//! Keyed state and expected offsets in transactions, as an event store uses them.

use std::cell::Cell;

use futures_util::future::join;
use palisade_engine::Offset;
use palisade_engine::error::AppendError;
use palisade_engine::keyed::{StateBatch, StateError, VALUE_BYTES_MAX};
use palisade_engine::transactions::TransactionError;
use palisade_tests::{World, crash_everywhere, crash_in};

use super::{Shop, append, record, values};

on_both_disks!(
    write_takes_effect_only_with_the_commit,
    transaction_holds_the_keys_that_it_has_read_or_written,
    writes_beyond_one_batch_are_refused,
    expected_offset_passes_gaps_but_no_record,
);

fn put(key: &str, value: &str) -> StateBatch {
    StateBatch::new().put(key, value)
}

fn write_takes_effect_only_with_the_commit(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let rows = shop.engine.state("rows").await.unwrap();
        rows.put("old", "1").await.unwrap();
        let mut producer = shop.producer("billing").await;
        let mut aborted = shop.write(&mut producer, "coffee").await;
        aborted.write(&rows, put("aborted", "1").delete("old")).await.unwrap();
        aborted.abort().await.unwrap();
        let mut transaction = shop.write(&mut producer, "tea").await;
        transaction.write(&rows, put("new", "1").delete("old")).await.unwrap();
        let seen = put("new", "2").expect("new", Some(b"1")).expect("old", None);
        transaction.write(&rows, seen).await.unwrap();
        assert_eq!(rows.scan("").await.unwrap(), [("old".into(), "1".into())]);

        transaction.commit().await.unwrap();

        assert_eq!(rows.scan("").await.unwrap(), [("new".into(), "2".into())]);
        shop.check(&["tea"]).await;
    });
}

fn transaction_holds_the_keys_that_it_has_read_or_written(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let rows = shop.engine.state("rows").await.unwrap();
        let mut first = shop.producer("first").await;
        let mut second = shop.producer("second").await;
        let mut holder = first.begin();
        holder.write(&rows, put("written", "1").expect("read", None)).await.unwrap();

        for key in ["written", "read"] {
            let refused = second.begin().write(&rows, put(key, "2")).await;
            assert!(matches!(refused, Err(TransactionError::Write(StateError::Locked { .. }))));
        }
        rows.put("free", "3").await.unwrap();
        let plain = rows.compare_and_set("written", Some(b"1"), Some(b"4"));
        let (written, committed) = join(plain, holder.commit()).await;

        committed.unwrap();
        written.expect("the plain write has waited for the commit");
        assert_eq!(rows.get("written").await.unwrap().unwrap(), "4");
    });
}

fn writes_beyond_one_batch_are_refused(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let rows = shop.engine.state("rows").await.unwrap();
        let mut producer = shop.producer("billing").await;
        let large = |key: usize| StateBatch::new().put(key.to_string(), vec![0; VALUE_BYTES_MAX]);
        let mut fitting = 0;
        let mut transaction = producer.begin();
        let refused = loop {
            match transaction.write(&rows, large(fitting)).await {
                Ok(()) => fitting += 1,
                Err(error) => break error,
            }
        };
        assert!(
            matches!(refused, TransactionError::Write(StateError::TooLarge { .. })),
            "{refused}"
        );
        transaction.abort().await.unwrap();

        let mut transaction = producer.begin();
        for key in 0..fitting {
            transaction.write(&rows, large(key)).await.unwrap();
        }
        transaction.commit().await.unwrap();

        assert_eq!(rows.scan("").await.unwrap().len(), fitting);
    });
}

fn expected_offset_passes_gaps_but_no_record(world: &impl World) {
    let shop = Shop::open(world);
    world.run(async {
        let log = &shop.invoices;
        let is_mismatch =
            |error| matches!(error, TransactionError::Append(AppendError::OffsetMismatch { .. }));
        let mut producer = shop.producer("billing").await;
        let mut rival = shop.producer("rival").await;
        shop.write(&mut producer, "first").await.commit().await.unwrap();
        shop.write(&mut rival, "aborted").await.abort().await.unwrap();
        let next = log.last().await.unwrap().unwrap().offset() + 1;

        let mut transaction = producer.begin();
        let second = transaction.append_at(log, next, record("second")).await.unwrap();
        assert!(is_mismatch(rival.begin().append_at(log, next, record("late")).await.unwrap_err()));
        transaction.commit().await.unwrap();
        append(log, "plain").await;
        let stale = producer.begin().append_at(log, second.base_offset + 1, record("late")).await;

        assert!(is_mismatch(stale.unwrap_err()));
        assert_eq!(values(log).await, ["first", "second", "plain"]);
        assert!(log.get(Offset(1)).await.unwrap().is_none(), "the end of a transaction is a gap");
    });
}

#[test]
fn crash_at_any_operation_leaves_a_row_with_its_event_or_neither() {
    crash_everywhere(|world, operation, crash| {
        let shop = Shop::open(world);
        let rows = world.run(shop.engine.state("rows")).unwrap();
        let is_acknowledged = Cell::new(false);
        let work = async {
            let mut producer = shop.producer("billing").await;
            let mut transaction = shop.write(&mut producer, "tea").await;
            transaction.write(&rows, put("row", "tea")).await.unwrap();
            transaction.commit().await.unwrap();
            is_acknowledged.set(true);
        };

        crash_in(world, operation);
        let has_crashed = world.run_to_crash(work);
        world.crash(crash);
        world.kill(shop.engine);

        let shop = Shop::open(world);
        let rows = world.run(shop.engine.state("rows")).unwrap();
        let has_committed = world.run(rows.get("row")).unwrap().is_some();
        assert!(has_committed || !is_acknowledged.get());
        world.run(shop.check(if has_committed { &["tea"] } else { &[] }));
        world.run(rows.put("row", "free")).expect("no transaction holds the key");
        has_crashed
    });
}
