//! Stands in for `backend.rs` without the Cargo feature `tls`. Its types have no values.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use bytes::BytesMut;

use super::PeerIdentity;
use super::files::{Contents, TlsError};

// The private fields keep the compiler from reporting the callers' code as unreachable.
#[derive(Clone, Debug)]
pub(super) struct Configs(Infallible);

#[derive(Debug)]
pub(super) struct Session(Infallible);

impl Configs {
    pub(super) fn new(_contents: &Contents) -> Result<Configs, TlsError> {
        Err(TlsError::NotBuilt)
    }

    pub(super) fn identity(&self) -> PeerIdentity {
        match self.0 {}
    }

    pub(super) fn valid_for(&self) -> Option<Duration> {
        match self.0 {}
    }

    pub(super) fn is_renewal_overdue(&self) -> bool {
        match self.0 {}
    }

    pub(super) fn connect(&self) -> io::Result<Session> {
        match self.0 {}
    }

    pub(super) fn accept(&self) -> io::Result<Session> {
        match self.0 {}
    }
}

impl Session {
    pub(super) fn has_refused_certificate(_error: &io::Error) -> bool {
        false
    }

    pub(super) fn is_handshaking(&self) -> bool {
        match self.0 {}
    }

    pub(super) fn peer(&self) -> PeerIdentity {
        match self.0 {}
    }

    pub(super) fn decrypt(&mut self, _wire: &[u8], _plain: &mut BytesMut) -> io::Result<()> {
        match self.0 {}
    }

    pub(super) fn encrypt(&mut self, _parts: &[io::IoSlice<'_>]) -> io::Result<Vec<u8>> {
        match self.0 {}
    }
}
