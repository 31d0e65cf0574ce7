//! One call of the data client across all its attempts: routing, deadlines and retries.

use palisade_engine::id::PartitionId;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::wire::data::{DataError, Request};
use palisade_sidecar_metadata::wire::hello::HelloRefusal;
use tokio::time::{Instant, sleep, timeout_at};

use crate::connection::{Answer, Submitted};
use crate::error::ClientError;
use crate::nodes::{KnownOwner, Nodes, Searched, closed};
use crate::retry::{self, Next, Repeat};

/// How long the lookup of an unknown stream is retried, in case the stream was just created.
const UNKNOWN_STREAM_WAIT: Duration = Duration::from_secs(1);
/// When a node has kept a call waiting this long, or for half of a short deadline, the client looks
/// for another owner.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// How often the client repeats that lookup while it waits.
const OWNER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The initial pause between attempts while a new owner activates its epoch. It grows with the
/// number of refusals.
const ACTIVATION_PAUSE: Duration = Duration::from_millis(20);
/// After this many refusals from a new owner, the client looks the owner up again.
const REFUSALS_MAX: u32 = 16;
/// An attempt starts only if this much of the deadline is left, or a tenth of a short deadline. An
/// attempt that timed out would turn a definite refusal into an unknown outcome.
const LAST_ATTEMPT: Duration = Duration::from_millis(250);

/// The state of one call, from its first attempt.
#[derive(Debug)]
pub(crate) struct Call<'c> {
    pub(crate) nodes: &'c Nodes,
    pub(crate) stream: &'c str,
    pub(crate) partition: u32,
    pub(crate) repeat: Repeat,
    /// How long the node may legitimately hold the request. Only long polls set this.
    pub(crate) wait: Duration,
    pub(crate) started: Instant,
    /// The number of failed attempts.
    pub(crate) attempts: u32,
    /// The epoch of the first owner that failed, or 0 if none has.
    pub(crate) failed_epoch: u64,
    /// The number of refusals from owners that were elected since then.
    pub(crate) refusals: u32,
    /// How long a node last held the request before it answered `Unavailable`, as it does while it
    /// waits for a transaction. Another attempt there needs that much more of the deadline.
    pub(crate) held: Duration,
    /// When the call last looked for another owner because the known one kept refusing.
    pub(crate) owner_checked_at: Option<Instant>,
}

