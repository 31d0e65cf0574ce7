//! The bytes of every message. No other module reads a frame's first byte.
//!
//! A frame starts with the wire version that introduced its message. A *tag* of up to three bytes
//! follows, which tells the messages of that version apart, and then the fields in postcard. The
//! [data port](super::data) puts a request's number between the version and the tag.
//!
//! Never change a line of these tables. A new message gets a new line, and is sent only to a peer
//! whose [`Welcome`](super::hello::Welcome) allows it. The gaps were the messages of releases
//! before 0.4.0, and must stay unused.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::WireError;
use super::data::{Request, Response};
use super::directory::{PeerAnswer, PeerRequest};
use super::hello::{Hello, HelloAnswer};
use super::lookup::{Lookup, LookupAnswer};
use super::pre_vote::{Consents, PreVote, PreVoteAccepted, Questions};
use super::probe::{ClientPorts, Probe, ProbeAnswer, Reached};
use super::routes::RouteUpdates;
use super::session::{FromNode, FromVoter, Renewal, RenewalAnswer};
use super::users::{Login, UserUpdate};

/// The wire version of release 0.4.0. An older peer is refused.
pub const OLDEST_VERSION: u8 = 17;
/// The wire version of this build.
pub const NEWEST_VERSION: u8 = 18;

/// The first byte of a hello, which every release reads.
pub const HELLO_VERSION: u8 = 9;
/// The data port's frames of this version have no request number.
pub(super) const UNNUMBERED_VERSION: u8 = 10;

/// The content of a frame.
pub trait Message: Sized {
    /// The frame's first byte.
    fn first_byte(&self) -> u8;

    /// Appends the tag and the fields.
    fn write_body(&self, target: &mut Vec<u8>);

    /// Reads the tag and the fields.
    ///
    /// # Errors
    ///
    /// The message is unknown or malformed.
    fn read_body(first_byte: u8, body: &[u8]) -> Result<Self, WireError>;
}

/// Each line maps a version and a tag to a variant, whose fields it lists in the order of their
/// bytes. `+ 0` is a last byte without a meaning.
macro_rules! variants {
    ($message:ident {$(
        $version:literal [$($tag:literal),*] =>
            $variant:ident $(($field:ident))? $({$($name:ident),*})? $(+ $last:literal)?,
    )*}) => {
        impl Message for $message {
            fn first_byte(&self) -> u8 {
                match self {
                    $(Self::$variant { .. } => $version,)*
                }
            }

            fn write_body(&self, target: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($field))? $({$($name),*})? => {
                        target.extend_from_slice(&[$($tag),*]);
                        write_fields(target, &($($field,)? $($($name,)*)?));
                        $(target.push($last);)?
                    })*
                }
            }

            #[allow(clippy::redundant_at_rest_pattern, reason = "some lines have no tag")]
            fn read_body(first_byte: u8, body: &[u8]) -> Result<Self, WireError> {
                match (first_byte, body) {
                    $(($version, [$($tag,)* fields @ .. $(, $last)?]) => {
                        let ($($field,)? $($($name,)*)?) = read_fields(fields)?;
                        Ok(Self::$variant $(($field))? $({$($name),*})?)
                    })*
                    _ => Err(WireError::UnknownMessage { version: first_byte }),
                }
            }
        }
    };
}

/// Each line gives the version of a type that is sent as a whole, without a tag.
macro_rules! types {
    ($($version:literal => $message:ty,)*) => {$(
        impl Message for $message {
            fn first_byte(&self) -> u8 {
                $version
            }

            fn write_body(&self, target: &mut Vec<u8>) {
                write_fields(target, self);
            }

            fn read_body(first_byte: u8, body: &[u8]) -> Result<Self, WireError> {
                match first_byte {
                    $version => read_fields(body),
                    version => Err(WireError::UnknownMessage { version }),
                }
            }
        }
    )*};
}

variants!(Request {
    9 [0] => Hello(hello),
    9 [3, 0, 0] => Ping,
    10 [0] => WatchNodes,
    11 [0, 1] => Append(request),
    11 [0, 4] => Owners { stream } + 0,
    11 [1] => Attach { shard },
    12 [] => Consumer(request),
    14 [0] => Bounds { partition, is_stale },
    14 [1] => Read { request, guarantee },
    14 [2] => ConsumerWithOrigin { origin, request },
    14 [3] => ReadShared(read),
    14 [4] => Transfer { partition, transfer },
    17 [] => Transaction(request),
});

variants!(Response {
    9 [0] => Hello(answer),
    9 [5] => Rejected(error),
    10 [0] => Nodes(addresses),
    11 [0, 1] => Appended(appended) + 0,
    11 [0, 2] => Read(answer),
    11 [0, 4] => Owners(owners) + 0,
    11 [0, 5] => Failed(error) + 0,
    11 [1] => Attached { shards },
    12 [] => Consumer(response),
    14 [0] => Bounds(bounds),
    14 [1] => Shared(parts),
    14 [2] => Exported(marks),
    14 [3] => Cut(answer),
    17 [] => Transaction(response),
});

