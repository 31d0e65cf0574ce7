//! Authentication by SASL, and the rights that each request needs. No I/O.

pub(crate) mod login;
pub(crate) mod rights;
