//! One result of `palisade doctor`.

use serde::{Deserialize, Serialize};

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
