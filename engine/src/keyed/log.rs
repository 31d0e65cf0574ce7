//! Writes keyed state to a partition, and holds each reply until what it reports is committed.
//!
//! A full disk is no error of a write. The log keeps the refused changes and fails every reply,
//! until the caller has retried or discarded those changes. After any other failure, the caller's
//! state in memory may be ahead of the log, and must be discarded.

use std::collections::VecDeque;
use std::mem::take;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::BATCH_BYTES_MAX;
use palisade_engine_format::id::Offset;
use palisade_engine_format::usage::Usage;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_protocol::AppendOptions;
use palisade_engine_store::ChangeError;

use super::entry;
use super::entry::{Kind, NOTE_MAGIC, Purpose};
use super::error::StateError;
use super::ownership::Ownership;
use super::replay::{Replayed, replay};
use super::task::Reply;
use crate::handles::{Appender, Partition};
use crate::partition::{Freshness, as_append_error};

/// An entry is written once its body has this size.
pub(crate) const BODY_BYTES_FULL: usize = 64 << 10;
/// The most entries that wait for their commit. Later changes share an entry.
const IN_FLIGHT_MAX: usize = 8;
/// More than the headers that the engine puts around an entry.
const OVERHEAD_BYTES: usize = 1 << 10;

type Callback = Box<dyn FnOnce(Result<(), StateError>)>;
/// Resolves to the offset and the size of an entry.
type Commit = LocalBoxFuture<'static, Result<(Offset, usize), StateError>>;

pub(crate) struct StateLog {
    partition: Partition,
    runtime: Rc<dyn Runtime>,
    purpose: Purpose,
    ownership: Rc<Ownership>,
    appender: Appender,
    /// The changes and the replies since the last write, and the freshness that those replies need.
    unwritten: Changes,
    replies: Vec<Callback>,
    freshness: Freshness,
    in_flight: VecDeque<(Step, Vec<Callback>)>,
    /// The disk's refusal, and all uncommitted changes in their order.
    refused: Option<(StateError, Vec<Changes>)>,
    uncommitted_changes: usize,
    /// The offset of the last snapshot, and the size of the log after it.
    snapshot_start: Offset,
    replay_bytes: usize,
    /// The end of a standalone log that is not reserved for its state yet.
    unreserved_end: Option<Offset>,
}

/// The body of an entry.
#[derive(Default)]
struct Changes {
    body: Vec<u8>,
    count: usize,
    /// One of the changes helps to end a transaction.
    may_use_reserve: bool,
}

/// What some replies wait for.
enum Step {
    Write(Changes, Commit),
    /// A check of the ownership, which starts when it is the oldest step.
    Check(Freshness, LocalBoxFuture<'static, Result<(), StateError>>),
}

impl StateLog {
    /// Loads the partition's state. If there is none, the first write must be a snapshot.
    pub(crate) async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        purpose: Purpose,
    ) -> Result<(StateLog, Option<Replayed>), StateError> {
        let ownership = Rc::new(Ownership::of(partition.clone())?);
        let is_reserved = match partition.usage() {
            Usage::State(other) if other != purpose => {
                return Err(StateError::Foreign { offset: partition.watermarks().log_start });
            }
            usage => usage.is_state(),
        };
        // The engine's default limits are not meant for state, and go when the log is reserved.
        let retention = partition.settings().await?.retention;
        let is_default = ownership.is_standalone()
            && retention == partition.engine().config().settings.retention;
        if retention.is_limited() && !is_default {
            return Err(StateError::HasRetention);
        }
        if partition.has_transactions() {
            return Err(StateError::HasTransactions);
        }
        // This also commits the entries of an earlier writer that never learned their outcome.
        let end = partition.sync().await?;
        let replayed = replay(&partition, purpose, end).await?;
        let log_start = partition.watermarks().log_start;
        let is_emptied =
            replayed.is_none() && log_start > Offset::ZERO && purpose != Purpose::Queue;
        if is_emptied && ownership.is_standalone() {
            return Err(StateError::SnapshotMissing { log_start });
        }
        let mut log = StateLog {
            unreserved_end: (ownership.is_standalone() && !is_reserved).then_some(end),
            appender: partition.appender(),
            partition,
            runtime,
            purpose,
            ownership,
            unwritten: Changes::default(),
            replies: Vec::new(),
            freshness: Freshness::Known,
            in_flight: VecDeque::new(),
            refused: None,
            uncommitted_changes: 0,
            snapshot_start: replayed.as_ref().map_or(Offset::ZERO, |it| it.snapshot_start),
            replay_bytes: replayed.as_ref().map_or(0, |it| it.replay_bytes),
        };
        if replayed.is_some() {
            log.reserve().await?;
        }
        Ok((log, replayed))
    }

