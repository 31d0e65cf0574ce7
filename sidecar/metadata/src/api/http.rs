//! The paths, headers and limits that both the server and the client of the admin API need.
#![expect(missing_docs, reason = "a path says what it is")]

pub const CATALOG_PATH: &str = "/v1/catalog";
pub const CONFIGURE_MANY_PATH: &str = "/v1/configure-many";
pub const CONFIGURE_PATH: &str = "/v1/configure";
pub const SAFEGUARDS_PATH: &str = "/v1/safeguards";
pub const SNAPSHOT_PATH: &str = "/v1/snapshot";
pub const TRIM_MANY_PATH: &str = "/v1/trim-many";
pub const TRIM_PATH: &str = "/v1/trim";
pub const USERS_PATH: &str = "/v1/users";

/// The response header that gives the age of the metadata behind a list, in milliseconds.
pub const AGE_HEADER: &str = "palisade-age-ms";
/// The response header of a process that lacks the metadata, and tells only what it knows itself.
/// A client prefers the response of another address.
pub const PARTIAL_HEADER: &str = "palisade-partial";

/// The largest body a request may have.
pub const BODY_BYTES_MAX: usize = 64 << 10;
