//! Handles promise requests for many partitions at once, creating the partitions that do not exist
//! yet.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine_format::id::{Epoch, PartitionId};
use palisade_engine_store::DESCRIPTOR_RETRY_AFTER;
use tokio::task::coop::unconstrained;

use super::create::InitialState;
use super::record::PartitionRecord;
use super::report::CreateError;
use super::request::PromiseAnswer;
use super::shard::{CREATED_AT_ONCE, Shard};
use crate::partition::{
    FirstPromise, HeldTerm, PartitionLog, PromiseError, PromiseRequest, UnknownLog,
};

/// The most promises in progress at once. Each takes a few KiB of memory while it waits for its
/// commit.
const PROMISED_AT_ONCE: usize = 4096;

impl Shard {
    /// Makes the promises, which share commits of the table. Returns the results in request order.
    pub(super) async fn promise_all(
        self: &Rc<Self>,
        requests: Vec<PromiseRequest>,
    ) -> Vec<PromiseAnswer> {
        // Create the missing partitions first, so that all promises then land in the same commit.
        let found = stream::iter(&requests).map(|request| self.find_or_create(request));
        let found: Vec<_> = found.buffered(CREATED_AT_ONCE).collect().await;
        let promises =
            stream::iter(requests.into_iter().zip(found)).map(async |(request, found)| {
                let (log, record) = match found {
                    Ok(found) => found,
                    Err(error) => return PromiseAnswer::refused(create_error(error)),
                };
                PromiseAnswer { promised: log.promise(request).await, record: Some(record) }
            });
        // Without this, Tokio's cooperative budget starts only 128 promises at a time, and the
        // first commit would have only those.
        unconstrained(promises.buffered(PROMISED_AT_ONCE).collect()).await
    }

    /// Drops a replica's records for a term whose replica set excludes it. A missing replica is
    /// recreated empty, with that term's promise.
    pub(super) async fn remove_replica(
        &self,
        request: PromiseRequest,
    ) -> Result<Arc<PartitionRecord>, PromiseError> {
        request.check_removal(self.context.identity.storage)?;
        let promise = Box::new(FirstPromise::of(&request));
        let created = self.create(request.spec(), InitialState::Removed(promise)).await;
        let record = created.map_err(create_error)?;
        let log = self.log(record.slot).ok_or(PromiseError::Closed)?;
        log.remove_replica(request).await?;
        Ok(record)
    }

    /// Returns each partition's promise, or `None` if it is uncertain, as for a partition that is
    /// being created, is offline or is missing.
    pub(super) fn terms(&self, partitions: &[PartitionId]) -> Vec<Option<HeldTerm>> {
        let term = |id: &PartitionId| {
            if let Some(log) = self.log_of(id) {
                return log.held_term();
            }
            let was_here =
                self.offline.borrow().contains(id) || self.missing.borrow().contains_key(id);
            let is_certain = !self.claims.is_held(id) && !was_here;
            let storage = self.context.identity.storage;
            is_certain.then_some(HeldTerm { storage, promised: Epoch::NONE, descriptor: None })
        };
        partitions.iter().map(term).collect()
    }

    async fn find_or_create(
        &self,
        request: &PromiseRequest,
    ) -> Result<(Rc<PartitionLog>, Arc<PartitionRecord>), CreateError> {
        let promise = Box::new(FirstPromise::of(request));
        let record = self.create(request.spec(), InitialState::Promise(promise)).await?;
        Ok((self.log(record.slot).ok_or(CreateError::Closed)?, record))
    }
}

fn create_error(error: CreateError) -> PromiseError {
    match error {
        CreateError::SetAside { .. } | CreateError::NameSetAside { .. } => {
            PromiseError::Unknown { reason: UnknownLog::SetAside }
        }
        CreateError::Missing { .. } => PromiseError::Unknown { reason: UnknownLog::Missing },
        // Like a full disk, the limit lasts until something is deleted.
        CreateError::TooManyPartitions { .. } => PromiseError::DiskFull,
        CreateError::Disk(error) if error.is_full() => PromiseError::DiskFull,
        CreateError::Disk(error) => PromiseError::Stopped { error: Arc::clone(&error) },
        CreateError::TooFewFiles { .. } => {
            PromiseError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER }
        }
        CreateError::Restoring { .. }
        | CreateError::OtherThread
        | CreateError::Settings(_)
        | CreateError::NameTaken { .. }
        | CreateError::NameAmbiguous { .. }
        | CreateError::IndexMismatch { .. }
        | CreateError::IdTaken { .. }
        | CreateError::Unknown { .. }
        | CreateError::UnknownId { .. }
        | CreateError::NotReopened { .. }
        | CreateError::Closed => PromiseError::Closed,
    }
}
