//! Clients that raise a counter in keyed state by compare-and-set. No value may be confirmed twice,
//! which would show a lost write or two owners, and no read may miss a confirmed value.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::keyed::{KeyedState, StateBatch, StateError};
use palisade_testkit::{Check, Cluster, Member};
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::recorder::TIMEOUT;
use super::streams::COUNTER;
use crate::node;

/// Each write also stores this much under one of a few keys, so that snapshots have several parts.
const PADDING_BYTES: usize = 24 << 10;
const PADDING_KEYS: u8 = 5;

pub(super) struct Counter<'a> {
    cluster: &'a Cluster,
    /// The state that is open on each node, and the node's incarnation.
    open: RefCell<BTreeMap<Member, (u32, KeyedState)>>,
    confirmed: RefCell<BTreeSet<u64>>,
}

impl Counter<'_> {
    pub(super) fn new(cluster: &Cluster) -> Counter<'_> {
        Counter { cluster, open: RefCell::default(), confirmed: RefCell::default() }
    }

    pub(super) fn highest(&self) -> u64 {
        self.confirmed.borrow().last().copied().unwrap_or(0)
    }

    /// Runs two clients until it is dropped.
    pub(super) async fn run(&self, pace: &Pace) {
        let pace = pace.at_least(4 * pace.interval());
        let client = async || loop {
            pace.wait().await;
            // After an error the outcome is unknown, so the value may be skipped.
            if let Ok(Ok(value)) = timeout(TIMEOUT, self.raise()).await
                && !self.confirmed.borrow_mut().insert(value)
            {
                self.cluster.fail(Check::Safety, format!("{COUNTER} confirmed {value} twice"));
            }
        };
        tokio::join!(client(), client());
    }

    async fn raise(&self) -> Result<u64, StateError> {
        let state = self.open_at_an_owner().await?;
        let known = self.highest();
        let old = state.get("count").await?;
        let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("it is a count"));
        let value = old.as_deref().map_or(0, number) + 1;
        if value <= known {
            self.cluster.fail(Check::Safety, format!("a read of {COUNTER} has missed {known}"));
        }
        let batch =
            StateBatch::new().expect("count", old.as_deref()).put("count", value.to_le_bytes());
        let padded = batch.put([fastrand::u8(..PADDING_KEYS)], vec![0; PADDING_BYTES]);
        state.write(padded).await.map(|()| value)
    }

    async fn open_at_an_owner(&self) -> Result<KeyedState, StateError> {
        let owners = node::all(self.cluster).into_iter().filter_map(|node| {
            let partition = node::replica(node, COUNTER).filter(|own| own.epoch().is_some())?;
            Some((node, node::engine(node)?.0, partition))
        });
        let (node, incarnation, partition) =
            fastrand::choice(Vec::from_iter(owners)).ok_or(StateError::NotOwner)?;
        let known = self.open.borrow().get(&node).cloned();
        let state = match known {
            Some((opened_in, state)) if opened_in == incarnation && !state.is_closed() => state,
            _ => KeyedState::open(partition).await?,
        };
        self.open.borrow_mut().insert(node, (incarnation, state.clone()));
        Ok(state)
    }
}
