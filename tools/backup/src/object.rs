//! An object of consecutive batches, whose name identifies its content (`docs/FORMAT.md#backups`).

use std::fmt;
use std::hash::Hasher;

use bytes::Bytes;
use palisade_engine::StoredBatch;
use palisade_engine::transfer::split;
use palisade_engine_format::BATCH_HEADER_BYTES;
use palisade_object_store::Listing;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::{BackupError, Result};

pub(crate) const FOLDER: &str = "batches";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Object {
    /// The stream's id, and the partition.
    log: (u128, u32),
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) bytes: u64,
    digest: u64,
    /// The digest of the last batch, or 0 if compaction may have changed the batches, or if they
    /// lack the records of a transaction that was still open.
    pub(crate) last: u64,
}

impl Object {
    /// Returns `None` without batches.
    pub(crate) fn of(
        log: (u128, u32),
        batches: &[StoredBatch],
        is_partial: bool,
    ) -> Option<Object> {
        Some(Object {
            log,
            start: batches.first()?.base_offset().0,
            end: batches.last()?.next_offset().0,
            bytes: batches.iter().map(|it| it.bytes().len() as u64).sum(),
            digest: digest(batches),
            last: if is_partial { 0 } else { digest(&batches[batches.len() - 1..]) },
        })
    }

    pub(crate) fn parse(name: &str) -> Option<Object> {
        let mut fields = name.strip_prefix(FOLDER)?.strip_prefix('/')?.split('-');
        let log = (u128::from_str_radix(fields.next()?, 16).ok()?, fields.next()?.parse().ok()?);
        let mut next = |radix| u64::from_str_radix(fields.next()?, radix).ok();
        let start = next(10)?;
        let end = next(10)?;
        let bytes = next(10)?;
        let object = Object { log, start, end, bytes, digest: next(16)?, last: next(16)? };
        (start < end && object.to_string() == name).then_some(object)
    }

    /// Returns the complete objects of one log.
    pub(crate) fn listed(log: (u128, u32), listing: &Listing) -> Vec<Object> {
        let prefix = prefix(log);
        let names = listing.range(prefix.clone()..).take_while(|it| it.0.starts_with(&prefix));
        names
            .filter_map(|(name, file)| Object::parse(name).filter(|it| it.bytes == file.bytes))
            .collect()
    }

    pub(crate) fn check_listed(self, listing: &Listing) -> Result<()> {
        match listing.get(&self.to_string()).map(|it| it.bytes) {
            None => Err(self.bad("is missing")),
            Some(bytes) if bytes == self.bytes => Ok(()),
            Some(bytes) => Err(self.bad(format!("has {bytes} bytes instead of {}", self.bytes))),
        }
    }

    pub(crate) fn records(self) -> u64 {
        self.end - self.start
    }

    /// Ignores whether the log had been compacted when the object was written.
    pub(crate) fn has_same_batches(self, other: Object) -> bool {
        Object { last: other.last, ..self } == other
    }

    /// Checks what the store has under this name. Returns that content, and its batches.
    pub(crate) fn verify(self, content: Option<Bytes>) -> Result<(Bytes, Vec<StoredBatch>)> {
        let bytes = content.ok_or_else(|| self.bad("is missing"))?;
        let batches =
            split(bytes.clone()).map_err(|error| self.bad(format!("is damaged: {error}")))?;
        if Object::of(self.log, &batches, self.last == 0) == Some(self) {
            Ok((bytes, batches))
        } else {
            Err(self.bad("has other batches than the backup has written"))
        }
    }

    fn bad(self, problem: impl fmt::Display) -> BackupError {
        BackupError::bad_object(&self.to_string(), problem)
    }
}

/// A header has the offset, the epoch, the append time and the payload's checksum.
pub(crate) fn digest(batches: &[StoredBatch]) -> u64 {
    let mut hasher = SipHasher13::new();
    batches.iter().for_each(|it| hasher.write(&it.bytes()[..BATCH_HEADER_BYTES]));
    hasher.finish()
}

fn prefix((stream, partition): (u128, u32)) -> String {
    format!("{FOLDER}/{stream:032x}-{partition}-")
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Object { log, start, end, bytes, digest, last } = *self;
        write!(f, "{}{start}-{end}-{bytes}-{digest:016x}-{last:016x}", prefix(log))
    }
}

impl From<Object> for String {
    fn from(object: Object) -> String {
        object.to_string()
    }
}

impl TryFrom<String> for Object {
    type Error = String;

    fn try_from(name: String) -> Result<Object, String> {
        Object::parse(&name).ok_or_else(|| format!("{name:?} is not the name of an object"))
    }
}
