//! The start of a connection: TLS and SASL. Until the client is authenticated, it may send only
//! small requests, and only for a short time.

use std::time::Duration;

use bytes::{Buf, Bytes};
use palisade_engine::io::ByteStream;
use palisade_engine::io::tls::SecureConnection;
use palisade_engine::io::transport::Connection;
use palisade_sidecar::net::ConnectionSlot;
use palisade_sidecar::security::Caller;

use super::connection::Closed;
use super::login::{Login, Step};
use super::shard::Shard;
use crate::cluster::listener::Listener;

/// The time that a client has to authenticate, if the broker requires that.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A larger request is not part of a login.
const REQUEST_BYTES_MAX: usize = 4 << 10;

/// Returns the connection, its client, and the bytes that were read but not served.
pub(super) async fn authenticate<C: Connection>(
    shard: &Shard,
    listener: &Listener,
    connection: C,
    slot: &ConnectionSlot,
) -> Result<(SecureConnection<C>, Caller, Bytes), Closed> {
    let access = &shard.port.cluster.access;
    let logging_in = async {
        let tls = listener.config.tls.as_ref().or(access.security().tls());
        let connection = SecureConnection::accept(connection, tls).await?;
        let login = Login::new(access.clone(), connection.peer_identity());
        let mut stream = ByteStream::new(connection.clone());
        let (caller, mut unread) = log_in(login, &mut stream, slot).await?;
        unread.extend(stream.read_exact(stream.buffered_bytes()).await?.unwrap_or_default());
        Ok((connection, caller, unread.into()))
    };
    if access.security().requires_authentication() {
        shard.within(LOGIN_TIMEOUT, logging_in).await.ok_or(Closed::Timeout)?
    } else {
        logging_in.await
    }
}

/// Also returns what it has read of the first request after the login.
async fn log_in(
    mut login: Login,
    stream: &mut ByteStream<impl Connection>,
    slot: &ConnectionSlot,
) -> Result<(Caller, Vec<u8>), Closed> {
    loop {
        let length = stream.read_exact(size_of::<u32>()).await?.ok_or(Closed::Ended)?;
        slot.touch();
        let bytes = length.clone().get_u32() as usize;
        if bytes > REQUEST_BYTES_MAX {
            return Ok((login.without_sasl()?, length.into()));
        }
        let frame = stream.read_exact(bytes).await?.ok_or(Closed::Ended)?;
        match login.step(frame.clone())? {
            Step::Continue(reply) => stream.write(reply).await?,
            Step::Finish(reply, caller) => {
                stream.write(reply).await?;
                return Ok((caller?, Vec::new()));
            }
            Step::Other => return Ok((login.without_sasl()?, [length, frame].concat())),
        }
    }
}
