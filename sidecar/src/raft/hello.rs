//! The first frame in each direction between two voters, and the protocol version that they agree
//! on.
//!
//! | part of the caller's frame | what |
//! |---|---|
//! | [`Hello::version`] | the oldest version that the caller speaks; it fixes the layout of what follows |
//! | the rest of the [`Hello`] | names and [`Greeting`](super::Greeting) |
//! | [`Introduction`] | from version 7 on; begins with the newest version that the sender speaks |
//!
//! The answer is a [`HelloAnswer`], followed by an [`Introduction`] if the caller sent one. Every
//! version ignores bytes behind what it knows, which is how a voter of version 6 accepts a later
//! one.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use uuid::Uuid;

use super::frame::{FrameError, read_payload, write_frame};
use super::message::{Hello, HelloAnswer, HelloRefusal, PROTOCOL_VERSION};

/// The newest protocol version that this build speaks. [`PROTOCOL_VERSION`] is the oldest.
const PROTOCOL_VERSION_NEWEST: u16 = 7;
/// The first version with [`Request::Inquire`](super::Request::Inquire).
pub(super) const INQUIRE_SINCE: u16 = 7;
/// How long a hello or its answer may be.
const HELLO_BYTES_MAX: usize = 4096;

/// What a voter of protocol version 7 or later adds to its greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The newest protocol version that it speaks.
    pub(crate) version_newest: u16,
    /// The newest metadata layout that it reads.
    pub(crate) layout: u8,
    /// Drawn at each start. It tells apart two processes that run on copies of one directory.
    pub(crate) run: Uuid,
    /// Where it believes that others reach it.
    pub(crate) address: Option<OwnAddress>,
}

/// Where a voter believes that others reach it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnAddress {
    /// `host:port`.
    pub(crate) address: String,
    /// Whether an operator gave it for this purpose. Otherwise it is a guess from `--peers` or
    /// `--listen`.
    pub(crate) is_advertised: bool,
}

impl Introduction {
    /// The introduction of a process that has just started.
    pub(super) fn new(address: Option<OwnAddress>) -> Introduction {
        let (version_newest, layout) = (PROTOCOL_VERSION_NEWEST, crate::state::NEWEST_LAYOUT);
        Introduction { version_newest, layout, run: Uuid::new_v4(), address }
    }
}

/// The newest version that both this build and the other side speak.
pub(super) fn agreed_version(theirs: Option<&Introduction>) -> u16 {
    theirs.map_or(PROTOCOL_VERSION, |it| it.version_newest.min(PROTOCOL_VERSION_NEWEST))
}

/// Reads a caller's first frame. If the two share no version, nothing behind the version is
/// decoded.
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

/// Answers a hello.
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

/// Reads the answer to a hello.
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
    use super::*;
    use crate::raft::{Greeting, read_frame};
    use crate::state::StorageId;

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
    async fn a_version_that_is_not_spoken_is_refused_whatever_follows_it() {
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
