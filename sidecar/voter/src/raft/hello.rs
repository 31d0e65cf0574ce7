//! The handshake between two voters, in which each says what it can read.
//!
//! | part of the caller's frame | content |
//! |---|---|
//! | [`Hello::version`] | the version that fixes the layout of the rest |
//! | the rest of the [`Hello`] | the names and the [`Greeting`](super::Greeting) |
//! | [`Introduction`] | the sender's newest versions, and its process |
//!
//! The response is a [`HelloAnswer`], and after a welcome an [`Introduction`]. Every release ignores
//! trailing bytes, so a later one may add fields.

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::state::{NEWEST_LAYOUT, OLDEST_PEER_LAYOUT};
use palisade_sidecar_metadata::wire::UPGRADE_STEP;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use uuid::Uuid;

use super::frame::{FrameError, read_payload, write_frame};
use super::message::{Greeting, Hello, HelloAnswer, HelloRefusal, PROTOCOL_VERSION};

/// The protocol version of the messages after the handshake.
const PROTOCOL_VERSION_NEWEST: u16 = 7;
/// The maximum size of a hello or its response.
const HELLO_BYTES_MAX: usize = 4096;

/// What a voter adds to its greeting.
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
        Introduction { version_newest, layout: NEWEST_LAYOUT, run: host::random_uuid(), address }
    }
}

/// Reads a caller's first frame. If the two sides share no version, the rest is not decoded.
pub(crate) async fn read_hello(
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<Result<(Hello, Introduction), HelloRefusal>, FrameError> {
    let payload = read_payload(stream, HELLO_BYTES_MAX).await?;
    let (oldest, _) = postcard::take_from_bytes::<u16>(&payload)?;
    if !(PROTOCOL_VERSION..=PROTOCOL_VERSION_NEWEST).contains(&oldest) {
        let supported = oldest.clamp(PROTOCOL_VERSION, PROTOCOL_VERSION_NEWEST);
        return Ok(Err(HelloRefusal::OtherVersion { supported }));
    }
    let (hello, rest) = postcard::take_from_bytes(&payload)?;
    Ok(introduction_in(rest)?.map(|introduction| (hello, introduction)))
}

/// Writes the response to a hello.
pub(crate) async fn write_answer(
    stream: &mut (impl AsyncWrite + Unpin),
    answer: Result<(Greeting, &Introduction), HelloRefusal>,
) -> Result<(), FrameError> {
    match answer {
        Ok((greeting, introduction)) => {
            write_frame(stream, &(HelloAnswer::Welcome(greeting), introduction)).await
        }
        Err(refusal) => write_frame(stream, &HelloAnswer::Refused(refusal)).await,
    }
}

/// Reads the response to a hello.
pub(super) async fn read_answer(
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<Result<(Greeting, Introduction), HelloRefusal>, FrameError> {
    let payload = read_payload(stream, HELLO_BYTES_MAX).await?;
    Ok(match postcard::take_from_bytes(&payload)? {
        (HelloAnswer::Welcome(greeting), rest) => {
            introduction_in(rest)?.map(|introduction| (greeting, introduction))
        }
        (HelloAnswer::Refused(refusal), _) => Err(refusal),
    })
}

/// Decodes an introduction, and refuses a voter of a release before 0.4.0.
fn introduction_in(bytes: &[u8]) -> postcard::Result<Result<Introduction, HelloRefusal>> {
    let found: Option<Introduction> =
        (!bytes.is_empty()).then(|| postcard::from_bytes(bytes)).transpose()?;
    Ok(found.filter(|found| found.layout >= OLDEST_PEER_LAYOUT).ok_or_else(|| {
        // Those releases show the text of no other refusal as it is.
        let reason = format!("one of the two voters is older than release 0.4.0; {UPGRADE_STEP}");
        HelloRefusal::Unauthenticated { reason }
    }))
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::StorageId;

    use super::*;

    fn hello() -> Hello {
        let storage = StorageId(9);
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
    async fn voter_of_a_later_release_is_accepted() {
        let later = Introduction { version_newest: 12, layout: 20, ..Introduction::new(None) };
        let bytes = frame(&(hello(), &later, "a later field")).await;

        let (_, read) = read_hello(&mut bytes.as_slice()).await.unwrap().unwrap();

        assert_eq!(read, later);
    }

    #[tokio::test]
    async fn voter_before_0_4_0_is_refused_with_the_upgrade_step() {
        let old = Introduction { layout: 8, ..Introduction::new(None) };
        let welcome = frame(&(HelloAnswer::Welcome(hello().greeting), &old)).await;
        let mut refusals = vec![read_answer(&mut welcome.as_slice()).await.unwrap().unwrap_err()];
        for bytes in [frame(&hello()).await, frame(&(hello(), &old)).await] {
            refusals.push(read_hello(&mut bytes.as_slice()).await.unwrap().unwrap_err());
        }

        assert!(refusals.iter().all(|refusal| refusal.to_string().contains(UPGRADE_STEP)));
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
