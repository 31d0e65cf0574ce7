//! Where the bytes of a log lie.

pub(crate) mod checkpoint;
pub(crate) mod journal;
pub(crate) mod layout;
pub(crate) mod read;
pub(crate) mod recovery;
pub(crate) mod repair;
pub(crate) mod segments;
pub(crate) mod tail_cache;
pub(crate) mod write;
