//! Graceful shutdown: each shard drains, marks its partitions clean, and exits its thread.

use std::sync::PoisonError;

use palisade_engine_format::id::PartitionId;
use tokio::sync::oneshot;

use super::shards::ShardHandle;
use super::{Engine, OpenEngine, Running};
use crate::shard::{CloseError, ShardReport, find_local};

/// The result of [`Engine::close`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CloseReport {
    /// The number of partitions that were marked clean. The next open reads none of their data.
    pub clean: usize,
    /// The partitions that could not be marked clean. The next open runs a recovery scan on them.
    pub unclean: Vec<PartitionId>,
}

impl Engine {
    /// Closes the engine gracefully: rejects new requests, writes the appends that were submitted
    /// before the call, writes clean checkpoints, joins the threads, and unlocks the directory.
    /// Every pending future resolves. A queued append fails if its queue does not move for 5 s.
    ///
    /// If this future is dropped, the engine still closes. Every further call waits for that, and
    /// returns the same result.
    ///
    /// # Errors
    ///
    /// - [`CloseError::ShardEnded`]: a shard did not close gracefully. The next open recovers its
    ///   partitions.
    /// - [`CloseError::OtherThread`]: the engine stays open.
    pub async fn close(&self) -> Result<CloseReport, CloseError> {
        if self.shared.shards.iter().any(|shard| shard.mailbox.is_of_other_thread()) {
            return Err(CloseError::OtherThread);
        }
        let mut closing = self.shared.closing.lock().await;
        if !std::mem::replace(&mut closing.is_requested, true) {
            for shard in &self.shared.shards {
                let (reply, answer) = oneshot::channel();
                shard.mailbox.ask_to_close(Some(reply));
                closing.unanswered.push(answer);
            }
        }
        while let Some(answer) = closing.unanswered.first_mut() {
            match answer.await.unwrap_or(Err(CloseError::ShardEnded)) {
                Ok(shard) => {
                    closing.report.clean += shard.clean;
                    closing.report.unclean.extend(shard.unclean);
                }
                Err(error) => closing.failed = Some(error),
            }
            closing.unanswered.remove(0);
        }
        self.shared.end();
        closing.failed.clone().map_or_else(|| Ok(closing.report.clone()), Err)
    }
}

/// The progress of [`Engine::close`]. It is stored outside the future, which the caller may drop.
#[derive(Debug, Default)]
pub(super) struct Closing {
    is_requested: bool,
    unanswered: Vec<oneshot::Receiver<Result<ShardReport, CloseError>>>,
    report: CloseReport,
    failed: Option<CloseError>,
}

impl OpenEngine {
    pub(super) fn running(&self) -> std::sync::MutexGuard<'_, Running> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Joins the exiting shard threads. The last one unlocks the directory.
    ///
    /// A shard cannot wait for itself. On a shard, or on a thread that a shard's runtime waits for,
    /// this returns at once and the shard exits afterwards.
    fn end(&self) {
        self.components.close();
        self.gate.events.close();
        self.gate.ownership.close();
        let threads = std::mem::take(&mut self.running().threads);
        let is_part_of = |shard: &ShardHandle| {
            find_local(shard.key).is_some() || shard.mailbox.is_on_shard_runtime()
        };
        if self.shards.iter().any(is_part_of) {
            return;
        }
        for thread in threads {
            if thread.thread().id() != std::thread::current().id() && thread.join().is_err() {
                tracing::error!("a shard thread panicked");
            }
        }
    }
}

