//! The compaction state of one replica, as its row and the messages between replicas hold it.
//!
//! | bytes | field |
//! |---|---|
//! | 8, 8, 8, 8 | marks: purged, cleaned, horizon, loss generation |
//! | 8 | first tombstone |
//! | 8, 8 | floor, and its time |
//! | 1 | 0 if compaction is off; 1 if settings follow; 2 if they include a maximum lag |
//! | 1, 12, 12, 12 | dirty percent, minimum lag, tombstone delay, maximum lag |
//!
//! A duration has 8 bytes of seconds and 4 of nanoseconds.

use std::time::Duration;

use super::{Compaction, Marks};
use crate::fields::{FieldReader, FieldVec};
use crate::id::Offset;
use crate::{FormatError, WallTime};

/// The default is the state of a log that was never compacted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionState {
    pub settings: Option<Compaction>,
    pub marks: Marks,
    /// The log has no tombstone below this offset.
    pub first_tombstone: Offset,
    /// Every replica had cleaned up to this offset at `floor_time`.
    pub floor: Offset,
    pub floor_time: WallTime,
}

impl CompactionState {
    /// Returns whether a pass would remove tombstones.
    #[must_use]
    pub fn has_expired_tombstones(&self) -> bool {
        self.first_tombstone < self.marks.purged
    }

    /// Starts the tombstone delay for `floor` unless one is running, and ends a delay that is over.
    pub fn age_tombstones(&mut self, floor: Offset, now: WallTime) {
        let Some(settings) = self.settings.filter(|_| now != WallTime::UNKNOWN) else { return };
        if self.floor <= self.marks.purged && floor > self.marks.purged.max(self.first_tombstone) {
            (self.floor, self.floor_time) = (floor, now);
        }
        if Duration::from_micros(now.0.saturating_sub(self.floor_time.0))
            >= settings.tombstone_delay
        {
            self.purge_below(self.floor);
        }
    }

    /// Takes over what the owner decides: the settings, and which tombstones may go.
    pub fn follow(&mut self, owner: &CompactionState) {
        self.settings = owner.settings.or(self.settings);
        (self.floor, self.floor_time) = (owner.floor, owner.floor_time);
        self.purge_below(owner.marks.purged);
    }

    /// Returns whether a follower with this state has nothing left to do.
    #[must_use]
    pub fn has_reached(&self, owner: &CompactionState) -> bool {
        let mut followed = *self;
        followed.follow(owner);
        followed == *self
            && self.marks.cleaned >= owner.marks.cleaned
            && !self.has_expired_tombstones()
    }

    fn purge_below(&mut self, end: Offset) {
        self.marks.purged = self.marks.purged.max(end.min(self.marks.cleaned));
    }

    /// Forgets everything about the offsets from `end` on. A log that ends below its horizon is
    /// cleaned again from its start, because its marks may rest on records that it lacks.
    pub fn end_at(&mut self, end: Offset) {
        let Marks { purged, cleaned, horizon, .. } = &mut self.marks;
        let known = if end < *horizon { Offset::ZERO } else { end };
        for offset in [purged, cleaned, &mut self.first_tombstone, &mut self.floor] {
            *offset = known.min(*offset);
        }
        *horizon = end.min(*horizon);
    }

    pub fn encode(&self, fields: &mut FieldVec) {
        self.marks.encode(fields);
        for field in [self.first_tombstone.0, self.floor.0, self.floor_time.0] {
            fields.u64(field);
        }
        let Some(settings) = self.settings else { return fields.u8(0) };
        fields.u8(1 + u8::from(settings.lag_max.is_some()));
        fields.u8(settings.dirty_percent);
        for duration in
            [settings.lag_min, settings.tombstone_delay].into_iter().chain(settings.lag_max)
        {
            fields.u64(duration.as_secs());
            fields.u32(duration.subsec_nanos());
        }
    }

    pub fn decode(fields: &mut FieldReader<'_>) -> Result<CompactionState, FormatError> {
        let marks = Marks::decode(fields)?;
        let first_tombstone = Offset(fields.u64()?);
        let floor = Offset(fields.u64()?);
        let floor_time = WallTime(fields.u64()?);
        let settings = match fields.u8()? {
            0 => None,
            kind @ (1 | 2) => Some(Compaction {
                dirty_percent: fields.u8()?,
                lag_min: decode_duration(fields)?,
                tombstone_delay: decode_duration(fields)?,
                lag_max: (kind == 2).then(|| decode_duration(fields)).transpose()?,
            }),
            other => return Err(fields.refuse("compaction settings", other.into())),
        };
        Ok(CompactionState { settings, marks, first_tombstone, floor, floor_time })
    }
}

fn decode_duration(fields: &mut FieldReader<'_>) -> Result<Duration, FormatError> {
    match (fields.u64()?, fields.u32()?) {
        (seconds, nanoseconds @ ..1_000_000_000) => Ok(Duration::new(seconds, nanoseconds)),
        (_, other) => Err(fields.refuse("nanoseconds", other.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Structure;

    #[test]
    fn state_keeps_its_bytes_and_any_changed_byte_is_noticed() {
        let state = CompactionState {
            settings: Some(Compaction { lag_max: Some(Duration::MAX), ..Compaction::default() }),
            marks: Marks {
                purged: Offset(1),
                cleaned: Offset(5),
                horizon: Offset(9),
                generation: 2,
            },
            first_tombstone: Offset(3),
            floor: Offset(4),
            floor_time: WallTime(77),
        };
        let decode = |bytes: &[u8]| {
            CompactionState::decode(&mut FieldReader::at(bytes, 0, Structure::Table))
        };
        let mut fields = FieldVec::default();

        state.encode(&mut fields);

        crate::assert_golden("compaction_state.v1.bin", &fields.bytes);
        assert_eq!(decode(&fields.bytes), Ok(state));
        for at in 0..fields.bytes.len() {
            let mut changed = fields.bytes.clone();
            changed[at] ^= 0xff;
            assert!(decode(&changed) != Ok(state) && decode(&fields.bytes[..at]).is_err());
        }
    }

    #[test]
    fn log_that_ends_below_its_horizon_is_cleaned_again() {
        let marks =
            Marks { purged: Offset(1), cleaned: Offset(2), horizon: Offset(3), generation: 0 };
        let mut state = CompactionState { marks, ..CompactionState::default() };

        state.end_at(Offset(3));
        assert_eq!(state.marks, marks);
        state.end_at(Offset(2));
        assert_eq!(state.marks, Marks { horizon: Offset(2), ..Marks::default() });
    }
}