    /// Makes the partition refuse the calls that would damage its state, from now on.
    async fn reserve(&mut self) -> Result<(), StateError> {
        let Some(end) = self.unreserved_end else { return Ok(()) };
        match self.partition.reserve_for(self.purpose, end).await {
            Ok(()) => self.unreserved_end = None,
            Err(ChangeError::NotEmpty { .. }) => return Err(StateError::Foreign { offset: end }),
            Err(error) => return Err(as_append_error(error).into()),
        }
        Ok(())
    }

    pub(crate) fn ownership(&self) -> &Rc<Ownership> {
        &self.ownership
    }

    /// Adds a change to the next entry. A value of `None` deletes the key.
    pub(crate) fn change(&mut self, key: &[u8], value: Option<&[u8]>) {
        entry::push_pair(&mut self.unwritten.body, key, value);
        self.unwritten.count += 1;
        self.uncommitted_changes += 1;
    }

    /// Lets the next entry use the disk's reserve, if it has a change.
    pub(super) fn use_reserve(&mut self) {
        self.unwritten.may_use_reserve = self.unwritten.count > 0;
    }

    /// Calls `then` once every change so far is committed and this node is confirmed as the owner,
    /// or once either has failed without closing the state.
    pub(crate) fn on_commit(&mut self, then: impl FnOnce(Result<(), StateError>) + 'static) {
        self.freshness = Freshness::Latest;
        self.replies.push(Box::new(then));
    }

