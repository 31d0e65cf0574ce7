//! TLS and access control on clusters of real processes.

mod backups;
mod certificate_files;
mod certificates;
mod clients;
mod deleted_users;
mod members;
mod pki;
mod recovered_users;
mod refused_starts;
mod secured;
mod slow_handshakes;
