//! Finds lost files and damaged records, and rebuilds their segments from other replicas.

pub(crate) mod file_audit;
pub(crate) mod rebuild_segment;
pub(crate) mod replacement_file;
pub(crate) mod schedule;
pub(crate) mod scrub;
pub(crate) mod taken_batches;
pub(crate) mod verified_reader;