impl Call<'_> {
    /// Finds the owner and submits the request on its connection. The payload comes with the byte
    /// of its encoding.
    pub(crate) async fn send(
        &mut self,
        make: impl Fn(PartitionId) -> Request,
        payload: Bytes,
    ) -> Result<Submitted, ClientError> {
        loop {
            let outcome = self.try_send(&make, payload.clone());
            let last = match timeout_at(self.give_up_at(), outcome).await {
                Ok(Ok(submitted)) => return Ok(submitted),
                Ok(Err(error)) => error,
                Err(_elapsed) => return Err(self.not_served(&"nothing could be sent")),
            };
            if !is_transient(&last, self.nodes.knows(self.stream)) {
                return Err(last);
            }
            // The known owner is unreachable, and another node may have taken over.
            self.pause_and_search(&last).await?;
        }
    }

    async fn try_send(
        &self,
        make: impl Fn(PartitionId) -> Request,
        payload: Bytes,
    ) -> Result<Submitted, ClientError> {
        let owner = match self.nodes.owner(self.stream, self.partition) {
            Some(owner) => owner,
            None => self.find_owner().await?,
        };
        let connecting = async {
            if self.wait.is_zero() {
                Ok((self.nodes.connection(&owner.address, owner.key).await?, None))
            } else {
                self.nodes.long_poll_connection(&owner.address, owner.key).await
            }
        };
        // Calls take turns at connecting, so a silent node can outlast the deadline of each.
        let (connection, slot) = tokio::select! {
            biased;
            connected = connecting => connected?,
            () = async { self.owner_replaced(&owner.address).await } => return Err(closed()),
        };
        let request = make(owner.key);
        if !connection.supports(&request) {
            return Err(ClientError::NodeTooOld { address: owner.address });
        }
        connection.submit(&request, payload, slot).await.ok_or_else(closed)
    }

    #[inline(never)]
    fn find_owner(&self) -> BoxFuture<'_, Result<KnownOwner, ClientError>> {
        Box::pin(async move {
            let stream = self.stream;
            let partition = self.partition;
            find_stream(self.nodes, stream).await?;
            let partitions = self.nodes.partitions(stream);
            if partitions > 0 && partition >= partitions {
                let stream = stream.to_owned();
                return Err(ClientError::UnknownPartition { stream, partition, partitions });
            }
            let owner = self.nodes.owner(stream, partition);
            owner.ok_or_else(|| self.not_served(&"the partition has no owner"))
        })
    }

    /// Waits until the node at `address` is overdue, and another node owns the partition.
    #[inline(never)]
    fn owner_replaced<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            sleep(self.overdue_after()).await;
            while !self.finds_other_owner(address).await {
                sleep(OWNER_CHECK_INTERVAL).await;
            }
        })
    }

    async fn finds_other_owner(&self, address: &str) -> bool {
        self.look_up_owner().await;
        self.nodes.owner(self.stream, self.partition).is_some_and(|it| it.address != address)
    }

    /// Updates the cached owner. If no node answers, the call goes on with the known one.
    async fn look_up_owner(&self) {
        if let Err(error) = self.search().await {
            tracing::debug!(%error, self.stream, "the owner lookup failed");
        }
    }

    /// Waits for the response until the deadline, or until another node owns the partition. The
    /// node that was asked may be partitioned, stalled, or unable to reach enough replicas.
    ///
    /// # Errors
    ///
    /// [`ClientError::Unknown`] if no response arrived in time.
    pub(crate) async fn answer(&self, mut submitted: Submitted) -> Result<Answer, ClientError> {
        self.wait_for(&mut submitted).await
    }

    /// Like [`answer`](Self::answer), but cancel safe.
    pub(crate) async fn wait_for(&self, submitted: &mut Submitted) -> Result<Answer, ClientError> {
        let give_up_at = self.give_up_at();
        let sent = Instant::now();
        let due_at = sent.max(self.started + self.wait) + self.overdue_after();
        let mut check_at = sent + self.overdue_after();
        loop {
            let answered = timeout_at(check_at.min(give_up_at), submitted.answer()).await;
            if let Ok(answer) = answered {
                return answer;
            }
            let now = Instant::now();
            if now >= give_up_at {
                return Err(submitted.unknown());
            }
            check_at = now + OWNER_CHECK_INTERVAL;
            if now < due_at && !submitted.is_node_silent() {
                continue;
            }
            let address = submitted.address().to_owned();
            tokio::select! {
                answer = submitted.answer() => return answer,
                is_replaced = self.finds_other_owner(&address) => if is_replaced {
                    return Err(submitted.unknown());
                }
            }
        }
    }

    /// Prepares the retry of a failed attempt by pausing or finding the owner. Returns an error if
    /// the call must not be retried.
    pub(crate) async fn recover(&mut self, last: ClientError) -> Result<(), ClientError> {
        let next = match &last {
            ClientError::Data(error) => retry::after(error, self.repeat),
            ClientError::Unknown { .. } if self.repeat == Repeat::Idempotent => Next::FindOwner,
            _ => Next::GiveUp,
        };
        match next {
            Next::GiveUp => Err(last),
            Next::Pause(pause) => self.pause_and_check_owner(pause, &last).await,
            Next::RetrySameOwner => {
                self.attempts += 1;
                let pause = retry::pause(self.attempts, fastrand::f64());
                // The node's refusal is more informative than a timeout.
                self.pause_and_check_owner(pause, &last).await.map_err(|_timed_out| last)
            }
            Next::FindOwner if self.is_activating(&last) => {
                let pause = ACTIVATION_PAUSE * (1 + self.refusals / 4);
                let known = self.known_epoch();
                tokio::select! {
                    paused = self.pause(pause, &last) => paused,
                    () = self.nodes.newer_owner(self.stream, self.partition, known) => Ok(()),
                }
            }
            Next::FindOwner => {
                let known = self.known_epoch();
                self.pause_and_search(&last).await?;
                let answered_at = Instant::now() + self.held.min(OVERDUE_AFTER);
                if self.known_epoch() == known && answered_at > self.last_attempt_at() {
                    return Err(self.timed_out(&last));
                }
                Ok(())
            }
            Next::AwaitMajority => match self.pause_and_search(&last).await {
                // The node's refusal is more informative than a timeout.
                Err(ClientError::NotServed { .. }) => Err(last),
                searched => searched.map(|_searched| ()),
            },
            Next::FindOther(within) => {
                let before = self.nodes.owner(self.stream, self.partition);
                // The node's refusal is more informative than a timeout.
                let Ok(searched) = self.pause_and_search(&last).await else { return Err(last) };
                let is_new = self.nodes.owner(self.stream, self.partition) != before;
                // No other owner can be appointed without a metadata majority.
                let may_come = searched.is_some_and(|searched| searched.is_from_metadata)
                    && self.started.elapsed() < within;
                if is_new || may_come { Ok(()) } else { Err(last) }
            }
        }
    }

    /// Returns the epoch of the newest known owner, or 0 if none is known.
    fn known_epoch(&self) -> u64 {
        self.nodes.owner(self.stream, self.partition).map_or(0, |owner| owner.epoch)
    }

    /// Returns whether the refusing node was elected during this call and is still activating its
    /// epoch.
    fn is_activating(&mut self, last: &ClientError) -> bool {
        // A long poll may already have been served by this owner, so `NotOwner` may mean that its
        // epoch has ended.
        if !self.wait.is_zero() || !matches!(last, ClientError::Data(DataError::NotOwner)) {
            return false;
        }
        let is_named = self.failed_epoch > 0 && self.known_epoch() > self.failed_epoch;
        self.refusals += u32::from(is_named);
        is_named && !self.refusals.is_multiple_of(REFUSALS_MAX)
    }

    async fn pause(&self, pause: Duration, last: &ClientError) -> Result<(), ClientError> {
        if Instant::now() + pause >= self.last_attempt_at() {
            return Err(self.timed_out(last));
        }
        sleep(pause).await;
        Ok(())
    }

    /// Pauses after a refusal that should pass. An overdue call also looks up the owner, because a
    /// node that is cut off does not learn of its successor, and may repeat the refusal forever.
    #[inline(never)]
    fn pause_and_check_owner<'a>(
        &'a mut self,
        pause: Duration,
        last: &'a ClientError,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            self.pause(pause, last).await?;
            let check_at = match self.owner_checked_at {
                Some(checked_at) => checked_at + OWNER_CHECK_INTERVAL,
                None => self.started + self.overdue_after(),
            };
            if Instant::now() >= check_at {
                let looking_up = timeout_at(self.last_attempt_at(), self.look_up_owner());
                looking_up.await.map_err(|_elapsed| self.timed_out(last))?;
                self.owner_checked_at = Some(Instant::now());
            }
            Ok(())
        })
    }

    /// Backs off, then looks up the owner. Returns `None` if no node could answer.
    #[inline(never)]
    fn pause_and_search<'a>(
        &'a mut self,
        last: &'a ClientError,
    ) -> BoxFuture<'a, Result<Option<Searched>, ClientError>> {
        Box::pin(async move {
            self.attempts += 1;
            let known = self.known_epoch();
            if self.failed_epoch == 0 {
                self.failed_epoch = known;
            }
            tokio::select! {
                paused = self.pause(retry::pause(self.attempts, fastrand::f64()), last) => paused?,
                // Another call's lookup covers every partition of the stream.
                () = self.nodes.newer_owner(self.stream, self.partition, known) => {
                    return Ok(Some(Searched { is_from_metadata: false }));
                }
            }
            let Ok(searched) = timeout_at(self.last_attempt_at(), self.search()).await else {
                return Err(self.timed_out(last));
            };
            match searched {
                Ok(searched) => Ok(Some(searched)),
                // The stream was deleted, and a tailing reader must find out.
                Err(error @ ClientError::UnknownStream { .. })
                    if self.started.elapsed() > UNKNOWN_STREAM_WAIT =>
                {
                    Err(error)
                }
                Err(error) => {
                    tracing::debug!(%error, self.stream, "the owner lookup failed");
                    Ok(None)
                }
            }
        })
    }

    /// Queries nodes until one knows a newer owner or answers from the metadata.
    #[inline(never)]
    fn search(&self) -> BoxFuture<'_, Result<Searched, ClientError>> {
        Box::pin(async move {
            let partition = self.partition;
            let epoch = self.nodes.owner(self.stream, partition).map_or(0, |owner| owner.epoch);
            let searching = self.nodes.search(self.stream, |known| {
                known.owner(partition).is_some_and(|owner| owner.epoch > epoch)
            });
            match timeout_at(self.give_up_at(), searching).await {
                Ok(searched) => searched,
                Err(_elapsed) => Err(self.not_served(&"no node reported an owner")),
            }
        })
    }

    fn overdue_after(&self) -> Duration {
        OVERDUE_AFTER.min(self.nodes.config.deadline / 2)
    }

    fn give_up_at(&self) -> Instant {
        self.started + self.nodes.config.deadline + self.wait
    }

    fn last_attempt_at(&self) -> Instant {
        self.give_up_at() - LAST_ATTEMPT.min(self.nodes.config.deadline / 10)
    }

    fn waited_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the error of a call whose deadline has ended after the error `last`.
    fn timed_out(&self, last: &ClientError) -> ClientError {
        match last {
            // It already names the partition.
            ClientError::NotServed { last, .. } => {
                ClientError::NotServed { waited_ms: self.waited_ms(), last: last.clone() }
            }
            _ => self.not_served(last),
        }
    }

    fn not_served(&self, last: &dyn std::fmt::Display) -> ClientError {
        let stream = self.stream;
        let partition = self.partition;
        let owner = self.nodes.owner(stream, partition);
        let at = owner.map_or_else(String::new, |owner| format!(" at {}", owner.address));
        ClientError::NotServed {
            waited_ms: self.waited_ms(),
            last: format!("{last} ({stream}/{partition}{at})"),
        }
    }
}

