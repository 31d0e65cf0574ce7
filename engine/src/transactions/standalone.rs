//! The handle to the transactions of a standalone engine.

use std::time::Duration;

use super::coordinator::{Requester, TransactionCoordinator};
use super::producer::TransactionalProducer;
use super::{TIMEOUT_DEFAULT, TransactionError, TransactionStatus, own_coordinators};
use crate::handles::Engine;

/// The coordinator of a standalone engine's transactions. A handle is cheap to clone, and keeps the
/// engine open.
#[derive(Clone, Debug)]
pub struct Transactions {
    pub(super) coordinator: TransactionCoordinator,
    pub(super) engine: Engine,
}

impl Engine {
    /// Starts the producer with the transactional id `name`; see [`Transactions::producer`].
    ///
    /// # Errors
    ///
    /// Those of [`transactions`](Self::transactions) and [`Transactions::producer`].
    pub async fn producer(&self, name: &str) -> Result<TransactionalProducer, TransactionError> {
        self.transactions().await?.producer(name).await
    }

    /// Returns the engine's coordinator, to list transactions or to choose their timeout.
    ///
    /// # Errors
    ///
    /// [`TransactionError::StandaloneOnly`], or [`TransactionError::State`] if the coordinator's log
    /// cannot be created or read.
    pub async fn transactions(&self) -> Result<Transactions, TransactionError> {
        let coordinator = own_coordinators::coordinator(self).await?;
        Ok(Transactions { coordinator, engine: self.clone() })
    }
}

impl Transactions {
    /// Starts the producer with the transactional id `name`. Any earlier producer of that name is
    /// fenced, and its open transaction is aborted before this returns.
    ///
    /// # Errors
    ///
    /// [`TransactionError::BadId`], [`TransactionError::PreviousUnfinished`] or
    /// [`TransactionError::State`].
    pub async fn producer(&self, name: &str) -> Result<TransactionalProducer, TransactionError> {
        self.producer_with_timeout(name, TIMEOUT_DEFAULT).await
    }

    /// Like [`producer`](Self::producer), with another timeout than [`TIMEOUT_DEFAULT`]. A
    /// transaction is aborted within a second after it has been open for that long.
    ///
    /// # Errors
    ///
    /// [`TransactionError::BadTimeout`], and those of [`producer`](Self::producer).
    pub async fn producer_with_timeout(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<TransactionalProducer, TransactionError> {
        let requester = Requester { name: name.to_owned(), user: None };
        let (session, previous) = self
            .coordinator
            .start_producer(requester.clone(), timeout, None, String::new(), |_| false)
            .await?;
        previous.wait_for_previous().await?;
        Ok(TransactionalProducer::new(self.clone(), requester, session))
    }

    /// Returns the transactions that are open or ending, ordered by their transactional ids.
    ///
    /// # Errors
    ///
    /// Returns [`TransactionError::State`] if the state has closed.
    pub async fn list(&self) -> Result<Vec<TransactionStatus>, TransactionError> {
        Ok(self.coordinator.list(false, String::new(), usize::MAX).await?)
    }

    /// Stops the coordinator and all its producers, as a crash would. Open transactions are aborted
    /// by the next call of [`Engine::transactions`] or [`Engine::producer`], or by the next open. A
    /// program does not need this call: the coordinator closes with its engine.
    pub async fn close(&self) {
        self.coordinator.close().await;
    }
}
