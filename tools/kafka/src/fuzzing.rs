//! Entry points for `tests/fuzz` into parsers that are private.

use bytes::Bytes;
use palisade_sidecar::security::{Access, PeerIdentity};

use crate::security::login::{Login, Step};

/// Returns whether the first frames of a TLS connection log its client in.
pub fn logs_in(access: Access, frames: impl Iterator<Item = Bytes>) -> bool {
    let mut login = Login::new(access, PeerIdentity::Anonymous);
    let last = frames.map(|it| login.step(it)).find(|it| !matches!(it, Ok(Step::Continue(_))));
    matches!(last, Some(Ok(Step::Finish(_, Ok(_)))))
}

/// Returns whether the bytes are a stored consumer group.
pub fn is_stored_group(bytes: Bytes) -> bool {
    crate::groups::store::decode(bytes).is_some()
}
