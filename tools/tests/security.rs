//! TLS and access control on clusters of real processes.

mod certificate_files;
mod certificates;
mod clients;
mod members;
mod pki;
mod secured;
mod slow_handshakes;