    /// Sends `answer` [on the commit](Self::on_commit).
    pub(crate) fn reply<T: 'static>(&mut self, to: Reply<T>, answer: T) {
        // The caller may have stopped waiting.
        self.on_commit(move |outcome| drop(to.send(outcome.map(|()| answer))));
    }

    /// Like [`reply`](Self::reply), but it is enough that this node knows of no other owner.
    pub(super) fn reply_unconfirmed<T: 'static>(&mut self, to: Reply<T>, answer: T) {
        self.replies.push(Box::new(move |outcome| match outcome {
            Err(error) if !error.is_unconfirmed() => drop(to.send(Err(error))),
            _ => drop(to.send(Ok(answer))),
        }));
    }

    /// Returns whether a reply waits for the next write.
    pub(super) fn has_replies(&self) -> bool {
        !self.replies.is_empty()
    }

    /// The size of the changes that have not been written.
    pub(super) fn unwritten_bytes(&self) -> usize {
        self.unwritten.body.len()
    }

    /// The number of the latest changes that are not committed.
    pub(super) fn uncommitted_changes(&self) -> usize {
        self.uncommitted_changes
    }

    /// The size of the log after the last snapshot, which pays for the next one.
    pub(crate) fn replay_bytes(&self) -> usize {
        self.replay_bytes
    }

    /// Counts records that others have appended to the partition.
    pub(crate) fn count_records(&mut self, bytes: usize) {
        self.replay_bytes += bytes;
    }

    /// The size of the largest body that the partition accepts.
    pub(crate) fn body_bytes_max(&self) -> usize {
        BATCH_BYTES_MAX.min(self.partition.arena_bytes() / 4) - OVERHEAD_BYTES
    }

    /// Appends the changes as one atomic entry, without waiting for its commit.
    pub(crate) async fn write(&mut self) -> Result<(), StateError> {
        while let Some(committed) = self.committed().now_or_never() {
            committed?;
        }
        let changes = take(&mut self.unwritten);
        let mut replies = take(&mut self.replies);
        let freshness = take(&mut self.freshness);
        if changes.count == 0 && replies.is_empty() {
            return Ok(());
        }
        if changes.count == 0
            && let Some(shared) = self.step_to_share(freshness)
        {
            shared.append(&mut replies);
            return Ok(());
        }
        if self.in_flight.len() == IN_FLIGHT_MAX {
            self.committed().await?;
        }
        if let Some((refusal, refused)) = &mut self.refused {
            refused.push(changes);
            replies.into_iter().for_each(|reply| reply(Err(refusal.clone())));
            return Ok(());
        }
        let step = if changes.count > 0 {
            let appended = self.append(Kind::Changes, &changes.body, changes.may_use_reserve).await;
            Step::Write(changes, appended.unwrap_or_else(|error| Box::pin(async { Err(error) })))
        } else {
            let ownership = self.ownership.clone();
            Step::Check(freshness, Box::pin(async move { ownership.check_read(freshness).await }))
        };
        self.in_flight.push_back((step, replies));
        Ok(())
    }

    /// Returns the replies of the last step, if that step also covers a read that was made just
    /// now. A step that has already started proves nothing about the owner at this time.
    fn step_to_share(&mut self, freshness: Freshness) -> Option<&mut Vec<Callback>> {
        let is_started = self.in_flight.len() == 1;
        let (step, replies) = self.in_flight.back_mut()?;
        let is_covered = self.ownership.is_standalone()
            || freshness == Freshness::Known
            || (matches!(step, Step::Check(Freshness::Latest, _)) && !is_started);
        is_covered.then_some(replies)
    }

    /// Waits for the oldest step in flight, and sends its replies. Never resolves if there is none.
    /// This is cancel safe.
    pub(crate) async fn committed(&mut self) -> Result<(), StateError> {
        let outcome = match self.in_flight.front_mut() {
            None => std::future::pending().await,
            Some((Step::Check(_, check), _)) => check.await,
            Some((Step::Write(changes, commit), _)) => commit.await.map(|(_, bytes)| {
                self.uncommitted_changes -= changes.count;
                self.replay_bytes += bytes;
            }),
        };
        match outcome {
            Err(refusal) if refusal.is_disk_full() => self.refuse_in_flight(refusal),
            Err(error) if !error.is_unconfirmed() => return Err(error),
            outcome => {
                let (_, replies) = self.in_flight.pop_front().expect("it was just awaited");
                replies.into_iter().for_each(|reply| reply(outcome.clone()));
            }
        }
        Ok(())
    }

    /// The oldest entry was refused, so its appender appends no later one.
    fn refuse_in_flight(&mut self, refusal: StateError) {
        let mut refused = Vec::new();
        for (step, replies) in self.in_flight.drain(..) {
            if let Step::Write(changes, _) = step {
                refused.push(changes);
            }
            replies.into_iter().for_each(|reply| reply(Err(refusal.clone())));
        }
        self.refused = Some((refusal, refused));
        self.appender = self.partition.appender();
    }

    /// Returns why the disk has refused the uncommitted changes, if it has.
    pub(crate) fn refusal(&self) -> Option<&StateError> {
        self.refused.as_ref().map(|(refusal, _)| refusal)
    }

    /// Forgets the refused changes and the unwritten ones, which the caller has undone.
    pub(super) fn discard_refused(&mut self) {
        assert!(!self.has_replies());
        self.unwritten = Changes::default();
        (self.refused, self.uncommitted_changes) = (None, 0);
    }

    /// Writes any refused changes again, and waits until they are committed or refused.
    pub(crate) async fn retry_refused(&mut self) -> Result<(), StateError> {
        let Some((_, refused)) = self.refused.take() else { return Ok(()) };
        for changes in refused.into_iter().chain([take(&mut self.unwritten)]) {
            self.unwritten = changes;
            self.write().await?;
        }
        self.flush().await
    }

    /// Writes the changes, and waits until all are committed or refused.
    pub(crate) async fn flush(&mut self) -> Result<(), StateError> {
        self.write().await?;
        while !self.in_flight.is_empty() {
            self.committed().await?;
        }
        Ok(())
    }

    /// Commits a snapshot of the whole state. If the disk refuses it, the log remains usable.
    pub(crate) async fn snapshot<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        pairs: impl Iterator<Item = (K, V)>,
    ) -> Result<(), StateError> {
        self.reserve().await?;
        let mut pairs = pairs.peekable();
        let mut is_first = true;
        let parts = std::iter::from_fn(|| {
            let mut body = Vec::new();
            let is_first = take(&mut is_first);
            while body.len() < BODY_BYTES_FULL
                && let Some((key, value)) = pairs.next()
            {
                entry::push_pair(&mut body, key.as_ref(), Some(value.as_ref()));
            }
            let kind = Kind::SnapshotPart { is_first, is_last: pairs.peek().is_none() };
            (is_first || !body.is_empty()).then_some((kind, body))
        });
        self.snapshot_start = self.commit_all(parts).await?[0];
        self.replay_bytes = 0;
        Ok(())
    }

    /// Commits each body as an attachment, and returns their offsets. If the disk refuses one, the
    /// log remains usable.
    pub(crate) async fn attach(&mut self, bodies: Vec<Vec<u8>>) -> Result<Vec<Offset>, StateError> {
        self.commit_all(bodies.into_iter().map(|body| (Kind::Attachment, body))).await
    }

    /// Commits the changes, followed by notes that the next [`open`](Self::open) returns.
    pub(crate) async fn close_with_notes(
        mut self,
        notes: impl Iterator<Item = Vec<u8>>,
    ) -> Result<(), StateError> {
        self.attach(notes.map(|note| [NOTE_MAGIC, &note].concat()).collect()).await.map(drop)
    }

    /// Deletes the log below the last snapshot and below `needed_start`, in the background.
    pub(crate) fn trim(&self, needed_start: Option<Offset>) {
        let to = needed_start.map_or(self.snapshot_start, |start| start.min(self.snapshot_start));
        if to <= self.partition.watermarks().log_start {
            return;
        }
        let partition = self.partition.clone();
        let runtime = self.runtime.clone();
        self.runtime.spawn(Box::pin(trim(partition, runtime, to)));
    }

    async fn append(
        &mut self,
        kind: Kind,
        body: &[u8],
        may_use_reserve: bool,
    ) -> Result<Commit, StateError> {
        let ownership = self.ownership.clone();
        let batch = entry::encode((self.purpose, ownership.epoch()), kind, body);
        let batch = batch.expect("the callers keep a body below the size of a batch");
        let bytes = batch.bytes();
        let asked = ownership.now();
        let append = if may_use_reserve {
            self.appender.append_using_reserve(batch).await?
        } else {
            self.appender.append(batch, AppendOptions::default()).await?
        };
        Ok(Box::pin(async move {
            let appended = append.await?;
            ownership.check_commit(appended, asked).map(|()| (appended.base_offset, bytes))
        }))
    }

    /// Commits the changes so far and then `entries`, and returns the offsets of the entries.
    async fn commit_all(
        &mut self,
        entries: impl Iterator<Item = (Kind, Vec<u8>)>,
    ) -> Result<Vec<Offset>, StateError> {
        self.write().await?;
        self.refusal().cloned().map_or(Ok(()), Err)?;
        let mut commits = Vec::new();
        for (kind, body) in entries {
            commits.push(self.append(kind, &body, false).await);
            if matches!(commits.last(), Some(Err(_))) {
                break;
            }
        }
        self.flush().await?;
        self.refusal().cloned().map_or(Ok(()), Err)?;
        let mut offsets = Vec::with_capacity(commits.len());
        let mut written_bytes = 0;
        for commit in commits {
            let (offset, bytes) = async { commit?.await }.await.inspect_err(|_| {
                // Repeated attempts must not fill the space that becomes free with useless entries.
                self.replay_bytes = self.replay_bytes.saturating_sub(2 * written_bytes);
                self.appender = self.partition.appender();
            })?;
            offsets.push(offset);
            written_bytes += bytes;
        }
        self.replay_bytes += written_bytes;
        Ok(offsets)
    }
}

async fn trim(partition: Partition, runtime: Rc<dyn Runtime>, to: Offset) {
    loop {
        match partition.trim(to).await {
            // The replicas have not confirmed the trim.
            Err(ChangeError::Busy { retry_after }) => runtime.sleep(retry_after).await,
            // After these errors, the next owner trims when it has opened the state.
            Ok(_)
            | Err(ChangeError::Closed | ChangeError::NotOwner | ChangeError::Fenced { .. }) => {
                return;
            }
            Err(error) => {
                let partition = partition.name();
                return tracing::warn!(%partition, %error, "cannot trim a log after a snapshot");
            }
        }
    }
}
