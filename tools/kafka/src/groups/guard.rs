//! Decides who may use a group. Rights name streams, so a group is protected by the rights on its
//! topics. No I/O.

use std::collections::BTreeSet;

use palisade_sidecar::security::{Action, Permissions};

use crate::wire::ErrorCode;

/// The topics that protect a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupTopics {
    /// The topics of its members, or `None` if they are no consumers, as in Kafka Connect.
    pub(crate) subscribed: Option<BTreeSet<String>>,
    /// The topics in which it has committed. They protect the group while it has no members.
    pub(crate) committed: BTreeSet<String>,
}

impl GroupTopics {
    pub(super) fn without_members(committed: BTreeSet<String>) -> GroupTopics {
        GroupTopics { subscribed: Some(BTreeSet::new()), committed }
    }

    /// Checks that a client may use the group `id`. `exists` tells whether a topic still exists.
    pub(crate) fn check(
        &self,
        id: &str,
        permissions: &Permissions,
        exists: impl Fn(&str) -> bool,
    ) -> Result<(), ErrorCode> {
        let may_consume = |topic: &str| permissions.check(Action::Consume(topic)).is_ok();
        let may_join_members = match &self.subscribed {
            Some(topics) => topics.iter().all(|topic| may_consume(topic)),
            None => may_consume(id),
        };
        // One topic is enough, or a user would lose its group with the right on a former topic.
        let may_take_over = self.committed.iter().any(|topic| may_consume(topic))
            || !self.committed.iter().any(|topic| exists(topic));
        (may_join_members && may_take_over)
            .then_some(())
            .ok_or(ErrorCode::GROUP_AUTHORIZATION_FAILED)
    }
}
