//! The metadata state machine, messages, access control and networking that Palisade's voters,
//! nodes and clients share.
//!
//! This crate is an internal part of `palisade-sidecar`. Depend on that crate instead, because
//! only the names that it exports are stable.

#![deny(unsafe_code)]
#![warn(missing_docs)]

pub mod api;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
pub mod host;
pub mod millis;
pub mod net;
pub mod rare_warning;
pub mod security;
pub mod state;
pub mod status;
pub mod stop_flag;
pub mod timings;
pub mod wire;
