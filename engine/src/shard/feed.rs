//! One shard's part of a [`Subscription`](crate::Subscription). Each of its partitions is in one
//! place: watching its log's tail, in the ready list, in the scan of the packs, or reading alone.
//!
//! A feed holds its logs weakly, because its consumer may stop for any length of time.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use palisade_engine_format::id::Offset;
use palisade_engine_io::prefetch::prefetch;
use palisade_engine_store::{Access, PackScan, PayloadCheck, ReadError, ScanEvent, StoredLog};
use tokio::sync::oneshot;

use super::feed_link::{Answer, Batches, Command, CursorId, FeedLink, Response, Start};
use super::shard::Shard;
use crate::partition::{
    Available, Isolation, PartitionLog, Read, ReadMode, ReadyList, TailWatch, UncheckedAnswer,
};

/// What the tail caches, the scan and the other reads may each add to one response.
const RESPONSE_BYTES: usize = 512 << 10;

/// The responses that may wait for the consumer.
const CREDITS: u32 = 4;

/// The most partitions that read alone at a time.
const READS_MAX: usize = 4;

/// The ready partitions that are handled before the shard's other tasks run.
const READY_AT_ONCE: usize = 512;

/// How many partitions ahead their logs are loaded into the CPU cache. With thousands of
/// partitions, the misses would take longer than the disk.
const AHEAD: usize = 4;

type ReadResult = Result<UncheckedAnswer, ReadError>;

struct Cursor {
    log: Weak<PartitionLog>,
    /// Only for prefetching.
    stored: *const StoredLog,
    id: CursorId,
    from: Offset,
    bytes_max: usize,
    isolation: Isolation,
    payloads: PayloadCheck,
    was_owner: bool,
    watch: Rc<TailWatch>,
    /// Its last answer came from the scan.
    was_scanned: bool,
}

pub(super) struct Feed {
    shard: Weak<Shard>,
    link: FeedLink,
    cursors: Vec<Option<Cursor>>,
    ready: Rc<ReadyList>,
    scan: PackScan,
    /// Empty between steps.
    events: Vec<(usize, ScanEvent)>,
    /// The consumer is still adding partitions.
    awaits_changes: bool,
    /// The partitions that wait to read alone, each with the size of that read.
    queued: VecDeque<(CursorId, usize)>,
    reads: VecDeque<(CursorId, oneshot::Receiver<ReadResult>)>,
    answers: Vec<Answer>,
    credits: u32,
    probe: Option<u64>,
}

impl Feed {
    /// Serves `link` until its subscription is dropped.
    pub(super) fn start(shard: &Rc<Shard>, link: FeedLink) {
        let (cursors, ready, queued, reads, answers) = Default::default();
        let scan = PackScan::new(shard.context.store.clone());
        let runtime = shard.context.runtime.clone();
        let mut feed = Feed {
            shard: Rc::downgrade(shard),
            link,
            cursors,
            ready,
            scan,
            queued,
            reads,
            answers,
            events: Vec::new(),
            awaits_changes: false,
            credits: CREDITS,
            probe: None,
        };
        shard.context.runtime.spawn(Box::pin(async move {
            while poll_fn(|task| feed.poll_step(task)).await {
                runtime.busy_turn().await;
            }
        }));
    }

