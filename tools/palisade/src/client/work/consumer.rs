//! A worker's client of its queue, which reads the token file again when its token is refused.

use std::time::Duration;

use palisade_cli::QueueArgs;
use palisade_sidecar::client::{
    ClientError, DataError, QueueClient, QueueRecord, Receipt, Settlement,
};
use palisade_sidecar::types::HelloRefusal;
use tokio::time::{Instant, sleep};

use crate::client::queue::{connect, has_ready};

/// The pause before each attempt to connect again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);
/// A call that fails on this many new connections lacks a right. One is too few, because the nodes
/// learn of a new token at different times.
const RECONNECTIONS_MAX: u32 = 4;

#[derive(Clone)]
pub(super) struct Consumer<'a> {
    args: &'a QueueArgs,
    queue: QueueClient,
    /// The new connections since a call was last let through.
    reconnections: u32,
}

impl<'a> Consumer<'a> {
    pub(super) fn new(args: &'a QueueArgs, queue: QueueClient) -> Consumer<'a> {
        Consumer { args, queue, reconnections: 0 }
    }

    pub(super) async fn receive(
        &mut self,
        records_max: usize,
        wait: Duration,
    ) -> Result<Vec<QueueRecord>, ClientError> {
        loop {
            let received = self.queue.receive(records_max, wait).await;
            if !self.reconnect_after(received.as_ref().err()).await {
                return received;
            }
        }
    }

    pub(super) async fn has_ready(&self) -> anyhow::Result<bool> {
        has_ready(&self.queue, &self.args.name).await
    }

    pub(super) async fn settle(
        &mut self,
        receipt: Receipt,
        how: Settlement,
    ) -> Result<(), ClientError> {
        loop {
            let settled = self.queue.settle(&[receipt], how).await;
            if !self.reconnect_after(settled.as_ref().err()).await {
                return settled;
            }
        }
    }

    /// Returns whether the call should be repeated. A token is revoked before its file is replaced,
    /// so this waits up to the deadline for a valid one.
    async fn reconnect_after(&mut self, error: Option<&ClientError>) -> bool {
        let may_help =
            error.is_some_and(is_denial) && self.args.client.credentials.has_token_file();
        if !may_help || self.reconnections == RECONNECTIONS_MAX {
            self.reconnections = 0;
            return false;
        }
        let give_up_at = Instant::now() + self.args.client.deadline;
        loop {
            sleep(RECONNECT_PAUSE).await;
            match connect(self.args).await {
                Ok(queue) => {
                    (self.queue, self.reconnections) = (queue, self.reconnections + 1);
                    return true;
                }
                Err(_) if Instant::now() < give_up_at => {}
                Err(error) => {
                    eprintln!("cannot connect again with the token file: {error:#}");
                    return false;
                }
            }
        }
    }
}

fn is_denial(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Data(DataError::Denied { .. })
            | ClientError::Refused { refusal: HelloRefusal::Unauthenticated { .. }, .. }
    )
}
