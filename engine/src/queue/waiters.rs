//! The callers that wait for a queue to have a ready record.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::keyed::task::Reply;

/// The waiters by their monotonic deadline, and then by their arrival.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    waiting: BTreeMap<(Duration, u64), Reply<bool>>,
    added: u64,
}

impl Waiters {
    pub(super) fn add(&mut self, deadline: Duration, reply: Reply<bool>) {
        self.added += 1;
        self.waiting.insert((deadline, self.added), reply);
    }

    pub(super) fn first_deadline(&self) -> Option<Duration> {
        self.waiting.first_key_value().map(|((deadline, _), _)| *deadline)
    }

    /// Answers all waiters if a record is ready, and otherwise those whose time is up.
    pub(super) fn wake(&mut self, is_ready: bool, now: Duration) {
        while let Some(first) = self.waiting.first_entry()
            && (is_ready || first.key().0 <= now)
        {
            // The caller may have stopped waiting.
            _ = first.remove().send(Ok(is_ready));
        }
    }
}
