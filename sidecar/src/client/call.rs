//! One call of the data client, over all its attempts: where it goes, how long it waits, and whether it is sent again.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout_at};

use super::connection::{Answer, Submitted};
use super::error::ClientError;
use super::nodes::{KnownOwner, Nodes, Searched, closed};
use super::retry::{self, Next, Repeat};
use crate::wire::data::{DataError, Request};
use crate::wire::hello::HelloRefusal;
use crate::wire::session::PartitionKey;

/// A stream nobody knows may just have been created: it is asked for again for so long.
const UNKNOWN_STREAM_WAIT: Duration = Duration::from_secs(1);
/// An answer that is due for so long makes the client look whether another node has become the owner.
const OVERDUE_AFTER: Duration = Duration::from_secs(1);
/// How often it looks while the answer stays out.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// An owner that was just named takes its epoch up first. The pause between two questions whether it has grows with them.
const TAKE_UP_PAUSE: Duration = Duration::from_millis(20);
/// After so many others are asked, too, who the owner is.
const REFUSALS_MAX: u32 = 16;
/// An attempt needs this much of the deadline, or a tenth of a short deadline. One that is cut off
/// would turn a clear refusal into an unknown outcome.
const LAST_ATTEMPT: Duration = Duration::from_millis(250);

/// One call, from its first attempt on.
#[derive(Debug)]
pub(super) struct Call<'c> {
    pub(super) nodes: &'c Nodes,
    pub(super) stream: &'c str,
    pub(super) partition: u32,
    pub(super) repeat: Repeat,
    /// How long the answer may take by right: that of a read that waits for records.
    pub(super) wait: Duration,
    pub(super) started: Instant,
    /// Attempts that came to nothing.
    pub(super) attempts: u32,
    /// The epoch of the owner that failed first; 0 before that.
    pub(super) left: u64,
    /// How often one that was named since has refused.
    pub(super) refusals: u32,
}

