//! Reads the indexes of the packs that a scan needs next. Each read has a task of its own, because
//! a future that is not polled would keep its pack from being deleted.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::WallTime;
use palisade_engine_format::pack::Run;
use tokio::sync::oneshot;

use crate::pack::Pack;
use crate::pack::search::PackedRead;
use crate::store::Store;

/// An index waits behind the scan's other reads, for about as long as one pack lasts.
const AHEAD_MAX: usize = 3;

pub(super) enum Index {
    Loaded {
        pack: Weak<Pack>,
        sequence: u64,
        data_bytes: u64,
        runs: Vec<Run>,
    },
    /// It has more than `blocks_max` blocks.
    TooLarge,
    Unavailable,
}

#[derive(Default)]
pub(super) struct Indexes {
    loading: VecDeque<oneshot::Receiver<Index>>,
    /// The sequence of the last pack that was requested in order.
    last_sequence: u64,
}

impl Indexes {
    pub(super) fn is_empty(&self) -> bool {
        self.loading.is_empty()
    }

    pub(super) fn clear(&mut self) {
        *self = Indexes::default();
    }

    /// Starts again with the pack in which `search` begins.
    pub(super) fn seek(
        &mut self,
        store: &Rc<Store>,
        search: Option<PackedRead>,
        blocks_max: usize,
    ) {
        self.clear();
        let owner = store.clone();
        let pack = async move { Some(search?.locate(&owner.shared, WallTime::UNKNOWN).await?.0) };
        self.load(store, Box::pin(pack), blocks_max);
    }

    /// Reads ahead from the pack after `sequence`.
    pub(super) fn continue_after(&mut self, store: &Rc<Store>, sequence: u64, blocks_max: usize) {
        let state = store.shared.table.state();
        let later = &state.packs()[state.packs().index_after(sequence.max(self.last_sequence))..];
        for pack in later.iter().take(AHEAD_MAX - self.loading.len()) {
            self.last_sequence = pack.entry.sequence;
            self.load(store, Box::pin(std::future::ready(Some(pack.clone()))), blocks_max);
        }
    }

    fn load(
        &mut self,
        store: &Rc<Store>,
        pack: LocalBoxFuture<'static, Option<Rc<Pack>>>,
        blocks_max: usize,
    ) {
        let (owner, (sender, index)) = (store.clone(), oneshot::channel());
        self.loading.push_back(index);
        let load = async move {
            let pack = pack.await?;
            if pack.entry.index_blocks() > blocks_max as u64 {
                return Some(Index::TooLarge);
            }
            let mut runs = Vec::with_capacity(usize::try_from(pack.entry.runs).ok()?);
            owner.shared.reader.for_each_run(&pack, |run| runs.push(run)).await.ok()?;
            let (sequence, data_bytes) = (pack.entry.sequence, pack.entry.data_bytes());
            Some(Index::Loaded { pack: Rc::downgrade(&pack), sequence, data_bytes, runs })
        };
        let send = |index: Option<Index>| drop(sender.send(index.unwrap_or(Index::Unavailable)));
        store.runtime.spawn(Box::pin(load.map(send)));
    }

    pub(super) fn poll_next(&mut self, task: &mut Context<'_>) -> Poll<Index> {
        let index =
            ready!(self.loading.front_mut().expect("an index is requested").poll_unpin(task));
        self.loading.pop_front();
        Poll::Ready(index.unwrap_or(Index::Unavailable))
    }
}
