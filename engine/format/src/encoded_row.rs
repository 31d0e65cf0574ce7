//! The bytes of a row. A long list of producers is not copied into them.

use std::borrow::Cow;

use crate::producers::ProducerList;
use crate::row_patch::{self, joined};

/// A shorter list is copied, which takes less memory than its blocks.
const SHARED_BYTES_MIN: usize = 16 << 10;

/// An encoded row of a table.
#[derive(Debug)]
pub struct EncodedRow {
    own: Box<[u8]>,
    /// The producers, and their place in `own`.
    shared: Option<Box<(ProducerList, usize)>>,
}

impl EncodedRow {
    /// Puts `producers` at the position `at` of a row that lacks them.
    pub(crate) fn new(mut own: Vec<u8>, producers: &ProducerList, at: usize) -> EncodedRow {
        let is_shared = producers.encoded_bytes() >= SHARED_BYTES_MIN;
        if !is_shared && !producers.is_empty() {
            own = pieces(&own, producers, at).concat();
        }
        EncodedRow { own: own.into(), shared: is_shared.then(|| Box::new((producers.clone(), at))) }
    }

    /// Returns the size of the row.
    pub fn bytes(&self) -> usize {
        self.own.len() + self.shared.as_ref().map_or(0, |shared| shared.0.encoded_bytes())
    }

    /// Returns the row in one piece.
    pub fn whole(&self) -> Cow<'_, [u8]> {
        match self.shared {
            Some(_) => joined(&self.pieces()),
            None => Cow::Borrowed(&self.own),
        }
    }

    /// Returns the patch that turns `old` into this row.
    pub fn patch_from(&self, old: &EncodedRow) -> Vec<u8> {
        row_patch::diff(&old.pieces(), &self.pieces())
    }

    fn pieces(&self) -> Vec<&[u8]> {
        match self.shared.as_deref() {
            Some((producers, at)) => pieces(&self.own, producers, *at),
            None => vec![&self.own],
        }
    }
}

fn pieces<'a>(own: &'a [u8], producers: &'a ProducerList, at: usize) -> Vec<&'a [u8]> {
    let (before, after) = own.split_at(at);
    [before].into_iter().chain(producers.blocks()).chain([after]).collect()
}
