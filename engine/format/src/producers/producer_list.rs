//! The producers of a checkpoint, in their encoded form.

use std::fmt;

use bytes::Bytes;

use crate::fields::{FieldReader, FieldVec};
use crate::{PRODUCER_ENTRY_BYTES, ProducerEntry, Structure, decode_producer, encode_producer};

/// Producer entries, in log order. A list may have megabytes, so it consists of blocks that it
/// shares with the lists of earlier checkpoints.
#[derive(Clone, Default)]
pub struct ProducerList {
    blocks: Vec<Bytes>,
}

impl ProducerList {
    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.encoded_bytes() / PRODUCER_ENTRY_BYTES
    }

    /// Returns whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Decodes the entries.
    ///
    /// # Panics
    ///
    /// If the list was made of an entry whose records end beyond the highest offset.
    #[must_use]
    pub fn to_vec(&self) -> Vec<ProducerEntry> {
        let decode = |entry: &[u8]| {
            let mut fields = FieldReader::at(entry, 0, Structure::Checkpoint);
            decode_producer(&mut fields).expect("this process encoded the entry")
        };
        self.blocks().flat_map(|block| block.chunks(PRODUCER_ENTRY_BYTES)).map(decode).collect()
    }

    pub(crate) fn encoded_bytes(&self) -> usize {
        self.blocks().map(<[u8]>::len).sum()
    }

    pub(crate) fn blocks(&self) -> impl Iterator<Item = &[u8]> {
        self.blocks.iter().map(Bytes::as_ref)
    }

    pub(super) fn push(&mut self, block: Bytes) {
        if !block.is_empty() {
            self.blocks.push(block);
        }
    }
}

pub(super) fn block_of(entries: &[ProducerEntry]) -> Bytes {
    let mut fields = FieldVec { bytes: Vec::with_capacity(entries.len() * PRODUCER_ENTRY_BYTES) };
    entries.iter().for_each(|entry| encode_producer(&mut fields, entry));
    fields.bytes.into()
}

impl From<&[ProducerEntry]> for ProducerList {
    fn from(entries: &[ProducerEntry]) -> ProducerList {
        let mut list = ProducerList::default();
        list.push(block_of(entries));
        list
    }
}

impl From<Vec<ProducerEntry>> for ProducerList {
    fn from(entries: Vec<ProducerEntry>) -> ProducerList {
        entries.as_slice().into()
    }
}

impl PartialEq for ProducerList {
    fn eq(&self, other: &ProducerList) -> bool {
        self.blocks().flatten().eq(other.blocks().flatten())
    }
}

impl Eq for ProducerList {}

impl fmt::Debug for ProducerList {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_vec().fmt(formatter)
    }
}
