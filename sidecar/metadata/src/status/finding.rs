//! One result of `palisade doctor`.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Majority;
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

/// How urgent a [`Finding`] is, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Severity {
    /// Nothing has failed, but the cluster could be set up better.
    Advice,
    /// Something has failed or soon will, and the cluster still serves.
    Warning,
    /// Requests or changes fail now, or records are lost.
    #[serde(other)]
    Critical,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Advice => "advice",
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        })
    }
}

impl Finding {
    /// Returns the severity of the code. A program's own codes are warnings.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self.code.as_str() {
            "majority_lost"
            | "nothing_admitted"
            | "partitions_not_served"
            | "recovery_needed"
            | "records_lost"
            | "records_damaged"
            | "disk_full"
            | "disk_failing"
            | "disk_stalled"
            | "voter_halted"
            | "voters_differ"
            | "voter_rolled_back"
            | "queue_stalled"
            | "queue_reserve_reached"
            | "kafka_coordinator_failed" => Severity::Critical,
            "single_voter"
            | "even_voters"
            | "failure_domain_unknown"
            | "shared_failure_domain"
            | "single_copy"
            | "single_acknowledgement"
            | "continues_on_one_disk"
            | "no_failure_tolerated"
            | "host_holds_quorum"
            | "rack_holds_quorum"
            | "node_underused"
            | "port_open"
            | "slow_disk"
            | "voters_far_apart"
            | "versions_differ" => Severity::Advice,
            _ => Severity::Warning,
        }
    }

    /// Reports a majority that cannot admit a change.
    #[must_use]
    #[doc(hidden)]
    pub fn of_majority(majority: &Majority) -> Option<Finding> {
        let Majority { held, live, needed, drill_ms_left, .. } = majority;
        let (what, advice) = match drill_ms_left {
            Some(_) => (
                "a drill acts as if the metadata majority were lost".to_owned(),
                "it ends by itself, or with `palisade drill lose-majority --for 0s`",
            ),
            None if live < needed => (
                format!("the metadata majority is lost: {live} of {needed} voters needed are live"),
                "start the missing voters on their own directories",
            ),
            None => (
                "enough voters are live, but they admit no change".to_owned(),
                "an election takes seconds; if this lasts, check the voters' disks and network",
            ),
        };
        (!held).then(|| Finding::new("majority_lost", what, advice))
    }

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
