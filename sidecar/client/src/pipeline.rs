//! Keeps several batches of one producer in flight.
//!
//! Sequence numbers keep them in order: the owner rejects a batch whose predecessor it lacks. After
//! any failure, the batches in flight are settled one at a time before new ones are sent.

use std::collections::VecDeque;
use std::pin::pin;

use futures_util::{FutureExt, Stream, StreamExt};
use palisade_engine::{BATCHES_KEPT, RecordBatch};
use palisade_sidecar_metadata::wire::data::{Appended, DataError};
use tokio::time::Instant;

use crate::data_client::{AppendOptions, Earlier, PendingAppend};
use crate::error::ClientError;
use crate::producer_client::ProducerClient;
use crate::retry::may_have_executed;

/// A batch that has not been answered, with the caller's tag.
struct Unanswered<T> {
    batch: RecordBatch,
    tag: T,
    started: Instant,
    /// The pipelined attempt, unless the batch could not be sent ahead.
    attempt: Option<PendingAppend>,
}

pub(crate) struct Pipeline<'a, T> {
    producer: &'a mut ProducerClient,
    options: AppendOptions,
    /// The offset that the first batch must get. No batch is sent ahead of that one's answer.
    expected_offset: Option<u64>,
    window: VecDeque<Unanswered<T>>,
    /// A batch at or above this offset is new. Until one is, the caller may be resending other
    /// input than the log has, and nothing may be appended behind the first batch that differs.
    fresh_from: u64,
    is_sending_ahead: bool,
}

impl<'a, T> Pipeline<'a, T> {
    pub(crate) fn new(
        producer: &'a mut ProducerClient,
        options: AppendOptions,
        fresh_from: u64,
    ) -> Self {
        Pipeline {
            producer,
            options: AppendOptions { expected_offset: None, ..options },
            expected_offset: options.expected_offset,
            window: VecDeque::new(),
            fresh_from,
            is_sending_ahead: false,
        }
    }

    pub(crate) async fn run(
        mut self,
        batches: impl Stream<Item = (RecordBatch, T)>,
        mut answered: impl FnMut(T, Result<Appended, ClientError>),
    ) -> Result<(), ClientError> {
        let mut batches = pin!(batches.fuse());
        while !(self.window.is_empty() && batches.is_done()) {
            let room = if self.is_sending_ahead { BATCHES_KEPT } else { 1 };
            let may_take = self.window.len() < room && !batches.is_done();
            let first = tokio::select! {
                biased;
                first = first_answer(self.window.front_mut(), self.is_sending_ahead) => first,
                next = batches.next(), if may_take => {
                    if let Some((batch, tag)) = next {
                        self.push(batch, tag).await;
                    }
                    continue;
                }
            };
            let answer = self.settle_oldest(first).await;
            let oldest = self.window.pop_front().expect("a batch was answered");
            answered(oldest.tag, answer.clone());
            if let Some(error) = answer.err().filter(|error| !is_duplicate(error)) {
                self.abandon();
                // The later batches are in the log only if this one is.
                self.window.drain(..).for_each(|later| answered(later.tag, Err(error.clone())));
                return Err(error);
            }
        }
        Ok(())
    }

    async fn push(&mut self, batch: RecordBatch, tag: T) {
        let ahead = self.window.len() as u64;
        self.window.push_back(Unanswered {
            batch: batch.clone(),
            tag,
            started: Instant::now(),
            attempt: None,
        });
        if self.is_sending_ahead {
            // After an error the batch is sent again in its turn, which reports the cause.
            let attempt = self.producer.submit_ahead(ahead, batch, self.options).await.ok();
            self.is_sending_ahead = attempt.is_some();
            self.window.back_mut().expect("the batch was just added").attempt = attempt;
        }
    }

    /// Accepts the answer to the oldest batch's pipelined attempt, or sends that batch again.
    async fn settle_oldest(
        &mut self,
        first: Option<Result<Appended, ClientError>>,
    ) -> Result<Appended, ClientError> {
        let oldest = self.window.front_mut().expect("a batch was answered");
        let attempt = oldest.attempt.take();
        let answer = match first {
            Some(Ok(appended)) => {
                self.producer.advance();
                Ok(appended)
            }
            first => {
                self.is_sending_ahead = false;
                let is_unknown = matches!(&first, Some(Err(error)) if may_have_executed(error));
                let unknown = attempt.filter(|_| is_unknown).map(|attempt| attempt.unknown());
                let earlier = Earlier { started: oldest.started, unknown };
                let expected_offset = self.expected_offset.take();
                let options = AppendOptions { expected_offset, ..self.options };
                self.producer.append_after(oldest.batch.clone(), options, earlier).await
            }
        };
        if self.window.len() == 1 {
            self.is_sending_ahead =
                answer.as_ref().is_ok_and(|it| it.base_offset >= self.fresh_from);
        }
        answer
    }

    /// Ends the producer epoch if a batch may still reach the owner.
    fn abandon(&mut self) {
        if !self.window.is_empty() {
            self.producer.abandon();
        }
    }
}

impl<T> Drop for Pipeline<'_, T> {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// Resolves to the answer to the pipelined attempt of `oldest`, or to `None` if it had none. It
/// never resolves without a batch.
async fn first_answer<T>(
    oldest: Option<&mut Unanswered<T>>,
    waits: bool,
) -> Option<Result<Appended, ClientError>> {
    let Some(oldest) = oldest else { return std::future::pending().await };
    let attempt = oldest.attempt.as_mut()?;
    if waits {
        return Some(attempt.answer().await);
    }
    // An earlier batch has failed, perhaps because the node is silent.
    let answer = attempt.answer().now_or_never();
    Some(answer.unwrap_or_else(|| Err(attempt.unknown())))
}

fn is_duplicate(error: &ClientError) -> bool {
    matches!(error, ClientError::Data(DataError::AlreadyAppended { .. }))
}