    /// Sends at most one response. Resolves to `true` if there is more to do at once.
    fn poll_step(&mut self, task: &mut Context<'_>) -> Poll<bool> {
        // Each part of the changes is served while its logs are still in the CPU cache.
        let mut has_more = false;
        while !has_more && let Poll::Ready(command) = self.link.poll_command(task) {
            let Some((command, shard)) = command.zip(self.shard.upgrade()) else {
                return Poll::Ready(false);
            };
            match command {
                Command::Change { changes, is_last } => {
                    // A short loop overlaps the cache misses.
                    let logs: Vec<_> =
                        changes.iter().map(|(_, start)| shard.log(start.as_ref()?.slot)).collect();
                    for ((id, start), log) in changes.into_iter().zip(logs) {
                        self.change(id, start, log);
                    }
                    self.awaits_changes = !is_last;
                    has_more = !is_last && self.credits > 0;
                }
                Command::Credit => self.credits += 1,
                Command::Probe(number) => self.probe = Some(number),
            }
        }
        if self.credits == 0 {
            return Poll::Pending;
        }
        self.ready.register(task.waker());
        has_more |= self.poll_reads(task);
        self.serve_ready();
        // The scan chooses its packs best when it knows all partitions.
        if !self.awaits_changes && (self.ready.is_empty() || !self.answers.is_empty()) {
            has_more |= self.poll_scan(task);
        } else {
            self.scan.prepare(task);
        }
        has_more |= self.start_reads() || !self.ready.is_empty();
        if !self.answers.is_empty() {
            self.credits -= 1;
            let next = Vec::with_capacity(self.answers.len());
            self.link.send(Response::Answers(std::mem::replace(&mut self.answers, next)));
        }
        if has_more {
            return Poll::Ready(true);
        }
        if let Some(number) = self.probe.take_if(|_| self.scan.is_empty() && self.reads.is_empty())
        {
            self.link.send(Response::Idle(number));
        }
        Poll::Pending
    }

    fn change(&mut self, id: CursorId, start: Option<Start>, log: Option<Rc<PartitionLog>>) {
        if self.cursors.len() <= id.key {
            self.cursors.resize_with(id.key + 1, || None);
        }
        self.scan.remove(id.key);
        self.cursors[id.key] =
            start.map(|Start { from, bytes_max, isolation, payloads, .. }| {
                let watch = self.ready.watch(id.key);
                watch.mark_ready();
                Cursor {
                    log: log.as_ref().map(Rc::downgrade).unwrap_or_default(),
                    stored: log.as_ref().map_or(std::ptr::null(), |log| Rc::as_ptr(&log.stored)),
                    id,
                    from,
                    bytes_max,
                    isolation,
                    payloads,
                    was_owner: log.is_some_and(|log| log.is_cluster_owner()),
                    watch,
                    was_scanned: false,
                }
            });
    }

    fn serve_ready(&mut self) {
        let mut bytes = 0;
        let mut count = 0;
        while bytes < RESPONSE_BYTES
            && count < READY_AT_ONCE
            && let Some(key) = self.ready.pop()
        {
            count += 1;
            self.prefetch(self.ready.peek(AHEAD), true);
            let cursor = self.cursors[key].as_ref().expect("a watch has its cursor");
            let Cursor { id, from, bytes_max, isolation, was_owner, payloads, .. } = *cursor;
            let read = Read { bytes_max, ..Read::from(from) };
            let Some(log) = cursor.log.upgrade() else {
                self.answer(id, Err(ReadError::Closed));
                continue;
            };
            match log.read_or_watch(read, isolation, was_owner, &cursor.watch) {
                Ok(Available::Later) => {}
                Ok(Available::OnDisk) => {
                    // The scan knows nothing of transactions.
                    if payloads == PayloadCheck::Now
                        || log.has_transactions()
                        || !self.scan.insert(key, &log.stored, read.from)
                    {
                        self.queued.push_back((id, usize::MAX));
                    }
                }
                Ok(Available::Cached(answer)) => bytes += self.answer(id, Ok(answer)),
                Err(error) => _ = self.answer(id, Err(error)),
            }
        }
    }

    /// Adds the result of a read to the response, and returns its size. An error ends the cursor.
    fn answer(&mut self, id: CursorId, result: ReadResult) -> usize {
        let Some(cursor) = current(&mut self.cursors, id) else { return 0 };
        let mut bytes = 0;
        match &result {
            Ok(UncheckedAnswer { read, .. }) => {
                (cursor.from, cursor.payloads) = (read.next_offset, PayloadCheck::Later);
                cursor.was_scanned = false;
                cursor.watch.mark_ready();
                bytes = read.runs.bytes();
            }
            Err(_) => self.cursors[id.key] = None,
        }
        self.answers.push((id, result.map(Batches::Read)));
        bytes
    }

