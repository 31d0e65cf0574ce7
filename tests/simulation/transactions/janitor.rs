//! The changes and faults beside the transactions: trims, retention, compaction, closed logs, a
//! full disk, and ends that arrive late.

use fastrand::Rng;
use palisade_engine::error::ChangeError;
use palisade_engine::transactions::Phase;
use palisade_engine::{Offset, Partition, Setting};

use super::bank::{ACCOUNTS, Bank, DISK_BYTES, JOURNALS, LOGS};

pub(super) async fn run(bank: &Bank<'_>, mut random: Rng) {
    let storage = bank.world.storage();
    loop {
        bank.pause(&mut random, 250).await;
        match random.u8(..11) {
            0..2 => {
                let log = JOURNALS[random.usize(..2)];
                let journal = bank.log(log).await;
                wait_for_open_transaction(bank, &journal, &mut random).await;
                let end = journal.watermarks().committed.0;
                let is_open = journal.stable_offset() < Offset(end);
                let to =
                    Offset(if is_open && random.u8(..4) > 0 { end } else { random.u64(..=end) });
                match journal.trim(to).await {
                    Ok(_) => bank.books.reach("trim"),
                    Err(ChangeError::OpenTransaction { .. }) => bank.books.reach("refused trim"),
                    Err(_) => {}
                }
                bank.books.note_start(log, journal.watermarks().log_start);
            }
            10 => {
                let log = JOURNALS[random.usize(..2)];
                let journal = bank.log(log).await;
                wait_for_open_transaction(bank, &journal, &mut random).await;
                drop(journal.roll().await);
                drop(journal.set(Setting::RetentionBytes(Some(0))).await);
                journal.apply_retention().await.iter().for_each(|_| bank.books.reach("retention"));
                bank.books.note_start(log, journal.watermarks().log_start);
                drop(journal.set(Setting::RetentionBytes(None)).await);
            }
            2..6 => {
                let accounts = bank.log(ACCOUNTS[random.usize(..2)]).await;
                accounts.compact().await.iter().for_each(|_| bank.books.reach("compaction"));
            }
            6 => drop(bank.log(random.usize(..LOGS)).await.roll().await),
            7 => drop(bank.log(random.usize(..LOGS)).await.close_partition().await),
            8 => {
                let space = storage.space();
                let used_bytes = space.total_bytes - space.available_bytes;
                storage.set_capacity_bytes(used_bytes + random.u64(..64 << 10));
            }
            _ => storage.set_capacity_bytes(DISK_BYTES),
        }
    }
}

/// Waits briefly until a transaction is open in the journal, which chance alone rarely meets.
async fn wait_for_open_transaction(bank: &Bank<'_>, journal: &Partition, random: &mut Rng) {
    for _ in 0..100 {
        if journal.stable_offset() < journal.watermarks().committed {
            return;
        }
        bank.pause(random, 2).await;
    }
}

/// Acts as a replaced coordinator, whose ends arrive during later transactions of their producers.
pub(super) async fn repeat_ends(bank: &Bank<'_>, mut random: Rng) {
    loop {
        bank.pause(&mut random, 5).await;
        for status in bank.transactions.list().await.expect("they are open").into_iter().take(3) {
            let Phase::Ending(decision) = status.phase else { continue };
            bank.pause(&mut random, 50).await;
            for log in 0..LOGS {
                let ended = bank.log(log).await.end_transaction(status.transaction, decision).await;
                ended.iter().for_each(|_| bank.books.reach("repeated end"));
            }
        }
    }
}
