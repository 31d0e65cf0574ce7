//! The subscriptions and assignments that classic consumers exchange through their coordinator.
//! Each starts with its version, and a later version only adds fields at the end. No I/O.

use bytes::Bytes;

use crate::wire::{Decoder, Encoder, Wire, messages};

/// The `protocol_type` of a group of consumers.
pub(super) const PROTOCOL_TYPE: &str = "consumer";

const VERSION_MAX: i16 = 3;
const NULL_LENGTH: i32 = -1;

messages! {
    pub(crate);
    ClassicSubscription {
        topics: Vec<String>;
        user_data: Bytes;
        owned: Vec<NamedPartitions>, in 1..;
    }
    ClassicAssignment {
        assigned: Vec<NamedPartitions>;
        user_data: Bytes;
    }
    NamedPartitions {
        topic: String;
        partitions: Vec<i32>;
    }
}

fn version_of(bytes: &[u8]) -> Option<i16> {
    bytes.first_chunk().map(|version| i16::from_be_bytes(*version).clamp(0, VERSION_MAX))
}

/// Some clients state a version whose fields they omit, so this falls back to version 0.
pub(super) fn decode<T: Wire>(bytes: &Bytes) -> Option<T> {
    let read = |version| Decoder::new(bytes.slice(size_of::<i16>()..), version).read().ok();
    read(version_of(bytes)?).or_else(|| read(0))
}

/// Returns the topics of a subscription of any version, or `None` if it is none. It copies nothing,
/// because each request of a member reads the subscriptions of the whole group.
pub(crate) fn subscribed_topics<'a>(
    protocol_type: &str,
    subscription: &'a [u8],
) -> Option<Vec<&'a str>> {
    if protocol_type != PROTOCOL_TYPE {
        return None;
    }
    let (count, mut rest) = subscription.get(size_of::<i16>()..)?.split_first_chunk()?;
    let mut topics = Vec::new();
    for _ in 0..i32::from_be_bytes(*count) {
        let (length, after_length) = rest.split_first_chunk()?;
        let (name, after_name) =
            after_length.split_at_checked(u16::from_be_bytes(*length).into())?;
        topics.push(str::from_utf8(name).ok()?);
        rest = after_name;
    }
    Some(topics)
}

/// Encodes an assignment in the version of the member's `subscription`.
pub(super) fn encode_assignment(assigned: &Vec<NamedPartitions>, subscription: &[u8]) -> Bytes {
    let version = version_of(subscription).unwrap_or(0);
    let mut encoder = Encoder::new(version);
    encoder.write(&version);
    encoder.write(assigned);
    encoder.write(&NULL_LENGTH);
    Bytes::from(encoder.finish().concat()).slice(size_of::<i32>()..)
}
