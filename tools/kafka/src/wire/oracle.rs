//! Compares the codec with the `kafka-protocol` crate, and feeds it mutated messages.

use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::protocol::{Decodable, Encodable, Message};

use super::{DecodeError, Decoder, Encoder, ErrorCode, Nullable, Records, Wire};

/// Makes messages in which every number and string differs.
pub(crate) struct Sampler {
    pub(crate) version: i16,
    last: i8,
    /// The name and the text of each scalar field so far.
    fields: Vec<(&'static str, String)>,
}

pub(crate) trait Sample: Debug {
    fn sample(sampler: &mut Sampler) -> Self;
}

impl Sampler {
    pub(crate) fn field<T: Sample>(&mut self, name: &'static str) -> T {
        let value = T::sample(self);
        let text = if name.ends_with("topic_id") || name.ends_with("directory_id") {
            format!("00000000-0000-0000-0000-{:012x}", self.last)
        } else {
            bare(&value)
        };
        if !text.contains(['[', '{']) {
            self.fields.push((name, text));
        }
        value
    }

    fn next(&mut self) -> i8 {
        self.last += 1;
        self.last
    }
}

macro_rules! samples {
    ($($type:ty: $make:expr),*) => {$(
        impl Sample for $type {
            fn sample(sampler: &mut Sampler) -> $type {
                $make(sampler.next())
            }
        }
    )*};
}

samples!(
    i8: i8::from, i16: i16::from, i32: i32::from, i64: i64::from,
    u16: |n: i8| n.unsigned_abs().into(),
    u128: |n: i8| n.unsigned_abs().into(),
    bool: |n| n % 2 == 0,
    ErrorCode: |n: i8| ErrorCode(n.into()),
    String: |n| format!("s{n}"),
    Bytes: |n| Bytes::from(format!("b{n}")),
    Records: |n| Records(vec![format!("r{n}").repeat(600).into()])
);

impl<T: Sample> Sample for Option<T> {
    fn sample(sampler: &mut Sampler) -> Option<T> {
        Some(T::sample(sampler))
    }
}

impl<T: Sample> Sample for Nullable<T> {
    fn sample(sampler: &mut Sampler) -> Nullable<T> {
        Nullable(Option::sample(sampler))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(sampler: &mut Sampler) -> Vec<T> {
        vec![T::sample(sampler)]
    }
}

/// Formats a value without the names of its wrappers, such as `Some` and `BrokerId`.
fn bare(value: &impl Debug) -> String {
    let text = format!("{value:?}").replace(')', "");
    let unwrapped = |word: &str| word.rsplit('(').next().unwrap().to_owned();
    text.split(' ')
        .map(|word| if word.contains('[') { word.into() } else { unwrapped(word) })
        .collect::<Vec<_>>()
        .join(" ")
}

/// A version, and whether it has the flexible encoding.
type Format = (i16, bool);

fn decoded<M: Wire>(bytes: Bytes, (version, is_flexible): Format) -> Result<M, DecodeError> {
    let mut decoder = Decoder::new(bytes, version);
    decoder.is_flexible = is_flexible;
    decoder.read()
}

fn encoded(message: &impl Wire, (version, is_flexible): Format) -> Bytes {
    let mut encoder = Encoder::new(version);
    encoder.is_flexible = is_flexible;
    encoder.write(message);
    Bytes::from(encoder.finish().concat()).slice(4..)
}

/// Checks both messages of an API in every version that is served.
pub(crate) fn check_api<R, O>()
where
    R: super::Request<Response: Sample + PartialEq> + Sample + PartialEq,
    O: kafka_protocol::protocol::Request<Response: Debug> + Debug,
{
    assert_eq!(R::API.key, O::KEY);
    for version in R::API.versions {
        let format = (version, R::API.is_flexible(version));
        assert_eq!(format.1, O::header_version(version) == 2);
        check::<R, O>(format);
        check::<R::Response, O::Response>(format);
    }
}

/// Checks that the oracle reads the same fields from our bytes, and writes the same bytes.
pub(crate) fn check<M, O>(format @ (version, _): Format)
where
    M: Wire + Sample + PartialEq,
    O: Decodable + Encodable + Message + Debug,
{
    let mut sampler = Sampler { version, last: 0, fields: Vec::new() };
    let message = M::sample(&mut sampler);
    let bytes = encoded(&message, format);
    assert_eq!(decoded::<M>(bytes.clone(), format).unwrap(), message);
    fuzz::<M>(&bytes, format);
    // The oracle lacks the versions that Kafka 4 has dropped, and the one that Kafka 4.4 has added.
    let is_txn_offset_commit = std::any::type_name::<O>().contains("TxnOffsetCommit");
    if version < O::VERSIONS.min || (is_txn_offset_commit && version > O::VERSIONS.max) {
        return;
    }

    let mut rest = bytes.clone();
    let mut written = Vec::new();
    let read = O::decode(&mut rest, version).unwrap();
    read.encode(&mut written, version).unwrap();

    assert_eq!(written, bytes, "version {version} of {message:?}");
    let seen = bare(&read).replace(" }", ",");
    for (name, text) in sampler.fields {
        assert!(seen.contains(&format!(" {name}: {text},")), "{name}: {text} is not in {seen}");
    }
}

/// Every truncation must be refused. A mutation must be refused, or survive a round trip.
/// `PALISADE_FUZZ_SEEDS` sets how many mutations are tried.
fn fuzz<M: Wire + Debug + PartialEq>(valid: &Bytes, format: Format) {
    for end in 0..valid.len() {
        assert!(decoded::<M>(valid.slice(..end), format).is_err());
    }
    let seeds = std::env::var("PALISADE_FUZZ_SEEDS").map_or(200, |it| it.parse().unwrap());
    for seed in (0..seeds).filter(|_| !valid.is_empty()) {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut bytes = valid.to_vec();
        for _ in 0..random.u8(1..4) {
            let at = random.usize(..bytes.len().min(128));
            let word = [-1, i32::MAX, i32::MIN, 0, random.i32(..)][random.usize(..5)].to_be_bytes();
            bytes[at..].iter_mut().zip(&word[random.usize(..4)..]).for_each(|(to, it)| *to = *it);
        }
        if let Ok(message) = decoded::<M>(bytes.into(), format) {
            let again = decoded::<M>(encoded(&message, format), format);
            assert_eq!(again, Ok(message), "seed {seed}");
        }
    }
}