impl Drop for OpenEngine {
    fn drop(&mut self) {
        if self.is_detached {
            return;
        }
        let close = || {
            for shard in &self.shards {
                shard.mailbox.ask_to_close(None);
            }
            self.end();
        };
        let close_local = self.running().close_local;
        match close_local {
            Some(close_local) => close_local(&close),
            None => close(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::any::Any;
    use std::time::Duration;

    use futures_executor::block_on;
    use palisade_engine_format::record_batch::RecordBatch;
    use palisade_engine_io::blocking::{BlockingDisk, TokioTransport};
    use palisade_engine_io::clock::Clock;
    use palisade_engine_io::{Environment, SystemClock};
    use palisade_engine_protocol::AppendOptions;
    use palisade_engine_store::ReadError;

    use super::*;
    use crate::Partition;
    use crate::handles::{IoChoice, ShardIndex, SpawnError, scratch_directory};
    use crate::partition::{AppendError, Read, Wait};

    fn open(directory: &std::path::Path) -> (Engine, Partition) {
        let engine = Engine::builder(directory).shards(1).io(IoChoice::Blocking).open().unwrap();
        let partition = block_on(engine.open_partition(&"s/0".parse().unwrap())).unwrap();
        (engine, partition)
    }

    /// Callers depend on a shard's own tasks, such as the one that completes a write.
    #[test]
    fn panic_in_an_internal_task_ends_the_shard_and_fails_all_requests() {
        let directory = scratch_directory();
        let (engine, partition) = open(directory.path());
        let tail = Read { wait: Wait::Forever, ..Read::from(partition.watermarks().log_end) };

        let mistake = |environment: &dyn Any| -> palisade_engine_io::runtime::LocalFuture<()> {
            let environment =
                environment.downcast_ref::<Environment<BlockingDisk, TokioTransport>>();
            let runtime = environment.unwrap().runtime.clone();
            runtime.spawn(Box::pin(async { panic!("a bug in the shard") }));
            Box::pin(std::future::pending())
        };
        let (waited, ()) = block_on(futures_util::future::join(partition.read(tail), async {
            engine.spawn(ShardIndex(0), Box::new(mistake)).unwrap();
        }));

        assert!(matches!(waited, Err(ReadError::Closed)), "{waited:?}");
        let batch = RecordBatch::single(b"late").unwrap();
        let refused = partition.append(batch, AppendOptions::default()).wait();
        assert!(matches!(refused, Err(AppendError::Closed)), "{refused:?}");
        assert!(matches!(block_on(engine.close()), Err(CloseError::ShardEnded)));
    }

    #[test]
    fn close_that_was_dropped_can_be_waited_for() {
        let directory = scratch_directory();
        let (engine, _partition) = open(directory.path());
        let (release, released) = std::sync::mpsc::channel::<()>();
        let (began, has_begun) = std::sync::mpsc::channel();
        let block = move || async move {
            began.send(()).unwrap();
            assert!(released.recv().is_err());
        };
        engine.spawn_on(ShardIndex(0), block).unwrap();
        has_begun.recv().unwrap();

        assert!(futures_util::FutureExt::now_or_never(engine.close()).is_none());
        drop(release);

        assert_eq!(block_on(engine.close()).unwrap().clean, 1);
        assert_eq!(
            block_on(engine.close()).unwrap().clean,
            1,
            "a second close has the same result"
        );
        drop(open(directory.path()));
    }

    /// A task may move blocking work, such as reading mapped segments, to a blocking thread of the
    /// shard's runtime.
    #[test]
    fn last_handle_can_be_dropped_on_a_thread_that_the_shard_waits_for() {
        let directory = scratch_directory();
        let (engine, partition) = open(directory.path());
        let (dropped, was_dropped) = std::sync::mpsc::channel();
        let (release, released) = std::sync::mpsc::channel::<()>();

        let task = move || async move {
            tokio::task::spawn_blocking(move || {
                assert!(released.recv().is_err(), "the other handle goes first");
                drop(partition);
                dropped.send(()).unwrap();
            });
        };
        engine.spawn_on(ShardIndex(0), task).unwrap();
        drop((engine, release));

        was_dropped.recv_timeout(Duration::from_secs(30)).expect("the drop does not deadlock");
        let began = SystemClock.now();
        while let Err(error) = Engine::builder(directory.path()).shards(1).open() {
            let waited = SystemClock.now().elapsed_for_holder(began);
            assert!(waited < Duration::from_secs(30), "{error}");
            std::thread::yield_now();
        }
    }

    #[test]
    fn panic_of_a_callers_task_ends_nothing_else() {
        let directory = scratch_directory();
        let (engine, partition) = open(directory.path());

        engine.spawn_on(ShardIndex(0), || async { panic!("a bug in the caller's task") }).unwrap();
        let before_its_future = || -> std::future::Ready<()> { panic!("a bug in the closure") };
        engine.spawn_on(ShardIndex(0), before_its_future).unwrap();

        for _ in 0..3 {
            let batch = RecordBatch::single(b"record").unwrap();
            partition.append(batch, AppendOptions::default()).wait().unwrap();
        }
        assert_eq!(block_on(engine.close()).unwrap().clean, 1);
        let late =
            engine.spawn_on(ShardIndex(0), || async { unreachable!("the engine is closed") });
        assert!(matches!(late, Err(SpawnError::Closed)), "{late:?}");
    }
}
