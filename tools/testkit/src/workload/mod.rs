//! Drives the user's clients on every partition.

mod connection;
mod history;
mod log_clients;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use palisade_workload::pace::Pace;

use self::log_clients::LogClients;
use crate::client::AnyClient;
use crate::report::SharedReport;
use crate::world::World;
use crate::{Error, Member, Outcome};

const PAUSE: Duration = Duration::from_millis(200);

/// Makes a client of the partition with that index.
pub(crate) type NewClient = Arc<dyn Fn(u32) -> Box<dyn AnyClient> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) new_client: NewClient,
    pub(crate) nodes: u8,
    pub(crate) partitions: u32,
    pub(crate) request_timeout: Duration,
    pub(crate) allows_stale_reads: bool,
    /// A script may append records of its own.
    pub(crate) allows_other_records: bool,
}

/// What the clients of all partitions share.
struct Shared {
    settings: Settings,
    world: Rc<World>,
    report: SharedReport,
    pace: Pace,
    next_record: Cell<u64>,
}

pub(crate) struct Workload {
    shared: Rc<Shared>,
    logs: Vec<LogClients>,
}

impl Workload {
    pub(crate) fn new(settings: Settings, world: Rc<World>, report: SharedReport) -> Workload {
        let partitions = 0..settings.partitions;
        let pace = Pace::new(PAUSE);
        let shared = Rc::new(Shared { settings, world, report, pace, next_record: Cell::new(0) });
        let logs = partitions.map(|index| LogClients::new(shared.clone(), index)).collect();
        Workload { shared, logs }
    }

    /// Returns the number of the node that serves each partition, as far as it is known.
    pub(crate) fn owners(&self) -> Vec<Option<u8>> {
        self.logs.iter().map(LogClients::owner).collect()
    }

    pub(crate) fn hurry(&self) {
        self.shared.pace.hurry();
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(&self) {
        join_all(self.logs.iter().map(LogClients::run)).await;
    }

    /// Appends one more record to the first partition.
    pub(crate) async fn append(&self, broker: Member) -> Outcome {
        self.logs[0].append_once(broker).await
    }

    pub(crate) async fn wait_until_served(&self, within: Duration) -> Result<(), Error> {
        try_join_all(self.logs.iter().map(|log| log.wait_until_served(within))).await.map(drop)
    }

    /// Reads the whole logs, and compares them with the histories.
    pub(crate) async fn check(&self, within: Duration) {
        join_all(self.logs.iter().map(|log| log.check(within))).await;
    }
}
