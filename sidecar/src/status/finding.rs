//! One result of `palisade doctor`.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::security::Security;

/// A problem that an operator should fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// A stable identifier for scripts.
    pub code: String,
    /// A description of the problem.
    pub what: String,
    /// The recommended action.
    pub advice: String,
}

impl Finding {
    /// Reports the first address of a process that other machines can use without credentials.
    pub(crate) fn of_open_port(
        name: &str,
        security: &Security,
        addresses: impl IntoIterator<Item = SocketAddr>,
    ) -> Option<Finding> {
        let open = addresses.into_iter().find(|address| security.is_open_at(*address))?;
        let what =
            format!("{name} listens on {open}, where anyone who can connect has full access");
        let advice = "give every voter and node a certificate with --tls-ca, --tls-cert and \
                      --tls-key, and end with --tls-mode require and without --allow-anonymous";
        Some(Finding::new("port_open", what, advice))
    }

    pub(crate) fn new(code: &str, what: String, advice: &str) -> Finding {
        Finding { code: code.to_owned(), what, advice: advice.to_owned() }
    }

    /// Formats a clock offset, such as `18000 s ahead of the cluster's time`.
    pub(crate) fn clock_offset(ahead_ms: i64) -> String {
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        format!(
            "{} s {side} the cluster's time",
            ahead_ms.unsigned_abs().saturating_add(500) / 1000
        )
    }
}
