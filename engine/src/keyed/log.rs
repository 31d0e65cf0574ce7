//! Writes keyed state to a partition, and holds each reply until what it reports is committed.
//!
//! After any error the caller's state in memory may be ahead of the log, and must be discarded.

use std::collections::VecDeque;
use std::rc::Rc;

use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::entry::{self, HEADER_BYTES, Kind, Purpose};
use super::error::StateError;
use super::replay::{Replayed, replay};
use crate::engine::{Append, Appender, Partition};
use crate::format::BATCH_BYTES_MAX;
use crate::id::{Epoch, Offset};
use crate::io::runtime::Runtime;
use crate::partition::{AppendOptions, Appended, ChangeError, Read, ReadError};

/// An entry is written once its body has this size.
pub(crate) const BODY_BYTES_FULL: usize = 64 << 10;
/// The most entries that wait for their commit. Later changes share an entry.
const IN_FLIGHT_MAX: usize = 8;
/// More than the headers that the engine puts around an entry.
const OVERHEAD_BYTES: usize = 1 << 10;

type Reply = Box<dyn FnOnce()>;

pub(crate) struct StateLog {
    partition: Partition,
    runtime: Rc<dyn Runtime>,
    purpose: Purpose,
    /// The epoch in which the state was loaded, or `Epoch::NONE` in a standalone engine.
    epoch: Epoch,
    appender: Appender,
    /// The changes and the replies since the last write.
    body: Vec<u8>,
    replies: Vec<Reply>,
    in_flight: VecDeque<(Append, Vec<Reply>)>,
    changed_bytes: usize,
}

