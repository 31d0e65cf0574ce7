//! Opens a connection to a voter, with a handshake that checks the cluster id.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::connector::Connector;
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{
    Hello, HelloAnswer, HelloRefusal, SESSION_MAGIC, Welcome,
};
use palisade_sidecar_metadata::wire::port::Port;
use tokio::io::{AsyncWriteExt, BufWriter};

/// The reason why a connection to a voter could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    /// The connection failed.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The voter refused the hello.
    #[error("refused: {0}")]
    Refused(HelloRefusal),
    /// The other side closed the connection without answering.
    #[error("no voter answered; the address must be {}", Port::Voter)]
    NoVoter,
    /// The voter belongs to another cluster than this node.
    #[error("reached cluster {reached:032x}")]
    OtherCluster {
        /// The voter's cluster id.
        reached: u128,
    },
}

/// Opens one connection to the voter at `address` within `timeout`.
pub(crate) async fn open(
    connector: &Connector,
    address: &str,
    hello: &Hello,
    timeout: Duration,
) -> Result<(Stream, Welcome), ConnectError> {
    let opening = async {
        let mut stream = connector.connect(address).await?;
        // A second write could fail before the alert that refuses a certificate is read.
        let mut writer = BufWriter::new(&mut stream);
        writer.write_all(&SESSION_MAGIC).await?;
        send(&mut writer, hello).await?;
        let answer: HelloAnswer = receive(&mut stream, HELLO_BYTES_MAX).await?;
        if let HelloAnswer::Welcome(welcome) = &answer {
            stream.check_server(&welcome.name)?;
            welcome.check_version()?;
        }
        Ok((stream, answer))
    };
    let (stream, answer) = match within(timeout, opening).await {
        Err(WireError::Closed) => return Err(ConnectError::NoVoter),
        opened => opened?,
    };
    match answer {
        HelloAnswer::Welcome(welcome) => match hello.cluster {
            Some(mine) if mine != welcome.cluster => {
                Err(ConnectError::OtherCluster { reached: welcome.cluster })
            }
            _ => Ok((stream, welcome)),
        },
        HelloAnswer::Refused(refusal) => Err(ConnectError::Refused(refusal)),
    }
}
