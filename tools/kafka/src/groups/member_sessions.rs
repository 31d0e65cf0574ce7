//! The connection of each group member. A transactional commit arrives on the producer's
//! connection, but only the member's shows which state of a log it has seen. No I/O.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::consumer_session::ConsumerSession;

/// At this size the table is cleared. The next heartbeats fill it again.
const ENTRIES_MAX: usize = 100_000;

/// The request that has named a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeenIn {
    Heartbeat,
    /// Some clients, such as franz-go, send it on a connection that fetches no offsets.
    SyncGroup,
}

/// By group id and member id.
type Members = HashMap<(String, String), (Weak<ConsumerSession>, SeenIn)>;

#[derive(Debug, Default)]
pub(crate) struct MemberSessions(Mutex<Members>);

impl MemberSessions {
    pub(crate) fn note(
        &self,
        group_id: &str,
        member_id: &str,
        session: &Arc<ConsumerSession>,
        seen_in: SeenIn,
    ) {
        let mut members = self.lock();
        if members.len() >= ENTRIES_MAX {
            members.clear();
        } else if members.len() == members.capacity() {
            members.retain(|_, (session, _)| session.strong_count() > 0);
        }
        members.insert((group_id.into(), member_id.into()), (Arc::downgrade(session), seen_in));
    }

    /// Returns the session to check a member's commit against. A member without a connection counts
    /// as one that has just connected. One that has just joined elsewhere needs no check.
    pub(crate) fn find(&self, group_id: &str, member_id: &str) -> Option<Arc<ConsumerSession>> {
        let found = self.lock().get(&(group_id.into(), member_id.into())).cloned();
        match found.and_then(|(session, seen_in)| Some((session.upgrade()?, seen_in))) {
            Some((session, SeenIn::SyncGroup)) if !session.has_fetched_offsets() => None,
            Some((session, _)) => Some(session),
            None => Some(Arc::new(ConsumerSession::new())),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Members> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
