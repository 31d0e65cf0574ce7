//! A tokio connection with or without TLS. Its writes must be flushed.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use palisade_engine::io::tls::{PeerIdentity, Tls};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::tls_stream::TlsStream;
use crate::host::net::{SimulatedSocket, Socket};

/// The first byte of a TLS handshake. Source: RFC 8446, 5.1.
const TLS_HANDSHAKE: u8 = 22;

pub(crate) type ReadHalf = Box<dyn AsyncRead + Send + Unpin>;
pub(crate) type WriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

#[derive(Debug)]
pub enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream>),
    Simulated(Box<dyn SimulatedSocket>),
}

impl Stream {
    /// Performs the client's handshake, unless `tls` is `None`. Every failure of the handshake has
    /// the kind [`io::ErrorKind::InvalidData`].
    ///
    /// # Errors
    ///
    /// The handshake failed.
    pub async fn connect(socket: Socket, tls: Option<&Tls>) -> io::Result<Stream> {
        let socket = match socket {
            Socket::Tcp(socket) => socket,
            Socket::Simulated(socket) => return Stream::simulated(socket, tls),
        };
        socket.set_nodelay(true)?;
        let Some(tls) = tls else { return Ok(Stream::Plain(socket)) };
        let stream = Box::pin(TlsStream::connect(socket, tls)).await.map_err(|error| {
            let hint = match error.kind() {
                _ if TlsStream::is_unknown_issuer(&error) => {
                    " (is --tls-ca the authority of that cluster?)"
                }
                io::ErrorKind::InvalidData => "",
                _ => " (does that process have a certificate?)",
            };
            io::Error::new(io::ErrorKind::InvalidData, format!("TLS handshake: {error}{hint}"))
        })?;
        Ok(Stream::Tls(Box::new(stream)))
    }

    /// Performs the server's handshake, if `tls` is set and the client starts one. A plaintext
    /// client is accepted in every mode, so that it can be refused in its own protocol.
    ///
    /// # Errors
    ///
    /// The connection or the handshake failed.
    pub async fn accept(socket: Socket, tls: Option<&Tls>) -> io::Result<Stream> {
        let socket = match socket {
            Socket::Tcp(socket) => socket,
            Socket::Simulated(socket) => return Stream::simulated(socket, tls),
        };
        socket.set_nodelay(true)?;
        let mut first = [0];
        match tls {
            Some(tls) if socket.peek(&mut first).await? == 1 && first == [TLS_HANDSHAKE] => {
                Ok(Stream::Tls(Box::new(Box::pin(TlsStream::accept(socket, tls)).await?)))
            }
            _ => Ok(Stream::Plain(socket)),
        }
    }

    fn simulated(socket: Box<dyn SimulatedSocket>, tls: Option<&Tls>) -> io::Result<Stream> {
        match tls {
            None => Ok(Stream::Simulated(socket)),
            Some(_) => Err(io::Error::other("TLS cannot be simulated; remove the certificates")),
        }
    }

    /// Returns whether a read has failed because the peer has refused this side's certificate. The
    /// peer has then read no message.
    pub fn is_certificate_refusal(error: &io::Error) -> bool {
        TlsStream::is_certificate_refusal(error)
    }

    pub fn peer_identity(&self) -> PeerIdentity {
        match self {
            Stream::Plain(_) | Stream::Simulated(_) => PeerIdentity::Plaintext,
            Stream::Tls(stream) => stream.peer_identity(),
        }
    }

    /// Checks that a server with a certificate has the name that it claims or should have.
    ///
    /// # Errors
    ///
    /// The certificate is not that of the member `name`.
    pub fn check_server(&self, name: &str) -> io::Result<()> {
        match self.peer_identity() {
            PeerIdentity::Member(found) if found != name => {
                Err(io::Error::other(format!("the certificate names {found:?}, not {name:?}")))
            }
            _ => Ok(()),
        }
    }

    /// Waits until the peer sends anything or closes the connection, which is unusable afterwards.
    pub async fn interrupted(&self) {
        let socket = match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(stream) => stream.socket(),
            Stream::Simulated(socket) => {
                return poll_fn(|context| socket.poll_input(context)).await;
            }
        };
        while socket.readable().await.is_ok() && !self.is_interrupted() {}
    }

    /// Like [`interrupted`](Self::interrupted), without waiting.
    pub fn is_interrupted(&self) -> bool {
        let socket = match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(stream) => stream.socket(),
            Stream::Simulated(socket) => {
                return socket.poll_input(&mut Context::from_waker(Waker::noop())).is_ready();
            }
        };
        !socket.try_read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Stream::Plain(socket) => {
                let (reader, writer) = socket.into_split();
                (Box::new(reader), Box::new(writer))
            }
            stream => {
                let (reader, writer) = tokio::io::split(stream);
                (Box::new(reader), Box::new(writer))
            }
        }
    }

    fn writer(self: Pin<&mut Self>) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        Pin::new(match self.get_mut() {
            Stream::Plain(socket) => socket,
            Stream::Tls(stream) => stream.io(),
            Stream::Simulated(socket) => socket,
        })
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_read(context, buffer),
            Stream::Simulated(socket) => Pin::new(socket).poll_read(context, buffer),
            Stream::Tls(stream) => match Pin::new(stream.io()).poll_read(context, buffer) {
                // Every message has a length, so a truncation is noticed without TLS's own closing
                // message, which a killed process never sends.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Poll::Ready(Ok(()))
                }
                read => read,
            },
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writer().poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_shutdown(context)
    }
}
