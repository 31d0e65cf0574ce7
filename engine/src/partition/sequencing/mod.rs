//! The order of a log: watermarks, epochs and producers. Nothing here does I/O or reads a clock.

pub mod epoch_history;
pub mod log_match;
pub mod producers;
pub(crate) mod sequencer;
pub mod watermarks;
