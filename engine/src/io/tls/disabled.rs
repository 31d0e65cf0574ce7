//! Stands in for `backend.rs` without the Cargo feature `tls`. Its types have no values.

use std::io;
use std::time::Duration;

use bytes::BytesMut;

use super::PeerIdentity;
use super::files::{Contents, TlsError};

#[derive(Clone, Debug)]
pub(super) enum Configs {}

#[derive(Debug)]
pub(super) enum Session {}

impl Configs {
    pub(super) fn new(_contents: &Contents) -> Result<Configs, TlsError> {
        Err(TlsError::NotBuilt)
    }

    pub(super) fn identity(&self) -> PeerIdentity {
        match *self {}
    }

    pub(super) fn valid_for(&self) -> Option<Duration> {
        match *self {}
    }

    pub(super) fn connect(&self) -> io::Result<Session> {
        match *self {}
    }

    pub(super) fn accept(&self) -> io::Result<Session> {
        match *self {}
    }
}

impl Session {
    pub(super) fn is_handshaking(&self) -> bool {
        match *self {}
    }

    pub(super) fn peer(&self) -> PeerIdentity {
        match *self {}
    }

    pub(super) fn decrypt(&mut self, _wire: &[u8], _plain: &mut BytesMut) -> io::Result<()> {
        match *self {}
    }

    pub(super) fn encrypt(&mut self, _parts: &[io::IoSlice<'_>]) -> io::Result<Vec<u8>> {
        match *self {}
    }
}
