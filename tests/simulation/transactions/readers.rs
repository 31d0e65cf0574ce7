//! The readers, which show the books everything that they find.

use fastrand::Rng;
use palisade_engine::error::ReadError;
use palisade_engine::{Delivery, Offset, Partition, Subscription};

use super::bank::{Bank, LOGS};
use super::books::{Books, Contents};

/// Fails the run unless a trim or a close explains the error.
fn check_error(error: &ReadError) {
    assert!(matches!(error, ReadError::BelowLogStart { .. } | ReadError::Closed), "{error:?}");
}

fn random_offset(partition: &Partition, random: &mut Rng) -> Offset {
    let watermarks = partition.watermarks();
    Offset(random.u64(watermarks.log_start.0..=watermarks.committed.0))
}

/// Reads a log up to its stable offset. Returns `None` if a trim or a close has interfered.
pub(super) async fn read_all(books: &Books, log: usize, partition: &Partition) -> Option<Contents> {
    let start = partition.watermarks().log_start;
    let stable = partition.stable_offset();
    let mut reader = partition.reader(start);
    let mut entries = Vec::new();
    while let Some(batch) = reader.next().await {
        entries.extend(books.observe(log, &batch.inspect_err(check_error).ok()?));
    }
    assert!(reader.next_offset() >= stable, "the reader of log {log} has ended early");
    Some(Contents { start, entries })
}

/// Follows a log from random offsets on.
pub(super) async fn tail(bank: &Bank<'_>, log: usize, mut random: Rng) {
    loop {
        let partition = bank.log(log).await;
        let mut reader = partition.reader(random_offset(&partition, &mut random)).tailing();
        for _ in 0..random.u32(1..200) {
            let batch = reader.next().await.expect("a tailing reader has no end");
            let Ok(batch) = batch.inspect_err(check_error) else { break };
            bank.books.observe(log, &batch);
        }
        bank.pause(&mut random, 50).await;
    }
}

/// Follows all logs with one subscription.
pub(super) async fn subscribe(bank: &Bank<'_>, mut random: Rng) {
    let mut subscription = Subscription::new();
    let mut restarted = Vec::from_iter(0..LOGS);
    loop {
        for log in restarted.drain(..) {
            let partition = bank.log(log).await;
            subscription.insert(log, &partition, random_offset(&partition, &mut random));
        }
        for Delivery { token, result, .. } in subscription.next().await {
            match result.inspect_err(check_error) {
                Ok(answer) => {
                    answer.batches.iter().for_each(|it| _ = bank.books.observe(token, it))
                }
                Err(_) => restarted.push(token),
            }
        }
        restarted.extend((random.u8(..20) == 0).then(|| random.usize(..LOGS)));
        bank.pause(&mut random, 20).await;
    }
}

/// Checks everything, at a moment when all transactions must have ended.
pub(super) async fn audit(bank: &Bank<'_>) {
    assert_eq!(bank.transactions.list().await.expect("they are open"), []);
    let mut logs = Vec::new();
    for log in 0..LOGS {
        let partition = bank.log(log).await;
        assert_eq!(partition.open_transactions().await.expect("it is open"), [], "in log {log}");
        assert_eq!(partition.stable_offset(), partition.watermarks().committed);
        logs.push(read_all(bank.books, log, &partition).await.expect("nobody else is working"));
    }
    let mut attempts = std::collections::BTreeMap::new();
    for position in bank.groups.positions(None, None, usize::MAX).await.expect("they are open") {
        assert!(bank.groups.pending(&position.group).await.expect("they are open").is_empty());
        let teller = position.group.parse().expect("a group is named after its teller");
        let attempt = position.offset.map(|it| usize::try_from(it.0).expect("the run is short"));
        attempts.extend(attempt.map(|attempt| (teller, attempt)));
    }
    bank.books.audit(&logs, &attempts);
}
