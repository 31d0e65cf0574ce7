//! A producer that moves amounts between accounts, and ends its transactions in every possible way.

use std::time::Duration;

use fastrand::Rng;
use futures_util::future::try_join_all;
use palisade_engine::id::PartitionId;
use palisade_engine::transactions::TransactionId;
use palisade_sidecar::client::{
    ClientError, Decision, Transaction, TransactionCalls, TransactionClient,
};
use tokio::time::{sleep, timeout};

use super::books::Books;
use super::history::{Content, Outcome};
use super::{BALANCES, INPUT, TIMEOUT, TRIMMED};

const ACCOUNTS: u8 = 6;

/// The timeout of a producer whose first transaction waits until it has expired.
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug)]
enum Ending {
    Commit,
    /// The transaction stays open for one pause, so that faults find it open.
    SlowCommit,
    Abort,
    Drop,
    /// The producer cancels some appends, which then race with its abort.
    CancelledAppends,
    /// The producer cancels its commit, and asks for the outcome.
    CancelledCommit,
    /// The end of an earlier transaction arrives again, as from a coordinator that was paused.
    CommitAfterLateEnd,
    /// The producer goes on as a zombie, after a successor has started.
    Fenced,
    /// A successor starts during the commit.
    Contested,
    Expired,
}

pub(super) struct Teller<'a> {
    books: &'a Books,
    name: &'a str,
    random: Rng,
    /// An earlier transaction that has ended in [`INPUT`].
    ended: Option<(TransactionId, Decision)>,
}

impl<'a> Teller<'a> {
    pub(super) fn new(books: &'a Books, name: &'a str, seed: u64) -> Teller<'a> {
        Teller { books, name, random: Rng::with_seed(seed), ended: None }
    }

    /// Works until the books are stopped, and calls `committed` after each commit.
    pub(super) async fn run(mut self, committed: impl Fn()) {
        while !self.books.is_over() {
            // Errors are expected during a fault. A teller that stays stuck makes no commits.
            drop(self.work(&committed).await);
            self.books.pace.wait().await;
        }
    }

    /// Runs the transactions of one producer.
    async fn work(&mut self, committed: impl Fn()) -> Result<(), ClientError> {
        if self.random.u8(..4) == 0 {
            let mut producer = self.books.start(self.name, SHORT_TIMEOUT).await?;
            self.transfer(&mut producer, Ending::Expired).await?;
        }
        let mut producer = self.books.start(self.name, TIMEOUT).await?;
        while !self.books.is_over() {
            let ending = self.choose_ending();
            if self.transfer(&mut producer, ending).await? == Some(Decision::Commit) {
                committed();
            }
            if matches!(ending, Ending::Fenced | Ending::Contested) {
                break;
            }
            self.books.pace.wait().await;
        }
        Ok(())
    }

    fn choose_ending(&mut self) -> Ending {
        match self.random.u8(..20) {
            0..5 => Ending::SlowCommit,
            5..7 => Ending::Abort,
            7 => Ending::Drop,
            8 => Ending::CancelledAppends,
            9 => Ending::CancelledCommit,
            10..13 => Ending::CommitAfterLateEnd,
            13 => Ending::Fenced,
            14 => Ending::Contested,
            _ => Ending::Commit,
        }
    }

    /// Returns the decision, if the producer has asked for the commit and has learnt the outcome.
    async fn transfer(
        &mut self,
        producer: &mut TransactionClient,
        ending: Ending,
    ) -> Result<Option<Decision>, ClientError> {
        let books = self.books;
        let moment = Duration::from_micros(1 << self.random.u32(6..15));
        let transaction = producer.begin().await?;
        let number = books.history().begin();
        if let Ending::CancelledAppends = ending {
            drop(timeout(moment, self.write(&transaction, number)).await);
            return transaction.abort().await.map(|()| None);
        }
        let offset = self.write(&transaction, number).await?;
        let mut id = None;
        match ending {
            Ending::Abort => return transaction.abort().await.map(|()| None),
            Ending::Drop => return Ok(None),
            Ending::SlowCommit => books.pace.wait().await,
            Ending::CommitAfterLateEnd => id = self.repeat_end(offset).await,
            Ending::Fenced => self.go_on_as_zombie(&transaction, number).await?,
            Ending::Expired => {
                sleep(SHORT_TIMEOUT + Duration::from_millis(self.random.u64(..500))).await;
                if self.random.bool() {
                    drop(self.write(&transaction, number).await);
                }
            }
            _ => {}
        }
        let commit = books.commit(transaction, number);
        let answer = match ending {
            Ending::CancelledCommit => timeout(moment, commit).await.ok().flatten(),
            Ending::Contested => tokio::join!(commit, books.start(self.name, TIMEOUT)).0,
            _ => commit.await,
        };
        let decision = match answer {
            None => books.settle(producer, number).await,
            known => known,
        };
        // The end of an aborted transaction may still be on its way, which makes no difference.
        self.ended = id.zip(decision).or(self.ended);
        Ok(decision)
    }

    /// Writes the entries of one transfer, and returns the offset of the one in [`INPUT`].
    async fn write(
        &mut self,
        transaction: &Transaction<'_>,
        number: usize,
    ) -> Result<u64, ClientError> {
        let amount = self.random.i64(-99..100);
        let fee = self.random.i64(0..3);
        let accounts = [(); 2].map(|()| Content::Balance(self.random.u8(..ACCOUNTS)));
        let batches = [
            (INPUT, &[Content::Amount(-amount)][..]),
            (TRIMMED, &[Content::Amount(amount - fee)]),
            (TRIMMED, &[Content::Amount(fee)]),
            (BALANCES, &accounts),
        ];
        let append = |(place, contents)| self.books.append(transaction, number, place, contents);
        Ok(try_join_all(batches.map(append)).await?[0])
    }

    async fn go_on_as_zombie(
        &mut self,
        zombie: &Transaction<'_>,
        number: usize,
    ) -> Result<(), ClientError> {
        let mut successor = self.books.start(self.name, TIMEOUT).await?;
        self.books.history().decide(number, Outcome::Aborted);
        let next = successor.begin().await?;
        let next_number = self.books.history().begin();
        if self.random.bool() {
            self.write(&next, next_number).await?;
        }
        if self.random.bool() {
            drop(self.write(zombie, number).await);
        }
        self.write(&next, next_number).await?;
        self.books.commit(next, next_number).await;
        Ok(())
    }

    /// Repeats an earlier end, and returns the id of the transaction that is open at `offset`.
    async fn repeat_end(&self, offset: u64) -> Option<TransactionId> {
        let calls = TransactionCalls(self.books.client.clone());
        if let Some((id, decision)) = self.ended {
            let stream = self.books.client.owners(INPUT.stream).await.ok()?.stream;
            let key = PartitionId::new(stream, INPUT.partition);
            // A user who may only produce and consume is refused.
            drop(calls.end_in(INPUT.stream, key, id, decision).await);
        }
        let open = calls.open_in(INPUT.stream, INPUT.partition).await.ok()?;
        open.into_iter().find(|(_, first)| *first == offset).map(|(id, _)| id)
    }
}
