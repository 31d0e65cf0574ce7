//! Logs refused connections, rarely enough that a peer cannot fill the log.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::LazyLock;

use crate::rare_warning::RareWarning;

static WARNING: LazyLock<RareWarning> = LazyLock::new(RareWarning::default);

/// Reports a peer whose certificate or credentials were refused.
pub fn log_refusal(peer: SocketAddr, reason: &dyn Display) {
    if WARNING.is_due() {
        tracing::warn!(%peer, %reason, "refused a connection");
    } else {
        tracing::debug!(%peer, %reason, "refused a connection");
    }
}
