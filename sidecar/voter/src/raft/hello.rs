//! The handshake between two voters, which negotiates the protocol version.
//!
//! | part of the caller's frame | content |
//! |---|---|
//! | [`Hello::version`] | the caller's oldest version, which fixes the layout of the rest |
//! | the rest of the [`Hello`] | the names and the [`Greeting`](super::Greeting) |
//! | [`Introduction`] | since version 7; starts with the sender's newest version |
//!
//! The response is a [`HelloAnswer`], followed by an [`Introduction`] if the caller sent one. Every
//! version ignores trailing bytes, which is how a version 6 voter accepts a newer one.

use palisade_sidecar_metadata::host;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use uuid::Uuid;

use super::frame::{FrameError, read_payload, write_frame};
use super::message::{Hello, HelloAnswer, HelloRefusal, PROTOCOL_VERSION};

/// The newest protocol version that this build supports. [`PROTOCOL_VERSION`] is the oldest.
const PROTOCOL_VERSION_NEWEST: u16 = 7;
/// The first version with [`Request::Inquire`](super::Request::Inquire).
pub(super) const INQUIRE_SINCE: u16 = 7;
/// The maximum size of a hello or its response.
const HELLO_BYTES_MAX: usize = 4096;

/// What a voter of protocol version 7 or later adds to its greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The newest protocol version that the voter supports.
    pub(crate) version_newest: u16,
    /// The newest metadata layout that the voter reads.
    pub(crate) layout: u8,
    /// A random id for each start. It distinguishes two processes that run on copies of one
    /// directory.
    pub(crate) run: Uuid,
    /// The address at which the voter believes it is reachable.
    pub(crate) address: Option<OwnAddress>,
}

/// The address at which a voter believes it is reachable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnAddress {
    /// `host:port`.
    pub(crate) address: String,
    /// Whether an operator configured it as the advertised address. Otherwise it is inferred from
    /// `--peers` or `--listen`.
    pub(crate) is_advertised: bool,
}

impl Introduction {
    /// Returns the introduction of a newly started process.
    pub(super) fn new(address: Option<OwnAddress>) -> Introduction {
        let version_newest = PROTOCOL_VERSION_NEWEST;
        let layout = palisade_sidecar_metadata::state::NEWEST_LAYOUT;
        Introduction { version_newest, layout, run: host::random_uuid(), address }
    }
}

/// Returns the newest version that both this build and the peer support.
pub(super) fn agreed_version(theirs: Option<&Introduction>) -> u16 {
    theirs.map_or(PROTOCOL_VERSION, |it| it.version_newest.min(PROTOCOL_VERSION_NEWEST))
}

/// Reads a caller's first frame. If the two sides share no version, the rest is not decoded.
pub(crate) async fn read_hello(
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<Result<(Hello, Option<Introduction>), HelloRefusal>, FrameError> {
    let payload = read_payload(stream, HELLO_BYTES_MAX).await?;
    let (oldest, _) = postcard::take_from_bytes::<u16>(&payload)?;
    if !(PROTOCOL_VERSION..=PROTOCOL_VERSION_NEWEST).contains(&oldest) {
        let supported = oldest.clamp(PROTOCOL_VERSION, PROTOCOL_VERSION_NEWEST);
        return Ok(Err(HelloRefusal::OtherVersion { supported }));
    }
    Ok(Ok(decode(&payload)?))
}

/// Writes the response to a hello.
pub(crate) async fn write_answer(
    stream: &mut (impl AsyncWrite + Unpin),
    answer: &HelloAnswer,
    introduction: Option<&Introduction>,
) -> Result<(), FrameError> {
    match introduction {
        Some(introduction) => write_frame(stream, &(answer, introduction)).await,
        None => write_frame(stream, answer).await,
    }
}

/// Reads the response to a hello.
pub(super) async fn read_answer(
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<(HelloAnswer, Option<Introduction>), FrameError> {
    Ok(decode(&read_payload(stream, HELLO_BYTES_MAX).await?)?)
}

fn decode<T: DeserializeOwned>(payload: &[u8]) -> postcard::Result<(T, Option<Introduction>)> {
    let (value, rest) = postcard::take_from_bytes(payload)?;
    let introduction = (!rest.is_empty()).then(|| postcard::from_bytes(rest)).transpose()?;
    Ok((value, introduction))
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::StorageId;

    use super::*;
    use crate::raft::{Greeting, read_frame};

    fn hello() -> Hello {
        let storage = StorageId(Uuid::from_u128(9));
        let greeting = Greeting { id: 1, storage, cluster: None, lineage: 1, membership: 0 };
        Hello { version: PROTOCOL_VERSION, from: "v1".into(), to: "v2".into(), greeting }
    }

    async fn frame<T: Serialize + Sync>(value: &T) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_frame(&mut bytes, value).await.unwrap();
        bytes
    }

    #[tokio::test]
    async fn unsupported_version_is_refused_whatever_follows_it() {
        for (version, supported) in [(4u16, 6), (300, PROTOCOL_VERSION_NEWEST)] {
            let bytes = frame(&(version, [0xffu8; 3])).await;

            let read = read_hello(&mut bytes.as_slice()).await.unwrap();

            assert_eq!(read.unwrap_err(), HelloRefusal::OtherVersion { supported });
        }
    }

    #[tokio::test]
    async fn both_sides_agree_on_the_newest_version_that_they_share() {
        let later = Introduction { version_newest: 12, ..Introduction::new(None) };
        let of_version_6 = frame(&hello()).await;
        let of_version_12 = frame(&(hello(), later, "a later field")).await;

        for (bytes, agreed) in [(of_version_6, 6), (of_version_12, PROTOCOL_VERSION_NEWEST)] {
            let (_, theirs) = read_hello(&mut bytes.as_slice()).await.unwrap().unwrap();

            assert_eq!(agreed_version(theirs.as_ref()), agreed);
        }
    }

    #[tokio::test]
    async fn a_voter_of_version_6_reads_the_hello_as_its_own() {
        let bytes = frame(&(hello(), Introduction::new(None))).await;

        let read: Hello = read_frame(&mut bytes.as_slice(), HELLO_BYTES_MAX).await.unwrap();

        assert_eq!((read.version, read.greeting), (6, hello().greeting));
    }

    #[test]
    fn an_introduction_keeps_its_bytes() {
        let address = Some(OwnAddress { address: "a:1".into(), is_advertised: true });
        let run = Uuid::from_bytes([5; 16]);
        let introduction = Introduction { version_newest: 7, layout: 2, run, address };

        let bytes = postcard::to_stdvec(&introduction).unwrap();

        assert_eq!(bytes, [&[7, 2, 16][..], &[5; 16], b"\x01\x03a:1\x01"].concat());
    }
}
