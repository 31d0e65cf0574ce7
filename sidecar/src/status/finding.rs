//! One result of `palisade doctor`.

use serde::{Deserialize, Serialize};

/// Something to put right.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The word for scripts.
    pub code: String,
    /// What is the case.
    pub what: String,
    /// What to do.
    pub advice: String,
}

impl Finding {
    pub(crate) fn new(code: &str, what: String, advice: &str) -> Finding {
        Finding { code: code.to_owned(), what, advice: advice.to_owned() }
    }

    /// `18000 s ahead of the cluster's time`.
    pub(crate) fn clock_offset(ahead_ms: i64) -> String {
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        format!(
            "{} s {side} the cluster's time",
            ahead_ms.unsigned_abs().saturating_add(500) / 1000
        )
    }
}
