//! Promises of many partitions at once; one that is not there is created first.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use tokio::task::coop::unconstrained;

use super::creating::Beginning;
use super::record::PartitionRecord;
use super::report::CreateError;
use super::request::PromiseAnswer;
use super::shard::{CREATED_AT_ONCE, Shard};
use crate::id::{Epoch, PartitionId};
use crate::io::disk::Disk;
use crate::partition::{
    DESCRIPTOR_RETRY_AFTER, FirstPromise, HeldTerm, PartitionLog, PromiseError, PromiseRequest,
    SHARED_PROMISES_MIN, UnknownLog,
};

/// Promises given at the same time. Each takes some KiB of memory while it waits for the write they share.
const PROMISED_AT_ONCE: usize = 4096;

impl<D: Disk> Shard<D> {
    /// Gives promises, many of them with one durable write, and answers in the order of the requests.
    pub(super) async fn promise_all(
        self: &Rc<Self>,
        requests: Vec<PromiseRequest>,
    ) -> Vec<PromiseAnswer> {
        // Those that are not there are made first, so that the rest comes together.
        let found = stream::iter(&requests).map(|request| self.find_or_create(request));
        let found: Vec<_> = found.buffered(CREATED_AT_ONCE).collect().await;
        let partitions: Vec<_> = requests.iter().map(|request| request.partition).collect();
        let listed =
            self.list(&partitions).await.map_err(|error| CreateError::of_disk(error.into()));
        let is_shared = requests.len() >= SHARED_PROMISES_MIN;
        let promises =
            stream::iter(requests.into_iter().zip(found)).map(async |(request, found)| {
                let is_listed = self.copies.is_listed(&request.partition);
                let (log, record) = match found {
                    Ok(found) => found,
                    Err(error) => return PromiseAnswer::refused(create_error(error)),
                };
                if let (false, Err(error)) = (is_listed, &listed) {
                    return PromiseAnswer::refused(create_error(error.clone()));
                }
                PromiseAnswer {
                    promised: log.promise(request, is_shared).await,
                    record: Some(record),
                }
            });
        // Else the runtime lets 128 begin at a time, and the write they share starts with those.
        unconstrained(promises.buffered(PROMISED_AT_ONCE).collect()).await
    }

    /// Has a copy drop its records on the word of a term that does without it. One whose files are gone begins anew, with
    /// the promise of that term.
    pub(super) async fn remove_copy(
        &self,
        request: PromiseRequest,
    ) -> Result<Arc<PartitionRecord>, PromiseError> {
        request.check_removal(self.context.identity.storage)?;
        let promise = Box::new(FirstPromise::of(&request));
        let created = self.create(request.spec(), Beginning::Removed(promise)).await;
        let record = created.map_err(create_error)?;
        let listed = self.list(&[request.partition]).await;
        listed.map_err(|error| create_error(CreateError::of_disk(error.into())))?;
        let log = self.log(record.slot).ok_or(PromiseError::Closed)?;
        log.remove_copy(request).await?;
        Ok(record)
    }

    /// Says what is promised for each partition; nothing of one that is being created, or was set aside.
    pub(super) fn terms(&self, partitions: &[PartitionId]) -> Vec<Option<HeldTerm>> {
        let term = |id: &PartitionId| {
            if let Some(log) = self.log_of(id) {
                return log.held_term();
            }
            let was_here =
                self.refused.borrow().contains(id) || self.copies.generation(id).is_some();
            let is_certain = !self.claims.is_held(id) && !was_here;
            let storage = self.context.identity.storage;
            is_certain.then_some(HeldTerm { storage, promised: Epoch::NONE, descriptor: None })
        };
        partitions.iter().map(term).collect()
    }

    async fn find_or_create(
        &self,
        request: &PromiseRequest,
    ) -> Result<(Rc<PartitionLog<D>>, Arc<PartitionRecord>), CreateError> {
        let promise = Box::new(FirstPromise::of(request));
        let record = self.create(request.spec(), Beginning::Promise(promise)).await?;
        self.copies.note(request.partition, request.descriptor.loss_generation);
        Ok((self.log(record.slot).ok_or(CreateError::Closed)?, record))
    }
}

fn create_error(error: CreateError) -> PromiseError {
    match error {
        CreateError::SetAside { .. } | CreateError::NameSetAside { .. } => {
            PromiseError::Unknown { reason: UnknownLog::SetAside }
        }
        CreateError::Missing { .. } => PromiseError::Unknown { reason: UnknownLog::Missing },
        CreateError::Busy { retry_after } => PromiseError::Busy { retry_after },
        CreateError::Disk(error) if error.is_full() => PromiseError::DiskFull,
        CreateError::Disk(error) => PromiseError::Stopped { error: Arc::clone(&error) },
        CreateError::TooFewFiles { .. } => {
            PromiseError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER }
        }
        CreateError::NameTaken { .. }
        | CreateError::NameAmbiguous { .. }
        | CreateError::IndexMismatch { .. }
        | CreateError::IdTaken { .. }
        | CreateError::Unknown { .. }
        | CreateError::UnknownId { .. }
        | CreateError::NotReopened { .. }
        | CreateError::Closed => PromiseError::Closed,
    }
}