impl Call<'_> {
    /// Finds the owner and hands the request to its connection.
    pub(super) async fn send(
        &mut self,
        make: impl Fn(PartitionKey) -> Request,
        payload: Bytes,
    ) -> Result<Submitted, ClientError> {
        loop {
            let outcome = self.try_send(&make, payload.clone());
            let last = match timeout_at(self.give_up_at(), outcome).await {
                Ok(Ok(submitted)) => return Ok(submitted),
                Ok(Err(error)) => error,
                Err(_elapsed) => return Err(self.not_served(&"nothing could be sent")),
            };
            if !may_pass(&last, self.nodes.knows(self.stream)) {
                return Err(last);
            }
            // Whoever owned it cannot be reached: somebody else may own it by now.
            self.pause_and_search(&last).await?;
        }
    }

    async fn try_send(
        &self,
        make: impl Fn(PartitionKey) -> Request,
        payload: Bytes,
    ) -> Result<Submitted, ClientError> {
        let owner = match self.nodes.owner(self.stream, self.partition) {
            Some(owner) => owner,
            None => self.find_owner().await?,
        };
        let (connection, place) = match self.wait.is_zero() {
            true => (self.nodes.connection(&owner.address).await?, None),
            false => self.nodes.connection_to_wait(&owner.address).await?,
        };
        connection.submit(&make(owner.key), payload, place).await.ok_or_else(closed)
    }

    async fn find_owner(&self) -> Result<KnownOwner, ClientError> {
        let (stream, partition) = (self.stream, self.partition);
        find_stream(self.nodes, stream).await?;
        let partitions = self.nodes.partitions(stream);
        if partitions > 0 && partition >= partitions {
            let stream = stream.to_owned();
            return Err(ClientError::UnknownPartition { stream, partition, partitions });
        }
        let owner = self.nodes.owner(stream, partition);
        owner.ok_or_else(|| self.not_served(&"nobody owns it"))
    }

    /// Waits for the answer, until the deadline or until another node owns the partition: the one that was asked may
    /// be cut off, stand still, or not reach enough replicas any more.
    ///
    /// # Errors
    ///
    /// [`ClientError::Unknown`]: no answer came, and none of use will.
    pub(super) async fn answer(&self, mut submitted: Submitted) -> Result<Answer, ClientError> {
        let give_up_at = self.give_up_at();
        let sent = Instant::now();
        let due_at = sent.max(self.started + self.wait) + OVERDUE_AFTER;
        let mut look_at = sent + OVERDUE_AFTER;
        loop {
            let answered = timeout_at(look_at.min(give_up_at), submitted.answer()).await;
            if let Ok(answer) = answered {
                return answer;
            }
            let now = Instant::now();
            if now >= give_up_at {
                return Err(submitted.unknown());
            }
            look_at = now + LOOK_EVERY;
            if now < due_at && !submitted.is_node_silent() {
                continue;
            }
            tokio::select! {
                answer = submitted.answer() => return answer,
                searched = self.search() => if let Err(error) = searched {
                    tracing::debug!(%error, self.stream, "could not ask for owners");
                }
            }
            let owner = self.nodes.owner(self.stream, self.partition);
            if owner.is_some_and(|owner| owner.address != submitted.address()) {
                return Err(submitted.unknown());
            }
        }
    }

    /// After a failed attempt: pauses, looks for the owner, or gives the error back.
    pub(super) async fn recover(&mut self, last: ClientError) -> Result<(), ClientError> {
        let next = match &last {
            ClientError::Data(error) => retry::after(error, self.repeat),
            ClientError::Unknown { .. } if self.repeat == Repeat::Harmless => Next::FindOwner,
            _ => Next::GiveUp,
        };
        match next {
            Next::GiveUp => Err(last),
            Next::Pause(pause) => self.pause(pause, &last).await,
            Next::Again => {
                self.attempts += 1;
                let pause = retry::pause(self.attempts, fastrand::f64());
                // The refusal itself says more than that the time is over.
                if self.pause(pause, &last).await.is_err() { Err(last) } else { Ok(()) }
            }
            Next::FindOwner if self.is_about_to_own(&last) => {
                let known = self.known_epoch();
                tokio::select! {
                    paused = self.pause(TAKE_UP_PAUSE * (1 + self.refusals / 4), &last) => paused,
                    () = self.nodes.newer_owner(self.stream, self.partition, known) => Ok(()),
                }
            }
            Next::FindOwner => self.pause_and_search(&last).await.map(|_searched| ()),
            Next::Outlast => match self.pause_and_search(&last).await {
                // The refusal itself says more than that the time is over.
                Err(ClientError::NotServed { .. }) => Err(last),
                searched => searched.map(|_searched| ()),
            },
            Next::FindOther(within) => {
                let before = self.nodes.owner(self.stream, self.partition);
                // The refusal itself says more than that the time is over.
                let Ok(searched) = self.pause_and_search(&last).await else { return Err(last) };
                let is_new = self.nodes.owner(self.stream, self.partition) != before;
                // Without a majority nobody else is named.
                let may_come = searched.is_some_and(|searched| searched.is_from_metadata)
                    && self.started.elapsed() < within;
                if is_new || may_come { Ok(()) } else { Err(last) }
            }
        }
    }

    /// The epoch of the newest owner that is known; 0 if there is none.
    fn known_epoch(&self) -> u64 {
        self.nodes.owner(self.stream, self.partition).map_or(0, |owner| owner.epoch)
    }

    /// Tells whether who refuses was named during this call, and is about to take up its epoch.
    fn is_about_to_own(&mut self, last: &ClientError) -> bool {
        // A read that waits may have been answered by it already, and be told that its epoch is over.
        if !self.wait.is_zero() || !matches!(last, ClientError::Data(DataError::NotOwner)) {
            return false;
        }
        let is_named = self.left > 0 && self.known_epoch() > self.left;
        self.refusals += u32::from(is_named);
        is_named && !self.refusals.is_multiple_of(REFUSALS_MAX)
    }

    async fn pause(&self, pause: Duration, last: &ClientError) -> Result<(), ClientError> {
        if Instant::now() + pause >= self.last_attempt_at() {
            return Err(self.not_served(last));
        }
        sleep(pause).await;
        Ok(())
    }

    /// Looks for the owner after a pause that grows with the attempts. `None`: nobody could say.
    async fn pause_and_search(
        &mut self,
        last: &ClientError,
    ) -> Result<Option<Searched>, ClientError> {
        self.attempts += 1;
        let known = self.known_epoch();
        if self.left == 0 {
            self.left = known;
        }
        tokio::select! {
            paused = self.pause(retry::pause(self.attempts, fastrand::f64()), last) => paused?,
            // One search tells of all partitions.
            () = self.nodes.newer_owner(self.stream, self.partition, known) => {
                return Ok(Some(Searched { is_from_metadata: false }));
            }
        }
        let Ok(searched) = timeout_at(self.last_attempt_at(), self.search()).await else {
            return Err(self.not_served(last));
        };
        match searched {
            Ok(searched) => Ok(Some(searched)),
            // It was deleted: whoever follows it learns that.
            Err(error @ ClientError::UnknownStream { .. })
                if self.started.elapsed() > UNKNOWN_STREAM_WAIT =>
            {
                Err(error)
            }
            Err(error) => {
                tracing::debug!(%error, self.stream, "could not ask for owners");
                Ok(None)
            }
        }
    }

    /// Asks until there is news of the partition; what is known serves as well if the metadata confirms it.
    async fn search(&self) -> Result<Searched, ClientError> {
        let partition = self.partition;
        let epoch = self.nodes.owner(self.stream, partition).map_or(0, |owner| owner.epoch);
        let searching = self.nodes.search(self.stream, |known| {
            known.owner(partition).is_some_and(|owner| owner.epoch > epoch)
        });
        match timeout_at(self.give_up_at(), searching).await {
            Ok(searched) => searched,
            Err(_elapsed) => Err(self.not_served(&"nobody says who owns it")),
        }
    }

    fn give_up_at(&self) -> Instant {
        self.started + self.nodes.config.deadline + self.wait
    }

    fn last_attempt_at(&self) -> Instant {
        self.give_up_at() - LAST_ATTEMPT.min(self.nodes.config.deadline / 10)
    }

    fn not_served(&self, last: &dyn std::fmt::Display) -> ClientError {
        let waited_ms = self.started.elapsed().as_millis();
        let (stream, partition) = (self.stream, self.partition);
        let owner = self.nodes.owner(stream, partition);
        let at = owner.map_or_else(String::new, |owner| format!(" at {}", owner.address));
        ClientError::NotServed {
            waited_ms: u64::try_from(waited_ms).unwrap_or(u64::MAX),
            last: format!("{last} ({stream}/{partition}{at})"),
        }
    }
}

/// Whether a request that could not be sent can be sent a moment later, or to somebody else.
/// `was_found`: a node has answered about the stream, so the configured addresses were right once.
fn may_pass(error: &ClientError, was_found: bool) -> bool {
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

/// Asks the nodes about a stream until somebody knows it, for a moment at least.
///
/// # Errors
///
/// [`ClientError::StreamReplaced`]: what has the name now is another stream than the one that was known.
pub(super) async fn find_stream(nodes: &Nodes, stream: &str) -> Result<Searched, ClientError> {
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
}
