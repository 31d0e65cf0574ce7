//! Runs the task that owns a partition's state on the partition's shard, and passes requests to it.

use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use palisade_engine_io::runtime::Runtime;
use tokio::sync::{Notify, mpsc, oneshot};

use super::error::StateError;
use crate::handles::Partition;

/// The most queued requests. Further callers wait.
const REQUESTS_QUEUED_MAX: usize = 1024;

/// Where a task sends its answer. An error that is sent here has not closed the state.
pub(crate) type Reply<T> = oneshot::Sender<Result<T, StateError>>;

/// A task that owns the state of one partition.
pub(crate) trait StateTask: Sized + 'static {
    type Options: Send + 'static;
    type Request: Send + 'static;
    type OpenError: From<StateError> + Send + 'static;

    async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        options: Self::Options,
    ) -> Result<Self, Self::OpenError>;

    /// Serves requests until the inbox has no more.
    async fn run(self, inbox: &mut Inbox<Self::Request>) -> Result<(), StateError>;
}

/// The requests for a task. `None` in the channel asks the task to end.
pub(crate) struct Inbox<R> {
    requests: mpsc::Receiver<Option<R>>,
    handover: Arc<Notify>,
    ending: Option<Ending>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Close,
    Handover,
}

impl<R> Inbox<R> {
    /// Returns `None` once the state was closed, all its handles were dropped, or its epoch is
    /// about to be revoked. This is cancel safe.
    pub(crate) async fn next(&mut self) -> Option<R> {
        if self.ending.is_some() {
            return None;
        }
        tokio::select! {
            biased;
            () = self.handover.notified() => {
                self.ending = Some(Ending::Handover);
                None
            }
            request = self.requests.recv() => request?,
        }
    }

    /// Returns a request that is already queued.
    pub(crate) fn try_next(&mut self) -> Option<R> {
        let request = self.requests.try_recv().ok()?;
        if request.is_none() {
            self.ending = Some(Ending::Close);
        }
        request
    }

    /// Returns whether the requests have ended because of a planned handover.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.ending == Some(Ending::Handover)
    }
}

/// The callers' side of a task.
#[derive(Debug)]
pub(crate) struct TaskHandle<R> {
    requests: mpsc::Sender<Option<R>>,
    failure: Arc<OnceLock<StateError>>,
    /// The caller's handle, which keeps the engine open. That of the task does not.
    partition: Partition,
}

/// Finds a task for as long as it has handles.
pub(super) struct WeakTaskHandle<R> {
    requests: mpsc::WeakSender<Option<R>>,
    failure: Arc<OnceLock<StateError>>,
}

impl<R> WeakTaskHandle<R> {
    pub(super) fn upgrade(&self, partition: &Partition) -> Option<TaskHandle<R>> {
        let requests = self.requests.upgrade().filter(|requests| !requests.is_closed())?;
        Some(TaskHandle { requests, failure: self.failure.clone(), partition: partition.clone() })
    }

    pub(super) fn has_handles(&self) -> bool {
        self.requests.strong_count() > 0
    }
}

impl<R> Clone for TaskHandle<R> {
    fn clone(&self) -> TaskHandle<R> {
        TaskHandle {
            requests: self.requests.clone(),
            failure: self.failure.clone(),
            partition: self.partition.clone(),
        }
    }
}

impl<R: Send + 'static> TaskHandle<R> {
    pub(crate) async fn start<T: StateTask<Request = R>>(
        partition: &Partition,
        options: T::Options,
    ) -> Result<TaskHandle<R>, T::OpenError> {
        partition.check_thread().map_err(StateError::from)?;
        if partition.fence().is_some_and(|epoch| partition.serving_epoch() != Some(epoch)) {
            return Err(StateError::NotOwner.into());
        }
        let (requests, receiver) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let weak = requests.downgrade();
        let is_open = move || weak.upgrade().is_some_and(|requests| !requests.is_closed());
        let claim = partition.claim_state(Box::new(is_open)).await.ok_or(StateError::InUse)?;
        let (opened, opening) = oneshot::channel();
        let handle = TaskHandle { requests, failure: Arc::default(), partition: partition.clone() };
        let owned = partition.for_state_task();
        let failure = handle.failure.clone();
        let main = move |runtime| async move {
            let handover = claim.handover.clone();
            let _claim = claim;
            let mut inbox = Inbox { requests: receiver, handover, ending: None };
            // A failed send means that the caller has gone, which also closes the inbox.
            match T::open(owned, runtime, options).await {
                Ok(task) => {
                    drop(opened.send(Ok(())));
                    if let Err(error) = task.run(&mut inbox).await {
                        failure.get_or_init(|| error);
                    } else if inbox.is_handing_over() {
                        failure.get_or_init(|| StateError::NotOwner);
                    }
                }
                Err(error) => drop(opened.send(Err(error))),
            }
        };
        partition.spawn(main);
        opening.await.unwrap_or_else(|_ended| Err(StateError::Closed.into()))?;
        Ok(handle)
    }

    /// Sends a request, and waits for its reply.
    pub(crate) async fn call<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> R,
    ) -> Result<T, StateError> {
        self.partition.check_thread()?;
        let (reply, answer) = oneshot::channel();
        if self.requests.send(Some(request(reply))).await.is_ok()
            && let Ok(answer) = answer.await
        {
            return answer;
        }
        Err(self.closed().await)
    }

    /// Sends a request that has no reply. Later requests are served after it.
    pub(crate) async fn post(&self, request: R) -> Result<(), StateError> {
        match self.requests.send(Some(request)).await {
            Ok(()) => Ok(()),
            Err(_ended) => Err(self.closed().await),
        }
    }

    /// Waits until the task has ended, and returns the reason.
    pub(crate) async fn closed(&self) -> StateError {
        self.requests.closed().await;
        self.failure.get().cloned().unwrap_or(StateError::Closed)
    }

    pub(crate) fn partition(&self) -> &Partition {
        &self.partition
    }

    pub(super) fn downgrade(&self) -> WeakTaskHandle<R> {
        WeakTaskHandle { requests: self.requests.downgrade(), failure: self.failure.clone() }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    pub(crate) async fn close(&self) {
        if self.requests.send(None).await.is_ok() && self.partition.check_thread().is_ok() {
            self.requests.closed().await;
        }
    }
}
