//! Scrubbing, and the rebuilding of a damaged segment from other replicas.

pub(crate) mod rebuild_segment;
pub(crate) mod schedule;
pub(crate) mod scrub;
pub(crate) mod state;