variants!(FromNode {
    9 [1] => Applied(point),
    9 [2] => Reports(reports),
    9 [3] => Promised(reports),
    9 [4] => Holds(streams),
    9 [5] => Described(reports),
    9 [6] => Copies(reports),
    9 [7] => HasCopies(partitions),
    9 [8] => Failed(replicas),
    10 [0] => Check(history),
    10 [2] => Advanced(stamp),
    10 [4] => Register(registration),
    10 [5] => Inventory(part),
});

variants!(FromVoter {
    9 [1] => NotLeading(hint),
    9 [2] => Refused(refusal),
    9 [5] => Peers(peers),
    9 [6] => Deleted(streams),
    9 [7] => Describe(partitions),
    9 [8] => Remove(terms),
    10 [0] => NotBehind,
    10 [1] => Behind,
    10 [2] => InUse { address },
    10 [3] => Registered(registered),
    10 [4] => Compaction { at, streams },
    10 [5] => Restoring { at, streams },
    10 [6] => Unclaimed(streams),
    10 [7] => Promise(terms),
    10 [8] => Push(push),
});

variants!(Lookup {
    9 [0] => Stream { name },
    9 [1] => Quorum,
    10 [0] => Health { wall_ms, report },
    11 [1] => SetLabels(change),
    11 [2] => WatchRoutes,
    11 [3] => WatchRoutesAndUnclaimed,
    12 [0] => QueueConfig { stream },
    12 [1] => CreateGroups { of },
    13 [0] => WatchUsers { known },
    17 [0] => CreateCoordinators,
    17 [1] => IsDeleted { stream },
    18 [] => OfferUsers(offer),
});

variants!(LookupAnswer {
    9 [0] => Stream(owners),
    9 [1] => UnknownStream { at },
    9 [2] => Quorum(status),
    10 [0] => Health(answer),
    11 [] => Labels(answer),
    12 [0] => QueueConfig(config),
    12 [1] => GroupsCreated,
    12 [2] => GroupsRefused(refusal),
    12 [3] => ConsumersUnknown,
    17 [0] => Confirmed,
    17 [1] => CoordinatorsRefused(refusal),
    17 [2] => Unconfirmed,
    18 [] => Offer(answer),
});

types! {
    9 => Hello,
    9 => HelloAnswer,
    9 => Renewal,
    9 => RenewalAnswer,
    10 => PeerRequest,
    10 => PeerAnswer,
    11 => RouteUpdates,
    13 => Login,
    13 => UserUpdate,
    15 => Probe,
    15 => ProbeAnswer,
    16 => ClientPorts,
    16 => PreVote,
    16 => PreVoteAccepted,
    16 => Questions,
    16 => Consents,
    17 => Reached,
}

/// Encodes the content of a frame without a request number.
#[must_use]
pub fn encode(message: &impl Message) -> Vec<u8> {
    let mut frame = vec![message.first_byte()];
    message.write_body(&mut frame);
    frame
}

/// Decodes the output of [`encode`].
///
/// # Errors
///
/// The message is unknown or malformed. Close the connection.
pub fn decode<M: Message>(frame: &[u8]) -> Result<M, WireError> {
    let (&first_byte, body) = frame.split_first().ok_or(WireError::Empty)?;
    M::read_body(first_byte, body)
}

#[inline]
pub(super) fn write_fields(target: &mut Vec<u8>, fields: &impl Serialize) {
    let extended = postcard::to_extend(fields, std::mem::take(target));
    *target = extended.expect("every wire type can be encoded");
}

#[inline]
fn read_fields<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    match postcard::take_from_bytes(bytes)? {
        (fields, []) => Ok(fields),
        (_, rest) => Err(WireError::Trailing { bytes: rest.len() }),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::data::split;

    #[test]
    fn unknown_message_is_refused_with_the_upgrade_step() {
        for frame in [[NEWEST_VERSION + 1, 0xff], [11, 0]] {
            let refused = decode::<Lookup>(&frame).unwrap_err();

            assert!(
                matches!(refused, WireError::UnknownMessage { version } if version == frame[0])
            );
            assert!(refused.to_string().contains("upgrade"), "{refused}");
        }
        assert!(matches!(decode::<Lookup>(&[]), Err(WireError::Empty)));
    }

    #[test]
    fn trailing_bytes_are_refused() {
        let frame = [encode(&Lookup::Quorum), vec![0]].concat();

        assert!(matches!(decode::<Lookup>(&frame), Err(WireError::Trailing { bytes: 1 })));
    }

    proptest! {
        #[test]
        fn random_frames_never_panic(
            version in HELLO_VERSION..=NEWEST_VERSION,
            tag in 0_u8..9,
            fields in proptest::collection::vec(any::<u8>(), 0..512),
        ) {
            let frame = [&[version, tag][..], &fields].concat();
            let _ = decode::<Hello>(&frame);
            let _ = decode::<HelloAnswer>(&frame);
            let _ = decode::<FromNode>(&frame);
            let _ = decode::<FromVoter>(&frame);
            let _ = decode::<Lookup>(&frame);
            let _ = decode::<LookupAnswer>(&frame);
            let _ = decode::<Renewal>(&frame);
            let _ = decode::<RenewalAnswer>(&frame);
            let _ = Request::read_body(version, &frame[1..]);
            let _ = Response::read_body(version, &frame[1..]);
            let _ = split::<Request>(frame.into());
        }
    }
}
