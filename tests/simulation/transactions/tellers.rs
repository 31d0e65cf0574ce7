//! The writers. A teller has one account in each compacted log, and moves money between them.

use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::groups::GroupError;
use palisade_engine::keyed::StateError;
use palisade_engine::transactions::{Transaction, TransactionError, TransactionalProducer};
use palisade_engine::{AppendOptions, Offset};

use super::bank::{ACCOUNTS, Bank, JOURNALS};
use super::books::Outcome;
use super::readers::read_all;

pub(super) const TELLERS: u8 = 3;
/// The key of the writers without accounts.
const NO_TELLER: u8 = u8::MAX;
const TIMEOUT: Duration = Duration::from_millis(300);

struct Teller<'a> {
    bank: &'a Bank<'a>,
    number: u8,
    random: Rng,
}

/// Starts a teller again after each failure that leaves it unsure of its balances.
pub(super) async fn run(bank: &Bank<'_>, number: u8, random: Rng) {
    let mut teller = Teller { bank, number, random };
    loop {
        if let Err(error) = teller.work().await {
            note(bank, &error);
        }
        bank.pause(&mut teller.random, 200).await;
    }
}

impl Teller<'_> {
    async fn work(&mut self) -> Result<(), TransactionError> {
        let bank = self.bank;
        let name = self.number.to_string();
        let mut producer = bank.transactions.producer_with_timeout(&name, TIMEOUT).await?;
        let generation = bank.groups.join(&name, vec![0]).await?.generation;
        let Some(mut balances) = self.load_balances().await else { return Ok(()) };
        loop {
            let amount = self.random.i64(1..100);
            let new = [balances[0] - amount, balances[1] + amount];
            match self.transfer(&mut producer, generation, new).await {
                Ok(true) => balances = new,
                Ok(false) => {}
                Err(
                    error @ (TransactionError::Fenced
                    | TransactionError::Group(GroupError::Fenced { .. })),
                ) => return Err(error),
                Err(error) if error.may_have_committed() => return Err(error),
                Err(error) => note(bank, &error),
            }
            bank.pause(&mut self.random, 30).await;
        }
    }

    async fn load_balances(&self) -> Option<[i64; 2]> {
        let mut balances = [0; 2];
        for (balance, log) in balances.iter_mut().zip(ACCOUNTS) {
            let partition = self.bank.log(log).await;
            // Another teller's open transaction may hold back this one's last commit.
            if let Some(last) = partition.watermarks().committed.0.checked_sub(1) {
                partition.wait_for(Offset(last)).await.ok()?;
            }
            let entries = read_all(self.bank.books, log, &partition).await?.entries;
            *balance =
                entries.iter().rfind(|it| it.teller == self.number).map_or(0, |it| it.balance);
        }
        Some(balances)
    }

    /// Returns whether the transfer has committed.
    async fn transfer(
        &mut self,
        producer: &mut TransactionalProducer,
        generation: u64,
        balances: [i64; 2],
    ) -> Result<bool, TransactionError> {
        let Bank { books, groups, .. } = self.bank;
        let attempt = books.begin(self.number);
        let mut writes = Vec::from_iter(ACCOUNTS.into_iter().zip(balances));
        writes.extend((0..self.random.u8(..4)).map(|_| (JOURNALS[self.random.usize(..2)], 0)));
        self.random.shuffle(&mut writes);
        let mut transaction = producer.begin();
        for (log, balance) in writes {
            self.write(&mut transaction, attempt, log, balance).await?;
            let pause_millis_max = if self.random.u8(..60) == 0 { 1_000 } else { 2 };
            self.bank.pause(&mut self.random, pause_millis_max).await;
        }
        if self.random.bool() {
            books.store_position(attempt);
            let position = [(0, Offset(attempt as u64))];
            transaction.store(groups, &self.number.to_string(), generation, position).await?;
        }
        match self.random.u8(..8) {
            0 => Ok(false),
            1 | 2 => transaction.abort().await.map(|()| false),
            _ => {
                books.learn(attempt, Outcome::Unknown);
                let committed = transaction.commit().await;
                let outcome = match &committed {
                    Err(TransactionError::Unknown(_)) => Outcome::Unknown,
                    Err(error) if !error.may_have_committed() => Outcome::Aborted,
                    _ => Outcome::Committed,
                };
                books.learn(attempt, outcome);
                committed.inspect(|()| books.reach("commit")).map(|()| true)
            }
        }
    }

    async fn write(
        &mut self,
        transaction: &mut Transaction<'_>,
        attempt: usize,
        log: usize,
        balance: i64,
    ) -> Result<(), TransactionError> {
        let books = self.bank.books;
        let partition = self.bank.log(log).await;
        let entry = books.write(attempt, log, partition.watermarks().committed, balance);
        let padding_bytes = [0, 0, 200, 6_000][self.random.usize(..4)];
        if self.random.bool() {
            return transaction.send(&partition, entry.encode(padding_bytes)).await;
        }
        let appended = transaction.append(&partition, entry.encode(padding_bytes)).await?;
        books.place(entry, appended.base_offset);
        Ok(())
    }
}

/// Aborts so many transactions in one log that it needs lists for them.
pub(super) async fn abort_many(bank: &Bank<'_>, mut random: Rng) {
    let log = [JOURNALS[0], JOURNALS[0], ACCOUNTS[0]][random.usize(..3)];
    let abort_some = async |number: u32, mut random: Rng| {
        let mut producer = bank.transactions.producer(&format!("aborts {number}")).await?;
        for _ in 0..8 {
            let partition = bank.log(log).await;
            // With a teller's key, a faulty compaction would replace that teller's balance.
            let attempt = bank.books.begin(random.u8(..TELLERS));
            let entry = bank.books.write(attempt, log, Offset::ZERO, 1);
            let mut transaction = producer.begin();
            transaction.append(&partition, entry.encode(0)).await?;
            transaction.abort().await?;
        }
        Ok(())
    };
    let results = join_all((0..50).map(|number| abort_some(number, random.fork()))).await;
    results.into_iter().filter_map(Result::err).for_each(|error| note(bank, &error));
}

/// Appends to the journals outside transactions.
pub(super) async fn append_plain(bank: &Bank<'_>, mut random: Rng) {
    loop {
        let log = JOURNALS[random.usize(..2)];
        let partition = bank.log(log).await;
        let attempt = bank.books.begin(NO_TELLER);
        let entry = bank.books.write(attempt, log, partition.watermarks().committed, 0);
        bank.books.learn(attempt, Outcome::Unknown);
        if let Ok(appended) = partition.append(entry.encode(100), AppendOptions::default()).await {
            bank.books.place(entry, appended.base_offset);
            bank.books.learn(attempt, Outcome::Committed);
        }
        bank.pause(&mut random, 60).await;
    }
}

/// Fails the run unless one of its faults explains the error.
fn note(bank: &Bank<'_>, error: &TransactionError) {
    use TransactionError::{Append, Expired, Fenced, Group, PreviousUnfinished, State, Unfinished};
    let is_full =
        |error: &StateError| matches!(error, StateError::Append(AppendError::DiskFull { .. }));
    bank.books.reach(match error {
        Fenced | Group(GroupError::Fenced { .. }) => "fenced",
        Expired => "expired",
        Unfinished { .. } | PreviousUnfinished { .. } => "unfinished",
        Append(AppendError::DiskFull { .. }) => "full disk",
        State(error) | Group(GroupError::State(error)) if is_full(error) => "full disk",
        Append(AppendError::Closed) => return,
        error => panic!("{error:?}"),
    });
}