    fn prefetch(&self, key: Option<usize>, finds: bool) {
        if let Some(cursor) = key.and_then(|key| self.cursors[key].as_ref()) {
            PartitionLog::prefetch_for_read(cursor.log.as_ptr());
            // After a scan, a partition is usually at its end.
            let access = if finds && !cursor.was_scanned { Access::Find } else { Access::Check };
            StoredLog::prefetch(cursor.stored, access);
        }
    }

    fn poll_scan(&mut self, task: &mut Context<'_>) -> bool {
        let mut events = std::mem::take(&mut self.events);
        let has_more = self.scan.poll(task, RESPONSE_BYTES, &mut events);
        events
            .iter()
            .for_each(|(key, _)| prefetch(&raw const self.cursors[*key], size_of::<Cursor>()));
        let mut left = Vec::new();
        let mut rest = events.drain(..);
        while let Some((key, event)) = rest.next() {
            self.prefetch(rest.as_slice().get(AHEAD).map(|(key, _)| *key), false);
            let Some(cursor) = &mut self.cursors[key] else { continue };
            match event {
                // The partition has left the scan, with an earlier event of this step.
                _ if left.contains(&key) => {}
                ScanEvent::Ended => cursor.watch.mark_ready(),
                ScanEvent::ReadAlone(bytes) => self.queued.push_back((cursor.id, bytes)),
                ScanEvent::Run(run) => {
                    let id = cursor.id;
                    let log = cursor.log.upgrade().ok_or(ReadError::Closed);
                    if log.as_ref().is_ok_and(|log| log.has_transactions()) {
                        self.scan.remove(key);
                        cursor.watch.mark_ready();
                        left.push(key);
                        continue;
                    }
                    let admitted = log.and_then(|log| log.admit_scanned(cursor.from));
                    (cursor.from, cursor.was_scanned) = (run.offsets().end, true);
                    if admitted.is_err() {
                        self.cursors[key] = None;
                        self.scan.remove(key);
                    }
                    self.answers.push((id, admitted.map(|marks| Batches::Scanned(run, marks))));
                }
            }
        }
        drop(rest);
        self.events = events;
        has_more
    }

    /// Returns whether it has started any.
    fn start_reads(&mut self) -> bool {
        let count = self.reads.len();
        while self.reads.len() < READS_MAX
            && let Some((id, bytes)) = self.queued.pop_front()
        {
            let Some(cursor) = current(&mut self.cursors, id) else { continue };
            let (reply, result) = oneshot::channel();
            let Cursor { payloads, isolation, .. } = *cursor;
            let mode = ReadMode { payloads, waits_for_room: true, fence: None, isolation };
            let read = Read { bytes_max: cursor.bytes_max.min(bytes), ..Read::from(cursor.from) };
            if let Some(log) = cursor.log.upgrade() {
                log.read(read, mode, reply);
            }
            self.reads.push_back((id, result));
        }
        self.reads.len() > count
    }

    /// Returns whether the response became full before all reads were polled.
    fn poll_reads(&mut self, task: &mut Context<'_>) -> bool {
        let mut bytes = 0;
        for _ in 0..self.reads.len() {
            if bytes >= RESPONSE_BYTES {
                return true;
            }
            let (id, mut read) = self.reads.pop_front().expect("it was counted");
            match read.poll_unpin(task) {
                Poll::Ready(result) => {
                    bytes += self.answer(id, result.unwrap_or(Err(ReadError::Closed)))
                }
                Poll::Pending => self.reads.push_back((id, read)),
            }
        }
        false
    }
}

fn current(cursors: &mut [Option<Cursor>], id: CursorId) -> Option<&mut Cursor> {
    cursors[id.key].as_mut().filter(|cursor| cursor.id == id)
}
