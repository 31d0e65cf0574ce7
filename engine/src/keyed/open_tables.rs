//! Lets all callers of a standalone engine share the one task of a partition's table.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use palisade_engine_format::id::PartitionId;

use super::ends::Ends;
use super::entry::Purpose;
use super::error::StateError;
use super::table_task::{Job, TableHandle};
use super::task::WeakTaskHandle;
use crate::handles::Partition;

/// The last table of each partition. It keeps none of them open.
#[derive(Default)]
pub(super) struct OpenTables(Mutex<HashMap<PartitionId, Place>>);

/// It stays locked while a table opens.
type Place = Arc<tokio::sync::Mutex<Option<OpenTable>>>;

struct OpenTable {
    task: WeakTaskHandle<Job>,
    ends: Arc<Ends>,
    purpose: Purpose,
    /// The task's own handle, which stays closed when the partition is reopened.
    log: Partition,
}

impl OpenTables {
    /// Returns the partition's table, and starts its task unless that is running.
    pub(super) async fn open(
        &self,
        log: &Partition,
        purpose: Purpose,
    ) -> Result<TableHandle, StateError> {
        let place = self.place_of(log.id());
        let mut place = place.lock().await;
        if let Some(open) = place.as_ref().filter(|open| open.purpose == purpose)
            && let Some(task) = open.task.upgrade(log)
        {
            if !open.log.is_closed() {
                return Ok(TableHandle { task, ends: open.ends.clone() });
            }
            task.close().await;
        }
        let table = TableHandle::start(log, purpose).await?;
        let task = table.task.downgrade();
        *place =
            Some(OpenTable { task, ends: table.ends.clone(), purpose, log: log.for_state_task() });
        Ok(table)
    }

    fn place_of(&self, id: PartitionId) -> Place {
        let mut places = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if places.len() == places.capacity() {
            places.retain(|_, place| Arc::strong_count(place) > 1 || is_in_use(place));
        }
        places.entry(id).or_default().clone()
    }
}

fn is_in_use(place: &Place) -> bool {
    place.try_lock().is_ok_and(|open| open.as_ref().is_some_and(|open| open.task.has_handles()))
}
