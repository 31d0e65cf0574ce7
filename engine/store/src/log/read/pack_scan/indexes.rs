//! Reads the indexes of the packs that a scan needs next. Each read has a task of its own, because
//! a future that is not polled would keep its pack from being deleted.

use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, MaybeDone, maybe_done};
use palisade_engine_format::WallTime;
use palisade_engine_format::pack::{PackEntry, Run};
use tokio::sync::oneshot;

use super::cursors::Cursors;
use crate::parts::pack::Pack;
use crate::parts::pack::run_reader::JOINED_BYTES_TARGET;
use crate::parts::pack::search::PackedRead;
use crate::store::Store;

/// An index waits behind the scan's other reads, for about as long as one pack lasts.
const AHEAD_MAX: usize = 3;

/// The most packs by which a seek rewinds. Their indexes stay in memory until they are planned.
const REWOUND_MAX: usize = 16;

pub(super) enum Index {
    Loaded {
        pack: Weak<Pack>,
        sequence: u64,
        data_bytes: u64,
        /// See [`weight_of`].
        weight: u64,
        runs: Vec<Run>,
    },
    /// It has this many blocks for each unit of its weight, which is more than `blocks_max`.
    TooLarge(u64),
    Unavailable,
}

type Loading = MaybeDone<oneshot::Receiver<Index>>;

#[derive(Default)]
pub(super) struct Indexes {
    loading: VecDeque<Loading>,
    /// The sequence of the last pack that was requested in order.
    last_sequence: u64,
    /// While a seek rewinds: the packs before the first in `loading`, nearest first.
    earlier: Option<VecDeque<Loading>>,
    rewound: usize,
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
        let pack = async move { Some(search?.locate(&owner.packs, WallTime::UNKNOWN).await?.0) };
        self.loading.push_back(load(store, Box::pin(pack), blocks_max));
        self.earlier = Some(VecDeque::new());
    }

    /// Reads ahead from the pack after `sequence`.
    pub(super) fn continue_after(&mut self, store: &Rc<Store>, sequence: u64, blocks_max: usize) {
        let state = store.packs.table.state();
        let later = &state.packs()[state.packs().index_after(sequence.max(self.last_sequence))..];
        for pack in later.iter().take(AHEAD_MAX.saturating_sub(self.loading.len())) {
            self.last_sequence = pack.entry.sequence;
            self.loading.push_back(load_known(store, pack, blocks_max));
        }
    }

    /// Goes back from the pack that a seek has found, as long as the packs before it have wanted
    /// runs. A pack with fewer runs than there are cursors may not show that some are behind, and a
    /// later seek would wait behind the scan's own reads.
    ///
    /// Until the scan `has_all` cursors, this only loads the indexes around that pack.
    pub(super) fn poll_rewind(
        &mut self,
        store: &Rc<Store>,
        task: &mut Context<'_>,
        cursors: &Cursors,
        has_all: bool,
    ) -> Poll<()> {
        let count = cursors.open_count();
        while self.earlier.is_some()
            && self.rewound < REWOUND_MAX
            && let Some((sequence, runs)) = ready!(poll_runs(&mut self.loading[0], task))
            && (runs.len() < count || !has_all)
        {
            self.continue_after(store, sequence, count);
            let state = store.packs.table.state();
            let earlier = self.earlier.get_or_insert_default();
            let before = &state.packs()[..state.packs().index_after(sequence.saturating_sub(1))];
            let depth = if self.rewound == 0 { 1 } else { AHEAD_MAX };
            let unrequested = before.iter().rev().take(depth).skip(earlier.len());
            earlier.extend(unrequested.map(|pack| load_known(store, pack, count)));
            if !has_all {
                return Poll::Pending;
            }
            let Some(previous) = earlier.front_mut() else { break };
            if !ready!(poll_runs(previous, task)).is_some_and(|(_, runs)| cursors.wants_any(runs)) {
                break;
            }
            self.loading.push_front(earlier.pop_front().expect("it has just arrived"));
            self.rewound += 1;
        }
        self.earlier = None;
        Poll::Ready(())
    }

    pub(super) fn poll_next(&mut self, task: &mut Context<'_>) -> Poll<Index> {
        ready!(self.loading[0].poll_unpin(task));
        let index =
            self.loading.pop_front().and_then(|mut it| Pin::new(&mut it).take_output()?.ok());
        Poll::Ready(index.unwrap_or(Index::Unavailable))
    }
}

/// Waits for a pack's sequence and runs, and leaves them in place.
fn poll_runs<'a>(index: &'a mut Loading, task: &mut Context<'_>) -> Poll<Option<(u64, &'a [Run])>> {
    ready!(index.poll_unpin(task));
    Poll::Ready(match index {
        MaybeDone::Done(Ok(Index::Loaded { sequence, runs, .. })) => Some((*sequence, runs)),
        _ => None,
    })
}

/// The number of ordinary flushes that a pack stands for. A bulk file can hold many, and its runs
/// do not get longer with its size, as those of a merged pack do.
fn weight_of(pack: &PackEntry, journal_bytes: u64) -> u64 {
    let flush_bytes = (journal_bytes / 4).max(1);
    if pack.has_frames { (pack.data_bytes() / flush_bytes).max(1) } else { 1 }
}

fn load_known(store: &Rc<Store>, pack: &Rc<Pack>, blocks_max: usize) -> Loading {
    load(store, Box::pin(std::future::ready(Some(pack.clone()))), blocks_max)
}

fn load(
    store: &Rc<Store>,
    pack: LocalBoxFuture<'static, Option<Rc<Pack>>>,
    blocks_max: usize,
) -> Loading {
    let owner = store.clone();
    let (sender, index) = oneshot::channel();
    let load = async move {
        let pack = pack.await?;
        let weight = weight_of(&pack.entry, owner.env.limits.journal_bytes);
        let blocks = pack.entry.index_blocks().div_ceil(weight);
        if blocks > blocks_max as u64 {
            return Some(Index::TooLarge(blocks));
        }
        let mut runs = Vec::with_capacity(usize::try_from(pack.entry.runs).ok()?);
        let join = |run: Run| run.push_joined(&mut runs, JOINED_BYTES_TARGET);
        owner.packs.reader.for_each_run(&pack, join).await.ok()?;
        let sequence = pack.entry.sequence;
        let data_bytes = pack.entry.data_bytes();
        Some(Index::Loaded { pack: Rc::downgrade(&pack), sequence, data_bytes, weight, runs })
    };
    let send = |index: Option<Index>| drop(sender.send(index.unwrap_or(Index::Unavailable)));
    store.env.runtime.spawn(Box::pin(load.map(send)));
    maybe_done(index)
}
