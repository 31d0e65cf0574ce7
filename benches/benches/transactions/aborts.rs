//! The size of a partition's row, and the engine's memory, after a million aborts.

use std::ops::Range;
use std::path::Path;

use futures_util::future::join_all;
use palisade_benches::executor::block_on;
use palisade_benches::figure::Goal;
use palisade_benches::load::{OpenLog, batch_of};
use palisade_benches::machine::{BusyTime, resident_kib};
use palisade_benches::ratio::{RatioTable, is_wanted, scaled};
use palisade_benches::scratch::{Scratch, files_below};
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{AppendOptions, Partition, PartitionSettings, Producer};
use palisade_engine_format::row_patch;
use palisade_engine_format::table::{Commit, TableEntry};

use super::row;

const PRODUCERS: u64 = 100;

/// Each producer aborts one transaction in each round. A coordinator would only add time.
async fn abort_rounds(partition: &Partition, rounds: Range<u64>) {
    let batch = batch_of(1, 100);
    let abort = async |id: u64, number: u32| {
        let writer = partition.ticket().await.expect("it is open").for_transaction(number);
        let producer = Producer { id, epoch: number, sequence: 0 };
        let options = AppendOptions { producer, ..AppendOptions::default() };
        writer.append(batch.clone(), options).await.expect("free space");
        let id = TransactionId::new(id, number);
        partition.end_transaction(id, Decision::Abort).await.expect("free space");
    };
    for round in rounds {
        let number = u32::try_from(round).expect("there are few rounds");
        join_all((1..=PRODUCERS).map(|id| abort(id, number))).await;
    }
}

/// Returns the largest size that the only partition's row has had in any table.
fn row_bytes(directory: &Path) -> usize {
    let mut largest = 0;
    for (path, _) in files_below(directory) {
        if path.extension().is_none_or(|extension| extension != "table") {
            continue;
        }
        let file = std::fs::read(path).expect("the engine is closed");
        let mut row = Vec::new();
        let mut at = 0;
        while let Ok((commit, bytes)) = Commit::decode(&file, at) {
            for entry in commit.entries {
                match entry {
                    TableEntry::Row(_, new) => row = new.into_owned(),
                    TableEntry::Patch(_, it) => row = row_patch::apply(&row, it).expect("it fits"),
                    _ => {}
                }
                largest = largest.max(row.len());
            }
            at += bytes;
        }
    }
    assert!(largest > 0, "the partition has a row");
    largest
}

pub(crate) fn measure(table: &mut RatioTable) {
    let work = "a million aborts";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    let rounds = scaled(1_000_000 / PRODUCERS);
    let began = BusyTime::now();
    // The first half fills the engine's buffers.
    block_on(abort_rounds(&log.partition, 0..rounds / 2));
    let before = resident_kib();
    block_on(abort_rounds(&log.partition, rounds / 2..rounds));
    let grown_mib = (resident_kib() - before) / 1024.0;
    log.close();
    let row_kib = row_bytes(&scratch.join("log")) as f64 / 1024.0;
    let size = row(&format!("{work}, the partition's row"), "KiB", "", Some(Goal::AtMost(100.0)));
    table.gathered(size, vec![row_kib], began);
    let memory = row(&format!("{work}, memory growth during the second half"), "MiB", "", None);
    table.gathered(memory, vec![grown_mib], began);
}
