//! Clients that keep working on a cluster while faults are injected, and the checkers of what they
//! have seen. `palisade torture`, the tests with real processes and the simulator share them.
//!
//! This crate is internal to those. Its API may change.

pub mod clients;
pub mod group_workload;
pub mod log_history;
pub mod log_workload;
pub mod pace;
pub mod queue_history;
pub mod queue_workload;
pub mod target;
pub mod timeline;
pub mod transfers;

use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_sidecar::client::RecordBatch;

/// Returns a batch with one record for each text.
///
/// # Panics
///
/// If they exceed the size of a batch.
#[must_use]
pub fn batch_of(records: impl IntoIterator<Item = impl AsRef<str>>) -> RecordBatch {
    let mut batch = RecordBatch::builder();
    for record in records {
        batch.push(record.as_ref().as_bytes()).expect("the records are small");
    }
    batch.finish()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