/// Returns whether a request that could not be sent may succeed later or at another node.
/// `was_found` means that a node has answered about the stream, so the configured addresses were
/// once correct.
fn is_transient(error: &ClientError, was_found: bool) -> bool {
    match error {
        // Here `Unknown` is about the search for the owner; the request itself was not sent.
        ClientError::Unreachable { .. }
        | ClientError::NotServed { .. }
        | ClientError::Unknown { .. } => true,
        ClientError::Data(error) => matches!(
            error,
            DataError::Unavailable { .. } | DataError::Busy { .. } | DataError::Stopping
        ),
        ClientError::Refused { refusal, .. } => match refusal {
            HelloRefusal::TooMany { .. } | HelloRefusal::NotReady => true,
            // Another process has taken over the address of a node that moved.
            HelloRefusal::OtherPort { .. } | HelloRefusal::OtherCluster { .. } => was_found,
            _ => false,
        },
        _ => false,
    }
}

/// Looks up a stream, retrying briefly while no node knows it.
///
/// # Errors
///
/// [`ClientError::StreamReplaced`] if the name now belongs to a different stream.
#[inline(never)]
pub(crate) fn find_stream<'a>(
    nodes: &'a Nodes,
    stream: &'a str,
) -> BoxFuture<'a, Result<Searched, ClientError>> {
    Box::pin(async move {
        let give_up_at = Instant::now() + UNKNOWN_STREAM_WAIT.min(nodes.config.deadline);
        let mut attempt = 0;
        loop {
            match nodes.search(stream, |_known| false).await {
                Err(
                    ClientError::UnknownStream { .. }
                    | ClientError::Data(DataError::Unavailable { .. }),
                ) if Instant::now() < give_up_at => {
                    attempt += 1;
                    sleep(retry::pause(attempt, fastrand::f64())).await;
                }
                _ if nodes.is_replaced(stream) => {
                    return Err(ClientError::StreamReplaced { stream: stream.to_owned() });
                }
                outcome => return outcome,
            }
        }
    })
}