impl StateLog {
    /// Loads the partition's state. If there is none, the first write must be a snapshot.
    pub(crate) async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        purpose: Purpose,
    ) -> Result<(StateLog, Option<Replayed>), StateError> {
        let epoch = partition.state_epoch().ok_or(StateError::NotOwner)?;
        if partition.settings().await?.retention.is_limited() {
            return Err(StateError::HasRetention);
        }
        // This also commits the entries of an earlier writer that never learned their outcome.
        let end = partition.sync().await?;
        let replayed = replay(&partition, purpose, end).await?;
        let log = StateLog {
            appender: partition.appender(),
            partition,
            runtime,
            purpose,
            epoch,
            body: Vec::new(),
            replies: Vec::new(),
            in_flight: VecDeque::new(),
            changed_bytes: replayed.as_ref().map_or(0, |replayed| replayed.changed_bytes),
        };
        Ok((log, replayed))
    }

    /// Adds a change to the next entry. A value of `None` deletes the key.
    pub(crate) fn change(&mut self, key: &[u8], value: Option<&[u8]>) {
        entry::push_pair(&mut self.body, key, value);
    }

    /// Sends `answer` once every change so far is committed.
    pub(crate) fn reply<T: 'static>(&mut self, to: oneshot::Sender<T>, answer: T) {
        // The caller may have stopped waiting.
        self.replies.push(Box::new(move || drop(to.send(answer))));
    }

    /// The size of the changes that have not been written.
    pub(super) fn unwritten_bytes(&self) -> usize {
        self.body.len()
    }

    /// The size of the changes that were written after the last snapshot.
    pub(super) fn changed_bytes(&self) -> usize {
        self.changed_bytes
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
        if !self.body.is_empty() {
            if self.in_flight.len() == IN_FLIGHT_MAX {
                self.committed().await?;
            }
            let body = std::mem::take(&mut self.body);
            self.changed_bytes += HEADER_BYTES + body.len();
            let append = self.append(Kind::Changes, &body).await?;
            self.in_flight.push_back((append, Vec::new()));
        }
        if let Some((_, replies)) = self.in_flight.back_mut() {
            replies.append(&mut self.replies);
        } else if !self.replies.is_empty() {
            self.check_owner().await?;
            self.replies.drain(..).for_each(|reply| reply());
        }
        Ok(())
    }

    /// Waits for the oldest entry in flight, and sends its replies. Never resolves if there is
    /// none. This is cancel safe.
    pub(crate) async fn committed(&mut self) -> Result<(), StateError> {
        let Some((append, _)) = self.in_flight.front_mut() else {
            return std::future::pending().await;
        };
        let appended = append.await?;
        self.check_epoch(appended)?;
        let (_, replies) = self.in_flight.pop_front().expect("it was just awaited");
        replies.into_iter().for_each(|reply| reply());
        Ok(())
    }

    /// Writes the changes, and waits until all are committed.
    pub(crate) async fn flush(&mut self) -> Result<(), StateError> {
        self.write().await?;
        while !self.in_flight.is_empty() {
            self.committed().await?;
        }
        Ok(())
    }

    /// Commits a snapshot of the whole state, and returns the offsets that it takes.
    pub(crate) async fn snapshot<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        pairs: impl Iterator<Item = (K, V)>,
    ) -> Result<std::ops::Range<Offset>, StateError> {
        self.write().await?;
        let (mut pairs, mut parts) = (pairs.peekable(), Vec::new());
        while parts.is_empty() || pairs.peek().is_some() {
            let mut body = Vec::new();
            while body.len() < BODY_BYTES_FULL
                && let Some((key, value)) = pairs.next()
            {
                entry::push_pair(&mut body, key.as_ref(), Some(value.as_ref()));
            }
            let kind =
                Kind::SnapshotPart { is_first: parts.is_empty(), is_last: pairs.peek().is_none() };
            parts.push(self.append(kind, &body).await?);
        }
        let offsets = self.offsets_of(parts).await?;
        self.changed_bytes = 0;
        Ok(offsets[0]..Offset(offsets[offsets.len() - 1].0 + 1))
    }

    /// Commits each body as an attachment, and returns their offsets.
    pub(crate) async fn attach(&mut self, bodies: &[Vec<u8>]) -> Result<Vec<Offset>, StateError> {
        let mut appends = Vec::new();
        for body in bodies {
            appends.push(self.append(Kind::Attachment, body).await?);
        }
        self.offsets_of(appends).await
    }

    /// Deletes the log below `to` in the background. `to` must not lie after the last snapshot.
    pub(crate) fn trim(&self, to: Offset) {
        if to <= self.partition.watermarks().log_start {
            return;
        }
        let (partition, runtime) = (self.partition.clone(), self.runtime.clone());
        self.runtime.spawn(Box::pin(trim(partition, runtime, to)));
    }

    async fn append(&mut self, kind: Kind, body: &[u8]) -> Result<Append, StateError> {
        let batch = entry::encode((self.purpose, self.epoch), kind, body);
        let batch = batch.expect("the callers keep a body below the size of a batch");
        Ok(self.appender.append(batch, AppendOptions::default()).await?)
    }

    async fn offsets_of(&mut self, appends: Vec<Append>) -> Result<Vec<Offset>, StateError> {
        self.flush().await?;
        let mut offsets = Vec::with_capacity(appends.len());
        for append in appends {
            let appended = append.await?;
            self.check_epoch(appended)?;
            offsets.push(appended.base_offset);
        }
        Ok(offsets)
    }

    /// This node may have lost the partition and regained it. Replay then skips the entry.
    fn check_epoch(&self, appended: Appended) -> Result<(), StateError> {
        let is_current = self.epoch == Epoch::NONE || self.epoch == appended.epoch;
        if is_current { Ok(()) } else { Err(StateError::NotOwner) }
    }

    /// Fences the replies that follow no write.
    async fn check_owner(&self) -> Result<(), StateError> {
        if self.epoch == Epoch::NONE {
            return if self.partition.is_closed() { Err(StateError::Closed) } else { Ok(()) };
        }
        loop {
            let read = Read { bytes_max: 1, ..Read::from(self.partition.watermarks().committed) };
            match self.partition.read_fenced(self.epoch, read).await {
                Err(ReadError::Busy { retry_after }) => self.runtime.sleep(retry_after).await,
                Err(ReadError::NotOwner) => return Err(StateError::NotOwner),
                read => return Ok(read.map(drop)?),
            }
        }
    }
}

async fn trim(partition: Partition, runtime: Rc<dyn Runtime>, to: Offset) {
    loop {
        match partition.trim(to).await {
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
