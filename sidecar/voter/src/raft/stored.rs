//! Decodes the values in the Raft log, whichever layout they were written in.

use palisade_sidecar_metadata::state::{self, DecodeError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A value that is stored on disk, and must therefore be readable in older layouts.
pub(crate) trait Stored: Serialize + DeserializeOwned {
    /// The type's layout in version 1, or `Self` if the layout has not changed.
    type Version1: DeserializeOwned + Into<Self>;
}

pub(crate) fn decode<T: Stored>(bytes: &[u8]) -> Result<T, DecodeError> {
    state::decode::<T, T::Version1>(bytes)
}
