//! The bytes of a state entry, which is an opaque batch that takes one offset. No I/O.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 6 | `PSTATE` |
//! | 6 | 1 | purpose: 1 keyed state, 2 queue, 3 consumer groups, 4 transactions |
//! | 7 | 1 | kind: 0 changes, 1 attachment, 4 to 7 a snapshot part (+1 first, +2 last) |
//! | 8 | 8 | the writer's epoch, or 0 in a standalone engine |
//! | 16 | | the body |
//!
//! Changes and snapshot parts are lists of pairs: a `u16` key length, a `u32` value length, the key
//! and the value. A value length of `u32::MAX` deletes the key. Integers are little-endian.
//!
//! An attachment whose body starts with `PNOTE` is a note to the next owner. A note counts only
//! until the next change or snapshot, so a release that skips notes also cancels them.

use bytes::{Buf, BufMut, Bytes};
use palisade_engine_format::id::Epoch;
pub(crate) use palisade_engine_format::usage::Purpose;
use palisade_engine_format::usage::STATE_MAGIC;
use palisade_engine_format::{BatchError, RecordBatch, RecordLayout, StoredBatch};

pub(super) const NOTE_MAGIC: &[u8] = b"PNOTE";
pub(crate) const HEADER_BYTES: usize = 16;
/// The size of a pair without its key and value.
pub(super) const PAIR_PREFIX_BYTES: usize = 6;
const DELETED: u32 = u32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Changes,
    /// Bytes that a value refers to by their offset, or a note.
    Attachment,
    SnapshotPart {
        is_first: bool,
        is_last: bool,
    },
}

impl Kind {
    fn to_byte(self) -> u8 {
        match self {
            Kind::Changes => 0,
            Kind::Attachment => 1,
            Kind::SnapshotPart { is_first, is_last } => {
                4 + u8::from(is_first) + 2 * u8::from(is_last)
            }
        }
    }

    fn from_byte(byte: u8) -> Option<Kind> {
        match byte {
            0 => Some(Kind::Changes),
            1 => Some(Kind::Attachment),
            4..=7 => Some(Kind::SnapshotPart { is_first: byte & 1 != 0, is_last: byte & 2 != 0 }),
            _ => None,
        }
    }
}

/// A state entry that was read from a log.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(super) purpose: u8,
    /// `None` for a kind that this release does not know.
    pub(super) kind: Option<Kind>,
    /// Whether the entry was appended in the epoch in which its writer had loaded the state. If
    /// not, another owner may have changed the state in between, and the entry does not count.
    pub(super) is_current: bool,
    pub(crate) body: Bytes,
}

impl Entry {
    /// Returns `None` if the batch is not a state entry.
    pub(crate) fn of(batch: &StoredBatch) -> Option<Entry> {
        if batch.encoding().layout != RecordLayout::Opaque {
            return None;
        }
        let payload = batch.payload();
        let mut header = payload.get(..HEADER_BYTES)?.strip_prefix(STATE_MAGIC)?;
        let purpose = header.get_u8();
        let kind = Kind::from_byte(header.get_u8());
        let epoch = Epoch::from_packed(header.get_u64_le());
        let is_current = epoch == Epoch::NONE || epoch == batch.epoch();
        Some(Entry { purpose, kind, is_current, body: payload.slice(HEADER_BYTES..) })
    }

    /// Returns the body if the entry is an attachment other than a note.
    pub(crate) fn attachment(self) -> Option<Bytes> {
        Some(self.body)
            .filter(|body| self.kind == Some(Kind::Attachment) && !body.starts_with(NOTE_MAGIC))
    }
}

/// Returns a state entry that counts in any epoch if it counts now, and otherwise in none.
pub(crate) fn for_another_log(batch: &StoredBatch) -> Option<Result<RecordBatch, BatchError>> {
    let is_current = Entry::of(batch)?.is_current;
    let mut payload = batch.payload().to_vec();
    payload[HEADER_BYTES - size_of::<u64>()..HEADER_BYTES].fill(if is_current {
        0
    } else {
        u8::MAX
    });
    Some(RecordBatch::opaque(payload.into(), batch.records()))
}

pub(super) fn encode(
    (purpose, epoch): (Purpose, Epoch),
    kind: Kind,
    body: &[u8],
) -> Result<RecordBatch, BatchError> {
    let header = [purpose as u8, kind.to_byte()];
    RecordBatch::opaque(
        [STATE_MAGIC, &header[..], &epoch.packed().to_le_bytes(), body].concat().into(),
        1,
    )
}

/// Appends a pair to a body. A value of `None` deletes the key.
pub(super) fn push_pair(body: &mut Vec<u8>, key: &[u8], value: Option<&[u8]>) {
    let length = |value: &[u8]| u32::try_from(value.len()).expect("values are bounded");
    body.put_u16_le(u16::try_from(key.len()).expect("keys are bounded"));
    body.put_u32_le(value.map_or(DELETED, length));
    body.put_slice(key);
    body.put_slice(value.unwrap_or_default());
}

/// Takes the first pair from a body. Returns `None` if the body ends inside it.
pub(super) fn take_pair<'a>(body: &mut &'a [u8]) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let key_bytes = body.try_get_u16_le().ok()?;
    let value_bytes = body.try_get_u32_le().ok()?;
    let key = body.split_off(..usize::from(key_bytes))?;
    match value_bytes {
        DELETED => Some((key, None)),
        bytes => Some((key, Some(body.split_off(..bytes as usize)?))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_keep_their_bytes() {
        let mut body = Vec::new();
        push_pair(&mut body, b"a", Some(b"bc"));
        push_pair(&mut body, b"d", None);
        let kind = Kind::SnapshotPart { is_first: false, is_last: true };

        let batch = encode((Purpose::Queue, Epoch::from_packed(9)), kind, &body).unwrap();

        let expected =
            b"PSTATE\x02\x06\x09\0\0\0\0\0\0\0\x01\0\x02\0\0\0abc\x01\0\xff\xff\xff\xffd";
        assert_eq!(batch.payload(), expected);
        assert_eq!(Kind::from_byte(6), Some(kind));
    }

    #[test]
    fn truncated_pair_is_refused() {
        let mut body = Vec::new();
        push_pair(&mut body, b"key", Some(b"value"));

        assert_eq!(take_pair(&mut &body[..]), Some((&b"key"[..], Some(&b"value"[..]))));
        assert!((0..body.len()).all(|end| take_pair(&mut &body[..end]).is_none()));
    }
}
