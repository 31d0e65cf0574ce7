//! Executes one move of a plan through ordinary admin changes, and waits until it has taken effect.
//!
//! It keeps no state in the cluster. An admitted change completes by itself if the command exits.

use std::cell::Cell;
use std::time::Duration;

use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, AdminError, ChangeRequest, PartitionEntry,
};
use palisade_sidecar::types::{OperationId, Stage};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::plan::Move;

/// The most requests in flight for all moves together, so that they leave room at the admin port.
const REQUESTS_MAX: usize = 16;
/// The longest pause between two polls of one move, and the age up to which a list of nodes is used.
const POLL_PAUSE_MAX: Duration = Duration::from_secs(2);
/// How often the metadata is polled at the start of a move.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// How long to retry after a transient fault, such as an election or a voter restart.
const FAULT_WAIT: Duration = Duration::from_secs(15);
/// How long the new owner has to win its election before the request is repeated. The wait doubles
/// each time, because each attempt briefly interrupts the partition.
const HAND_OVER_WAIT: Duration = Duration::from_secs(2);

/// Why a move was not completed.
#[derive(Debug)]
pub(super) enum MoveError {
    /// This partition cannot be moved as planned. Other moves may still succeed.
    Refused(String),
    /// The cluster is unhealthy, or the move is still in progress. No further move should start.
    Stuck(String),
}

/// Moves partitions.
#[derive(Debug)]
pub(super) struct Mover {
    admin: AdminClient,
    /// The time limit for one request.
    deadline: Duration,
    /// The time limit for one move.
    move_within: Duration,
    has_changed: Cell<bool>,
    requests: Semaphore,
    /// The names of the nodes that are gone, and when they were listed.
    gone: Mutex<Option<(Instant, Vec<String>)>>,
    /// When the majority was last seen, or the first move began.
    majority_seen_at: Mutex<Instant>,
}

impl Mover {
    pub(super) fn new(admin: AdminClient, deadline: Duration, move_within: Duration) -> Mover {
        Mover {
            admin,
            deadline,
            move_within,
            has_changed: Cell::new(false),
            requests: Semaphore::new(REQUESTS_MAX),
            gone: Mutex::default(),
            majority_seen_at: Mutex::new(Instant::now()),
        }
    }

    /// Returns whether any change was admitted, or may have been.
    pub(super) fn has_changed(&self) -> bool {
        self.has_changed.get()
    }

    pub(super) async fn execute(&self, change: &Move) -> Result<(), MoveError> {
        let moving = async {
            if change.replicas != change.replicas_before {
                let operation = self.change_replicas(change).await?;
                self.until_copied(change, operation).await?;
            }
            self.hand_over(change).await
        };
        timeout(self.move_within, moving).await.unwrap_or_else(|_elapsed| {
            Err(MoveError::Stuck(format!(
                "not finished within {:?}; an admitted change continues in the background, see \
                 `palisade partition show {}`",
                self.move_within, change.partition
            )))
        })
    }

    async fn change_replicas(&self, change: &Move) -> Result<OperationId, MoveError> {
        self.propose(change, |now| {
            if now.replicas != change.replicas_before || !now.joining.is_empty() {
                return Err(changed_meanwhile());
            }
            Ok(AdminChange::ChangeReplicas {
                partition: change.partition.clone(),
                replicas: change.replicas.clone(),
                expected_epoch: Some(now.epoch),
            })
        })
        .await
    }

    /// Waits until the new replicas have all records and the new set has settled.
    async fn until_copied(&self, change: &Move, operation: OperationId) -> Result<(), MoveError> {
        let began = Instant::now();
        loop {
            self.pause(began).await?;
            // A lagging voter may not know the operation yet.
            let entry =
                self.with_retries(|| self.admin.operation(operation, self.deadline)).await?;
            match entry.and_then(|entry| entry.progress).map(|progress| progress.stage) {
                Some(Stage::Finished) => return Ok(()),
                Some(Stage::Replaced) => return Err(changed_meanwhile()),
                Some(Stage::UnderWay) | None => {}
            }
            if let Some(node) = self.first_gone(&change.replicas).await? {
                return Err(MoveError::Stuck(format!(
                    "{} is gone; the move continues when it returns, or `palisade partition \
                     replicas {} --nodes {}` reverts it",
                    node,
                    change.partition,
                    change.replicas_before.join(",")
                )));
            }
        }
    }

    /// Returns one of `nodes` that is gone. All moves share one list of the nodes.
    async fn first_gone(&self, nodes: &[String]) -> Result<Option<String>, MoveError> {
        let mut gone = self.gone.lock().await;
        if gone.as_ref().is_none_or(|(listed_at, _)| listed_at.elapsed() >= POLL_PAUSE_MAX) {
            let all = self.with_retries(|| self.admin.nodes(self.deadline)).await?;
            let names = all.into_iter().filter(|node| node.gone).map(|node| node.name);
            *gone = Some((Instant::now(), names.collect()));
        }
        Ok(gone.iter().flat_map(|(_, names)| names).find(|name| nodes.contains(name)).cloned())
    }

