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
    /// Checks the security of a process that listens at `addresses`.
    #[doc(hidden)]
    pub fn of_security(
        name: &str,
        security: &Security,
        addresses: impl IntoIterator<Item = SocketAddr>,
    ) -> impl Iterator<Item = Finding> {
        Finding::of_open_port(name, security, addresses)
            .into_iter()
            .chain(Finding::of_expiry(name, security))
            .chain(Finding::of_certificate_files(name, security))
    }

    fn of_certificate_files(name: &str, security: &Security) -> Option<Finding> {
        let error = security.tls()?.reload_error()?;
        let what = format!("{name} cannot load its TLS files, and uses the old ones: {error}");
        let advice = "repair the files; the process cannot restart with them";
        Some(Finding::new("certificate_files_unusable", what, advice))
    }

    fn of_expiry(name: &str, security: &Security) -> Option<Finding> {
        let tls = security.tls().filter(|tls| tls.is_renewal_overdue())?;
        let hours = tls.valid_for()?.as_secs().div_ceil(3600);
        let which = format!("the certificate of {name}, or its authority,");
        let what = match hours {
            0 => format!("{which} has expired, so new connections can fail"),
            _ => format!("{which} expires within {hours} h"),
        };
        let advice = "replace its files, as `palisade cert issue --renew` does, and change the \
                      authority if this finding stays; no restart is needed";
        Some(Finding::new("certificate_expires", what, advice))
    }

    /// Reports the first address that other machines can use without credentials.
    fn of_open_port(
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

    #[doc(hidden)]
    pub fn new(code: &str, what: String, advice: &str) -> Finding {
        Finding { code: code.to_owned(), what, advice: advice.to_owned() }
    }

    /// Formats a clock offset, such as `18000 s ahead of the cluster's time`.
    #[doc(hidden)]
    pub fn clock_offset(ahead_ms: i64) -> String {
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        format!(
            "{} s {side} the cluster's time",
            ahead_ms.unsigned_abs().saturating_add(500) / 1000
        )
    }
}
