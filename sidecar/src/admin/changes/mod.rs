//! Metadata changes: the request types and the HTTP routes that accept them.

pub(super) mod attempts;
pub(crate) mod configure_request;
pub(super) mod default_retention;
mod deletion;
pub(crate) mod queue_request;
pub(crate) mod request;
pub(crate) mod routes;
pub(super) mod safeguard_request;
