//! What the users of one open engine share.

use std::time::Duration;

use fastrand::Rng;
use palisade_engine::groups::Groups;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::transactions::Transactions;
use palisade_engine::{Engine, Partition};
use palisade_tests::SimulatedWorld;
use palisade_tests::keyed_log::compacted;
use palisade_tests::world::name;

use super::books::Books;

/// The journals are trimmed, and the logs of the accounts are compacted.
pub(super) const JOURNALS: [usize; 2] = [0, 1];
pub(super) const ACCOUNTS: [usize; 2] = [2, 3];
pub(super) const LOGS: usize = 4;
pub(super) const DISK_BYTES: u64 = 1 << 32;

pub(super) struct Bank<'a> {
    pub(super) world: &'a SimulatedWorld,
    pub(super) books: &'a Books,
    pub(super) engine: Engine,
    pub(super) groups: Groups,
    pub(super) transactions: Transactions,
}

impl<'a> Bank<'a> {
    pub(super) async fn open(
        world: &'a SimulatedWorld,
        books: &'a Books,
        engine: Engine,
        random: &mut Rng,
    ) -> Bank<'a> {
        let open = async |text: &str| engine.open_partition(&name(text)).await.expect("it opens");
        for log in 0..LOGS {
            let partition = open(&format!("logs/{log}")).await;
            if ACCOUNTS.contains(&log) {
                let delay = Duration::from_secs(random.u64(..2));
                partition.set(compacted(delay)).await.expect("the disk has space");
            }
            super::readers::read_all(books, log, &partition).await;
        }
        let groups = Groups::open(open("groups/0").await).await.expect("the groups open");
        let transactions = engine.transactions().await;
        Bank { world, books, engine, groups, transactions: transactions.expect("they open") }
    }

    /// Returns a log, and opens it again if the janitor has closed it.
    pub(super) async fn log(&self, log: usize) -> Partition {
        loop {
            match self.engine.open_partition(&name(&format!("logs/{log}"))).await {
                Ok(partition) => return partition,
                Err(_) => self.world.runtime().sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// Undoes the janitor's faults.
    pub(super) async fn recover(&self) {
        self.world.storage().set_capacity_bytes(DISK_BYTES);
        // A close may still be on its way.
        self.world.runtime().sleep(Duration::from_secs(1)).await;
        for log in 0..LOGS {
            self.log(log).await;
        }
    }

    pub(super) async fn pause(&self, random: &mut Rng, millis_max: u64) {
        self.world.runtime().sleep(Duration::from_micros(random.u64(..=millis_max * 1_000))).await;
    }
}
