//! Damages a data directory with transactions, and then opens, reads and uses it.
//!
//! The engine must never panic or hang. Unless a checksum was forged, it must also show no record
//! of an aborted or open transaction.

use std::sync::OnceLock;

use futures_util::future::join_all;
use palisade_engine::error::ReadError;
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{AppendOptions, Engine, Partition, Producer, Read};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, World, batch};

use super::WAS_KILLED;
use super::edits::Edited;
use super::samples::{SampleFile, files_of, small_engine};

const LOG: &str = "log/0";
const COMMITTED: &str = "committed";

pub(crate) fn recover(input: &[u8]) {
    static SAMPLES: [OnceLock<Vec<SampleFile>>; 2] = [const { OnceLock::new() }; 2];
    let Some((&flags, edits)) = input.split_first() else { return };
    let is_killed = flags & WAS_KILLED != 0;
    let sample = SAMPLES[usize::from(is_killed)].get_or_init(|| build(is_killed));
    let Edited { files, is_forged } = Edited::new(sample, |_| true, edits);
    let world = SimulatedWorld::new(2);
    files.iter().for_each(|(sample, bytes)| world.create_file(&sample.path, bytes));

    let Ok(engine) = world.open_as(small_engine) else { return };
    let Some(log) = engine.find(&name(LOG)) else { return };
    world.run(async {
        read_all(&log, is_forged).await;
        // Any call may be refused, but each must answer.
        drop(transact(&engine, &log).await);
        read_all(&log, is_forged).await;
    });
}

async fn transact(engine: &Engine, log: &Partition) -> Result<(), Box<dyn std::error::Error>> {
    let mut producer = engine.producer("p").await?;
    let mut transaction = producer.begin();
    transaction.append(log, batch(&["aborted".into()])).await?;
    Ok(transaction.abort().await?)
}

/// Reads up to the stable offset, or to an error other than damage.
async fn read_all(log: &Partition, is_forged: bool) {
    let mut from = log.watermarks().log_start;
    while from < log.stable_offset() {
        let next = match log.read(Read::from(from)).await {
            Ok(answer) => {
                let mut records = answer.batches.iter().flatten();
                let hidden = records.find(|(_, value)| *value != COMMITTED.as_bytes());
                assert!(is_forged || hidden.is_none(), "{hidden:?}");
                answer.next_offset
            }
            Err(ReadError::Corrupt { offsets, .. }) => offsets.end,
            Err(_) => break,
        };
        assert!(next > from, "a read at {from} does not advance");
        from = next;
    }
}

/// Leaves an abort list, aborts after it, commits, and an open transaction.
fn build(is_killed: bool) -> Vec<SampleFile> {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(small_engine).expect("the engine opens");
    let prepare = async {
        let log = engine.open_partition(&name(LOG)).await?;
        for number in 1..=3 {
            join_all((1..=256).map(|id| abort(&log, TransactionId::new(id, number)))).await;
        }
        log.roll().await?;
        let transactions = engine.transactions().await?;
        let mut producer = transactions.producer("p").await?;
        for value in [COMMITTED, "dropped", COMMITTED, "open"] {
            let mut transaction = producer.begin();
            transaction.append(&log, batch(&[value.into()])).await?;
            match value {
                COMMITTED => transaction.commit().await?,
                "open" => transactions.close().await,
                _ => {}
            }
        }
        Ok::<_, Box<dyn std::error::Error>>(())
    };
    world.run(prepare).expect("no fault occurs");
    if is_killed {
        world.kill(engine)
    } else {
        world.close(engine)
    }
    files_of(&world)
}

async fn abort(log: &Partition, id: TransactionId) {
    let writer = log.ticket().await.expect("no fault occurs").for_transaction(id.number);
    let producer = Producer { id: id.producer, epoch: id.number, sequence: 0 };
    let options = AppendOptions { producer, ..AppendOptions::default() };
    writer.append(batch(&["aborted".into()]), options).await.expect("no fault occurs");
    log.end_transaction(id, Decision::Abort).await.expect("no fault occurs");
}
