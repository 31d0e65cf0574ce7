//! rustls on a tokio socket.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use palisade_engine::io::tls::{PeerIdentity, Tls};
use rustix::net::SendFlags;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::{AlertDescription as Alert, CertificateError, Error};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::drain::drain;

/// rustls asks for 4 KiB at a time, which would be as many system calls. Servers receive little,
/// and have many connections.
const CLIENT_READ_BYTES: usize = 64 << 10;
const SERVER_READ_BYTES: usize = 4 << 10;

/// The most that a write encrypts before it sends.
const WRITE_BYTES_MAX: usize = 256 << 10;

#[derive(Debug)]
pub struct TlsStream(tokio_rustls::TlsStream<Socket>);

impl TlsStream {
    pub(super) async fn connect(socket: TcpStream, tls: &Tls) -> io::Result<TlsStream> {
        let (config, name) = tls.rustls_client();
        let socket = Socket(BufReader::with_capacity(CLIENT_READ_BYTES, socket));
        let mut stream = TlsConnector::from(config).connect(name, socket).await?;
        stream.get_mut().1.set_buffer_limit(Some(WRITE_BYTES_MAX));
        Ok(TlsStream(stream.into()))
    }

    pub(super) async fn accept(socket: TcpStream, tls: &Tls) -> io::Result<TlsStream> {
        let socket = Socket(BufReader::with_capacity(SERVER_READ_BYTES, socket));
        match TlsAcceptor::from(tls.rustls_server()?).accept(socket).into_fallible().await {
            Ok(stream) => Ok(TlsStream(stream.into())),
            // A TLS 1.3 client sends its request without waiting for the verdict on its
            // certificate. The handshake's error matters more than one from closing.
            Err((error, socket)) => {
                drop(drain(socket).await);
                Err(error)
            }
        }
    }

    pub(super) fn is_certificate_refusal(error: &io::Error) -> bool {
        matches!(
            error.get_ref().and_then(|cause| cause.downcast_ref()),
            Some(Error::AlertReceived(
                Alert::BadCertificate
                    | Alert::CertificateExpired
                    | Alert::CertificateUnknown
                    | Alert::DecryptError
                    | Alert::UnknownCA
                    | Alert::UnsupportedCertificate
            ))
        )
    }

    pub(super) fn is_unknown_issuer(error: &io::Error) -> bool {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        matches!(cause, Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)))
    }

    pub(super) fn peer_identity(&self) -> PeerIdentity {
        Tls::rustls_peer(self.0.get_ref().1)
    }

    pub(super) fn socket(&self) -> &TcpStream {
        self.0.get_ref().0.0.get_ref()
    }

    pub(super) fn io(&mut self) -> &mut (impl AsyncRead + AsyncWrite + Unpin) {
        &mut self.0
    }
}

/// A socket whose vectored writes raise no SIGPIPE, which would end a host program that has not
/// turned it off. tokio uses `writev`, which has no flag for that.
#[derive(Debug)]
struct Socket(BufReader<TcpStream>);

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let socket = self.0.get_ref();
        let flags = SendFlags::NOSIGNAL.bits().cast_signed();
        loop {
            ready!(socket.poll_write_ready(context))?;
            let send = || SockRef::from(socket).send_vectored_with_flags(parts, flags);
            match socket.try_io(Interest::WRITABLE, send) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => return Poll::Ready(sent),
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