    /// Makes the planned node both the owner and the preferred owner, so that the partition stays
    /// there.
    async fn hand_over(&self, change: &Move) -> Result<(), MoveError> {
        let mut wait = HAND_OVER_WAIT;
        let began = Instant::now();
        let mut ask_at = began;
        loop {
            match self.partition(change).await?.owner {
                Some(owner) if owner == change.owner => return Ok(()),
                Some(_other) if Instant::now() >= ask_at => {
                    let request = |now: PartitionEntry| {
                        Ok(AdminChange::MovePartition {
                            partition: change.partition.clone(),
                            to: change.owner.clone(),
                            expected_epoch: Some(now.epoch),
                        })
                    };
                    self.propose(change, request).await?;
                    ask_at = Instant::now() + wait;
                    wait *= 2;
                }
                _ => {}
            }
            self.pause(began).await?;
        }
    }

    /// Pauses between two polls of a step that `began`. Fails once the majority has been lost for a
    /// while, because a voter still answers the polls then, but no move can end.
    async fn pause(&self, began: Instant) -> Result<(), MoveError> {
        sleep(poll_pause(began)).await;
        if began.elapsed() < FAULT_WAIT {
            return Ok(());
        }
        let mut seen_at = self.majority_seen_at.lock().await;
        let give_up_at = began.max(*seen_at) + 2 * FAULT_WAIT;
        if seen_at.elapsed() < FAULT_WAIT {
            return Ok(());
        }
        if self
            .with_retries(|| self.admin.status(self.deadline.max(FAULT_WAIT)))
            .await?
            .majority
            .held
        {
            *seen_at = Instant::now();
        } else if Instant::now() >= give_up_at {
            let why = "the voters have lost their majority; the move continues when it is back";
            return Err(MoveError::Stuck(why.to_owned()));
        }
        Ok(())
    }

    /// Builds a change from the partition's current state with `request`, and retries until it is
    /// admitted.
    async fn propose(
        &self,
        change: &Move,
        request: impl Fn(PartitionEntry) -> Result<AdminChange, MoveError>,
    ) -> Result<OperationId, MoveError> {
        let give_up_at = Instant::now() + FAULT_WAIT;
        let mut unresolved = None;
        loop {
            // A request with an unknown outcome is repeated with the same ID, which returns the
            // original result.
            let attempt = match unresolved.take() {
                Some(attempt) => attempt,
                None => ChangeRequest {
                    operation_id: Some(OperationId::random()),
                    ..ChangeRequest::new(request(self.partition(change).await?)?)
                },
            };
            let fault =
                match self.with_retries(|| self.admin.change(&attempt, self.deadline)).await? {
                    AdminAnswer::Admitted { operation_id, .. } => {
                        self.has_changed.set(true);
                        return Ok(operation_id);
                    }
                    AdminAnswer::Unknown { operation_id, .. } => {
                        self.has_changed.set(true);
                        unresolved = Some(attempt);
                        format!("the outcome is unknown; see `palisade op show {operation_id}`")
                    }
                    AdminAnswer::Refused { reason, message, retry_after_ms, .. } => {
                        let is_transient =
                            matches!(reason.as_str(), "epoch_mismatch" | "change_under_way");
                        if retry_after_ms == 0 && !is_transient {
                            return Err(MoveError::Refused(message));
                        }
                        message
                    }
                };
            if Instant::now() >= give_up_at {
                return Err(MoveError::Stuck(fault));
            }
            sleep(POLL_EVERY).await;
        }
    }

    async fn partition(&self, change: &Move) -> Result<PartitionEntry, MoveError> {
        let found =
            self.with_retries(|| self.admin.partition(&change.stream, change.index, self.deadline));
        found.await?.ok_or_else(|| MoveError::Refused("its stream was deleted".to_owned()))
    }

    /// Retries a failed request for up to [`FAULT_WAIT`].
    async fn with_retries<T, F: Future<Output = Result<T, AdminError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, MoveError> {
        let give_up_at = Instant::now() + FAULT_WAIT;
        loop {
            let turn = self.requests.acquire().await;
            let answer = request().await;
            drop(turn);
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) if Instant::now() >= give_up_at => {
                    return Err(MoveError::Stuck(error.to_string()));
                }
                Err(_transient) => sleep(POLL_EVERY).await,
            }
        }
    }
}

/// Polls less often the longer a step takes, so that many slow moves do not slow the voters down.
fn poll_pause(began: Instant) -> Duration {
    (began.elapsed() / 2).clamp(POLL_EVERY, POLL_PAUSE_MAX)
}

fn changed_meanwhile() -> MoveError {
    MoveError::Refused("another change has altered its replicas since the plan was made".to_owned())
}
