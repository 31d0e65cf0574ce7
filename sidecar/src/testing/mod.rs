//! Test doubles for the rest of the crate and its integration tests.
