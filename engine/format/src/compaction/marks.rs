//! What compaction may have removed from a log, and the rule for mixing the batches of two logs.
//! Source: `docs/PROTOCOL.md#compaction`.

use crate::FormatError;
use crate::fields::{FieldReader, FieldVec};
use crate::id::Offset;

/// `purged <= cleaned <= horizon` always holds. A replica that is catching up may end below them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// Tombstones below this offset may be gone.
    pub purged: Offset,
    /// The log holds no record that a record below this offset has replaced.
    pub cleaned: Offset,
    /// No record from this offset on was removed, or has caused a removal.
    pub horizon: Offset,
    /// The loss generation to which the offsets refer.
    pub generation: u64,
}

impl Marks {
    /// Returns the marks of this log once it has taken batches from `from` on out of the log of
    /// `sender`. Returns `None` if it could then hold a deleted key without its tombstone.
    #[must_use]
    pub fn after_taking(self, from: Offset, sender: Marks) -> Option<Marks> {
        let raised = |own: Offset, other: Offset| if other > from { own.max(other) } else { own };
        let purged = raised(self.purged, sender.purged);
        let horizon = raised(self.horizon, sender.horizon);
        let cleaned = self.cleaned.min(sender.cleaned.max(from));
        let generation = if horizon > self.horizon { sender.generation } else { self.generation };
        (purged <= cleaned).then_some(Marks { purged, cleaned, horizon, generation })
    }

    pub fn encode(&self, fields: &mut FieldVec) {
        for field in [self.purged.0, self.cleaned.0, self.horizon.0, self.generation] {
            fields.u64(field);
        }
    }

    pub fn decode(fields: &mut FieldReader<'_>) -> Result<Marks, FormatError> {
        let [purged, cleaned, horizon] = [fields.u64()?, fields.u64()?, fields.u64()?].map(Offset);
        if ![purged, cleaned, horizon].is_sorted() {
            return Err(fields.refuse("order of the compaction marks", cleaned.0));
        }
        Ok(Marks { purged, cleaned, horizon, generation: fields.u64()? })
    }
}
