//! TLS and access control on clusters of real processes.

mod certificates;
mod clients;
mod members;
mod pki;
mod secured;
