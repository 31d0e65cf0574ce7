//! The retention limits that wait for an operator's consent. Limits that come from a snapshot, a
//! recovered voter or a backup may be outdated, so they are kept in a label until they are set.

use std::collections::BTreeMap;

/// Its value is the limit in bytes, a space, and the limit in milliseconds.
pub const PAUSED_RETENTION_LABEL: &str = "palisade.paused-retention";

/// The limits of a stream that are not in force. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct PausedRetention {
    pub bytes: u64,
    pub ms: u64,
}

impl PausedRetention {
    /// Reads a stream's label. A limit does not count if the stream has one `in_force` by now.
    pub fn of(labels: &BTreeMap<String, String>, in_force: [u64; 2]) -> Option<PausedRetention> {
        let (bytes, ms) = labels.get(PAUSED_RETENTION_LABEL)?.split_once(' ')?;
        let paused = PausedRetention { bytes: bytes.parse().ok()?, ms: ms.parse().ok()? };
        paused.without(in_force.map(|limit| limit > 0))
    }

    /// Returns the limits that an operator has not decided on, if any.
    pub(super) fn without(self, [has_bytes, has_ms]: [bool; 2]) -> Option<PausedRetention> {
        let bytes = if has_bytes { 0 } else { self.bytes };
        let ms = if has_ms { 0 } else { self.ms };
        (bytes > 0 || ms > 0).then_some(PausedRetention { bytes, ms })
    }

    /// Returns the value of the label.
    pub fn to_label(self) -> String {
        format!("{} {}", self.bytes, self.ms)
    }
}
