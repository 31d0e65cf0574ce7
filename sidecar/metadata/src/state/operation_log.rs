//! The outcomes of the latest operations, which retries receive.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::shared_map::SharedMap;
use super::{OPERATIONS_MAX, Operation, OperationId};

/// A clone shares most of its memory. It serialises as a list, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OperationLog {
    by_sequence: SharedMap<u64, Arc<Operation>>,
    sequences: SharedMap<OperationId, u64>,
    next_sequence: u64,
}

impl OperationLog {
    pub(super) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub(super) fn get(&self, id: OperationId) -> Option<&Operation> {
        self.by_sequence.get(self.sequences.get(&id)?).map(Arc::as_ref)
    }

    /// Adds the newest operation. A full log forgets its oldest.
    pub(super) fn push(&mut self, operation: Operation) {
        let oldest = self.by_sequence.values().next().map(|it| (it.sequence, it.id));
        if let Some((sequence, id)) = oldest.filter(|_| self.by_sequence.len() == OPERATIONS_MAX) {
            self.by_sequence.remove(&sequence);
            self.sequences.remove(&id);
        }
        self.next_sequence = operation.sequence.saturating_add(1);
        self.sequences.insert(operation.id, operation.sequence);
        self.by_sequence.insert(operation.sequence, Arc::new(operation));
    }

    #[cfg(test)]
    pub(super) fn lengths(&self) -> [usize; 2] {
        [self.by_sequence.len(), self.sequences.len()]
    }
}

impl FromIterator<Operation> for OperationLog {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> OperationLog {
        let mut log = OperationLog::default();
        operations.into_iter().for_each(|operation| log.push(operation));
        log
    }
}

impl Serialize for OperationLog {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self.by_sequence.values()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for OperationLog {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<OperationLog, D::Error> {
        Vec::<Operation>::deserialize(deserializer).map(OperationLog::from_iter)
    }
}
