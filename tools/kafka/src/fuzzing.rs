//! Entry points for `tests/fuzz` into parsers that are private.

use bytes::Bytes;
use palisade_sidecar::security::{Access, PeerIdentity};

use crate::api::SERVED;
use crate::port::login::{Login, Step};
use crate::wire::Header;

/// Returns whether the first frames of a TLS connection log its client in.
pub fn logs_in(access: Access, frames: impl Iterator<Item = Bytes>) -> bool {
    let mut login = Login::new(access, PeerIdentity::Anonymous);
    let last = frames.map(|it| login.step(it)).find(|it| !matches!(it, Ok(Step::Continue(_))));
    matches!(last, Some(Ok(Step::Finish(_, Ok(_)))))
}

/// Returns whether the bytes are a stored consumer group.
pub fn is_stored_group(bytes: Bytes) -> bool {
    ["g", "/g/e", "/g/m/a", "/g/u"]
        .iter()
        .filter_map(|key| crate::groups::record::Record::decode(key, bytes.clone()))
        .count()
        > 0
}

/// Decodes a request as the broker does, and panics unless it survives a round trip.
#[inline] // Only a caller compiles it, so the broker's own build does not.
pub fn request(frame: Bytes) {
    if let Ok((header, body)) = Header::split(frame, SERVED) {
        crate::api::round_trip(&header, body);
    }
}

/// Returns the key and the version of every request that the broker serves.
pub fn served_versions() -> Vec<(i16, i16)> {
    SERVED.iter().flat_map(|api| api.versions.clone().map(|version| (api.key, version))).collect()
}
