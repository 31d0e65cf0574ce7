//! Finds the aborted transactions among a range of offsets, in the table and in the log's lists.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::{Abort, AbortList, Aborts, Role};
use palisade_engine_protocol::TransactionTable;
use palisade_engine_store::{PayloadCheck, ReadBound, ReadError};

use crate::partition::PartitionLog;

/// A sequential reader needs two lists where their transactions overlap.
const CACHED_LISTS_MAX: usize = 2;

/// The abort lists that were read last, each with its offset.
#[derive(Debug, Default)]
pub(crate) struct ListCache(RefCell<Vec<(Offset, Rc<AbortList>)>>);

impl ListCache {
    /// Call this when offsets may be used again.
    pub(crate) fn clear(&self) {
        self.0.take();
    }

    fn get(&self, offset: Offset) -> Option<Rc<AbortList>> {
        self.0.borrow().iter().find(|(at, _)| *at == offset).map(|(_, list)| list.clone())
    }

    fn insert(&self, offset: Offset, list: Rc<AbortList>) {
        let mut lists = self.0.borrow_mut();
        lists.truncate(CACHED_LISTS_MAX - 1);
        lists.insert(0, (offset, list));
    }
}

/// The aborts that the table had at one instant, and the lists that hold the others.
pub(crate) struct AbortSearch {
    offsets: Range<Offset>,
    found: Vec<Abort>,
    lists: Vec<Offset>,
}

impl AbortSearch {
    /// Starts a search below the stable offset. No batch below `purged` has a role as data.
    pub(crate) fn new(
        table: &TransactionTable,
        offsets: Range<Offset>,
        purged: Offset,
    ) -> AbortSearch {
        let offsets = offsets.start.max(purged)..offsets.end;
        if offsets.is_empty() {
            return AbortSearch { offsets, found: Vec::new(), lists: Vec::new() };
        }
        let aborts = table.spans().aborts();
        let later = &aborts[aborts.partition_point(|abort| abort.end <= offsets.start)..];
        AbortSearch {
            found: later.iter().copied().filter(|abort| abort.overlaps(&offsets)).collect(),
            lists: table.spans().lists_for(offsets.clone()).map(|list| list.offset).collect(),
            offsets,
        }
    }

    /// Returns the result unless a list must be read.
    pub(crate) fn finish_now(self) -> Option<Aborts> {
        self.lists.is_empty().then(|| Aborts::new(self.found))
    }

    /// Reads the lists. The result holds only if compaction has not raised `purged` meanwhile.
    pub(crate) async fn finish(mut self, log: &PartitionLog) -> Result<Aborts, ReadError> {
        let from = self.offsets.start;
        for offset in self.lists {
            let list = read_list(log, offset).await.map_err(|error| match error {
                // Without the list, it is unknown which of these records may be shown.
                ReadError::Corrupt { path, positions, .. } => {
                    ReadError::Corrupt { path, positions, offsets: self.offsets.clone() }
                }
                ReadError::BelowLogStart { log_start, .. } => {
                    ReadError::BelowLogStart { from, log_start }
                }
                error => error,
            })?;
            let Some(list) = list else { continue };
            if from < list.log_start {
                // This replica has yet to follow a trim.
                return Err(ReadError::BelowLogStart { from, log_start: list.log_start });
            }
            self.found.extend(list.aborts.iter().filter(|abort| abort.overlaps(&self.offsets)));
        }
        Ok(Aborts::new(self.found))
    }
}

/// Returns `None` if compaction has removed the list.
async fn read_list(log: &PartitionLog, offset: Offset) -> Result<Option<Rc<AbortList>>, ReadError> {
    if let Some(list) = log.abort_lists.get(offset) {
        return Ok(Some(list));
    }
    let read =
        log.stored.read_from_disk(offset, 1, PayloadCheck::Now, ReadBound::Committed).await?;
    let Some(batch) = read.runs.decode().into_iter().next() else {
        // A replica that has lost its tail must learn again that the list is committed.
        return Err(ReadError::Busy { retry_after: Duration::from_millis(50) });
    };
    if !matches!(batch.role(), Some(Role::List { .. })) {
        return Ok(None);
    }
    let list = AbortList::decode(&batch.payload()).expect("the payload's check has decoded it");
    let list = Rc::new(list);
    log.abort_lists.insert(offset, list.clone());
    Ok(Some(list))
}
