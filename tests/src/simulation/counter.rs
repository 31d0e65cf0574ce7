//! Clients that raise a counter in keyed state by compare-and-set. No value may be confirmed twice,
//! which would show a lost write or two owners, and no read may miss a confirmed value.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use palisade_engine::io::runtime::Runtime;
use palisade_engine::keyed::{KeyedState, StateBatch, StateError};

use super::history::{Log, NodeRun};
use super::queues::{call, number_of, pause};
use super::world::Cluster;

const CLIENTS: u32 = 2;
/// Each write also stores this much under one of a few keys, so that snapshots have several parts.
const PADDING_BYTES: usize = 24 << 10;
const PADDING_KEYS: u8 = 5;

pub(super) struct Counter {
    cluster: Rc<Cluster>,
    log: Log,
    open: RefCell<BTreeMap<u32, (NodeRun, KeyedState)>>,
    confirmed: RefCell<Vec<u64>>,
    stale_reads: RefCell<Vec<String>>,
    running: Cell<u32>,
}

impl Counter {
    pub(super) fn start(cluster: &Rc<Cluster>, log: Log) -> Rc<Counter> {
        let (open, confirmed, stale_reads) = Default::default();
        let counter = Rc::new(Counter {
            cluster: cluster.clone(),
            log,
            open,
            confirmed,
            stale_reads,
            running: Cell::new(CLIENTS),
        });
        (0..CLIENTS).for_each(|_| cluster.outside.spawn(Box::pin(counter.clone().run())));
        counter
    }

    /// Whether each client has had a write confirmed after the faults.
    pub(super) fn is_done(&self) -> bool {
        self.running.get() == 0
    }

    pub(super) fn violations(&self) -> Vec<String> {
        self.open.borrow_mut().clear();
        let mut confirmed = self.confirmed.take();
        confirmed.sort_unstable();
        let twice = confirmed.windows(2).filter(|pair| pair[0] == pair[1]);
        let unserved = || {
            format!("Served: the counter is not served: {}", self.cluster.last_refusal(self.log))
        };
        twice
            .map(|pair| format!("Counter: {} was confirmed twice", pair[0]))
            .chain(self.stale_reads.take())
            .chain((!self.is_done()).then(unserved))
            .collect()
    }

    async fn run(self: Rc<Self>) {
        loop {
            pause(&self.cluster, 20..200).await;
            let is_last = self.cluster.is_healed.get();
            match call(&self.cluster, self.raise()).await {
                Some(Ok(value)) => self.confirmed.borrow_mut().push(value),
                failed => {
                    self.cluster.refused(self.log, format!("{failed:?}"));
                    continue;
                }
            }
            if is_last {
                return self.running.set(self.running.get() - 1);
            }
        }
    }

    async fn raise(&self) -> Result<u64, StateError> {
        let replica = self.cluster.choose_replica(self.log).ok_or(StateError::NotOwner)?;
        let known = self.open.borrow().get(&replica.run.node).cloned();
        let state = match known.filter(|(run, state)| *run == replica.run && !state.is_closed()) {
            Some((_, state)) => state,
            None => KeyedState::open(replica.partition).await?,
        };
        self.open.borrow_mut().insert(replica.run.node, (replica.run, state.clone()));
        let known = self.confirmed.borrow().iter().copied().max().unwrap_or(0);
        let old = state.get("count").await?;
        let value = old.as_deref().map_or(0, number_of) + 1;
        if value <= known {
            self.stale_reads.borrow_mut().push(format!("Counter: a read has missed {known}"));
        }
        let padding = [self.cluster.random().u8(..PADDING_KEYS)];
        let batch =
            StateBatch::new().expect("count", old.as_deref()).put("count", value.to_le_bytes());
        state.write(batch.put(padding, vec![0; PADDING_BYTES])).await.map(|()| value)
    }
}
