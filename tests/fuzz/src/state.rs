//! Appends an arbitrary snapshot of keyed state to a log, and then opens and uses that state.
//!
//! An input is the purpose and the body of the entry; see `engine/src/keyed/entry.rs`.

use std::time::Duration;

use futures_util::future::select;
use palisade_engine::groups::Groups;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::keyed::KeyedState;
use palisade_engine::queue::{Queue, Settlement};
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{AppendOptions, Engine, Offset, Partition, RecordBatch};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, World, batch};

use crate::directory::samples::small_engine;

const KEYED: u8 = 1;
const QUEUE: u8 = 2;
const GROUPS: u8 = 3;
const TRANSACTIONS: u8 = 4;
const WHOLE_SNAPSHOT: u8 = 7;
const OWN_STREAM: &[u8; 16] = b"the own stream..";

type Used = Result<(), Box<dyn std::error::Error>>;

pub(crate) fn entry(input: &[u8]) {
    // Any call may be refused, but none may panic or hang.
    drop(open_and_use(input));
}

fn open_and_use(input: &[u8]) -> Used {
    let (&purpose, body) = input.split_first().ok_or("the input is empty")?;
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(small_engine).expect("the engine opens");
    let stream = if purpose == TRANSACTIONS { "__transactions" } else { "s" };
    let partition = world.run(engine.open_partition(&name(&format!("{stream}/0"))))?;
    let other = world.run(engine.open_partition(&name("other/1")))?;
    let own_stream = if purpose == TRANSACTIONS { other.id() } else { partition.id() }.stream;
    // The seeds name a stream of this engine, whose id is random, by a placeholder.
    let mut body = body.to_vec();
    while let Some(at) = body.windows(OWN_STREAM.len()).position(|it| it == OWN_STREAM) {
        body[at..][..OWN_STREAM.len()].copy_from_slice(&own_stream.0.to_be_bytes());
    }
    let entry = [&b"PSTATE"[..], &[purpose, WHOLE_SNAPSHOT], &[0; 8], &body].concat();
    world.run(async {
        if purpose == QUEUE {
            partition.append(batch(&vec!["job".into(); 40]), AppendOptions::default()).await?;
        }
        partition.append(RecordBatch::opaque(entry.into(), 1)?, AppendOptions::default()).await?;
        match purpose {
            QUEUE => use_queue(partition, world.runtime()).await,
            GROUPS => use_groups(partition).await,
            TRANSACTIONS => use_transactions(&engine, world.runtime()).await,
            _ => use_keyed(partition).await,
        }
    })
}

async fn use_queue(partition: Partition, runtime: &impl Runtime) -> Used {
    let queue = Queue::reopen(partition).await?;
    queue.stats().await?;
    for how in [Settlement::Release, Settlement::Reject, Settlement::Acknowledge] {
        queue.send(batch(&["new".into()])).await?;
        let jobs = queue.receive(2, Duration::ZERO).await?;
        queue.settle(jobs.iter().map(|job| job.receipt).collect(), how).await?;
    }
    let forward = Box::pin(async { queue.forwarded(queue.dead_letters().await?).await });
    drop(select(forward, runtime.sleep(Duration::from_secs(1))).await);
    // Two passes of compaction copy the old records forward.
    runtime.sleep(Duration::from_secs(5)).await;
    queue.redrive().await?;
    queue.receive(100, Duration::ZERO).await?;
    Ok(queue.stats().await.map(drop)?)
}

async fn use_groups(partition: Partition) -> Used {
    let groups = Groups::open(partition).await?;
    groups.positions(None, None, 100).await?;
    groups.end_transaction(TransactionId::new(7, 1), Decision::Commit).await?;
    // A join would wait for the positions of any other transaction.
    if !groups.pending("g").await?.is_empty() {
        groups.delete("g").await?;
    }
    let joined = groups.join("g", vec![0, 1]).await?;
    groups.commit("g", joined.generation, vec![(0, Offset(1))]).await?;
    groups.store("g", vec![(1, None)]).await?;
    Ok(groups.delete("g").await?)
}

async fn use_transactions(engine: &Engine, runtime: &impl Runtime) -> Used {
    let transactions = engine.transactions().await?;
    transactions.list().await?;
    let mut producer = transactions.producer("p").await?;
    let mut transaction = producer.begin();
    transaction.append(&engine.open_partition(&name("s/2")).await?, batch(&["new".into()])).await?;
    // The coordinator looks for overdue transactions meanwhile.
    runtime.sleep(Duration::from_millis(300)).await;
    Ok(transaction.commit().await?)
}

async fn use_keyed(partition: Partition) -> Used {
    let state = KeyedState::open(partition).await?;
    for (key, _) in state.scan("").await?.into_iter().take(3) {
        state.delete(key).await?;
    }
    Ok(state.put("key", "value").await?)
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let pair = |key: &[u8], numbers: &[u64], rest: &[u8]| {
        let numbers: Vec<_> = numbers.iter().flat_map(|it| it.to_le_bytes()).collect();
        let lengths = [key.len(), numbers.len() + rest.len()].map(usize::to_le_bytes);
        [&lengths[0][..2], &lengths[1][..4], key, &numbers, rest].concat()
    };
    let queue = [
        vec![QUEUE],
        pair(b"p", &[36, 40, 4, 1, 0, 0], b""),
        pair(b"s", &[30_000_000, 1_000_000], b"\x03\0\0\0"),
        pair(b"r\0\0\0\0\0\0\0\0", &[2, 1, 0, 0], b"\x01\0\0\0\0"),
        pair(b"r\0\0\0\0\0\0\0\x02", &[3, 1, 0, 0], b"\x03\0\0\0\x01"),
    ];
    let groups = [vec![GROUPS], pair(b"n", &[2], b""), pair(b"pg\0\0\0\0\0", &[2, 9], b"note")];
    let key = [&b"t"[..], OWN_STREAM, &7_u64.to_be_bytes(), b"\0\0\0\x01pg\0\0\0\0\0"].concat();
    let pending = [groups.concat(), pair(&key, &[2, 12], b"")];
    // The producer 7 has an open transaction in the partition `other/1`.
    let record = [&b"\0\0"[..], &7_u64.to_le_bytes(), b"\x01\0\0\0\x01", &[0; 27]].concat();
    let key = [&b"p"[..], &7_u64.to_be_bytes(), &[0], OWN_STREAM, &[0; 4]].concat();
    let transactions = [
        vec![TRANSACTIONS],
        pair(b"ip", &[7], &record),
        pair(&key, &[], b"\x01s\x02"),
        pair(b"up", &[], b""),
    ];
    let keyed = [vec![KEYED], pair(b"key", &[], b"old")];
    vec![queue.concat(), groups.concat(), pending.concat(), transactions.concat(), keyed.concat()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_valid_states() {
        seeds().iter().for_each(|seed| open_and_use(seed).unwrap());
    }
}
