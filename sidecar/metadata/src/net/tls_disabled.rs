//! Stands in for `tls_stream.rs` without the Cargo feature `tls`. Its type has no values.

use std::io;

use palisade_engine::io::tls::{PeerIdentity, Tls, TlsError};
use tokio::net::TcpStream;

#[derive(Debug)]
pub enum TlsStream {}

impl TlsStream {
    pub(super) async fn connect(_socket: TcpStream, _tls: &Tls) -> io::Result<TlsStream> {
        Err(io::Error::other(TlsError::NotBuilt))
    }

    pub(super) async fn accept(_socket: TcpStream, _tls: &Tls) -> io::Result<TlsStream> {
        Err(io::Error::other(TlsError::NotBuilt))
    }

    pub(super) fn is_certificate_refusal(_error: &io::Error) -> bool {
        false
    }

    pub(super) fn is_unknown_issuer(_error: &io::Error) -> bool {
        false
    }

    pub(super) fn peer_identity(&self) -> PeerIdentity {
        match *self {}
    }

    pub(super) fn socket(&self) -> &TcpStream {
        match *self {}
    }

    pub(super) fn io(&mut self) -> &mut TcpStream {
        match *self {}
    }
}
