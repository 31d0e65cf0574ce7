//! Changes the users, and pauses them after a metadata recovery.

use std::sync::Arc;

use crate::security::{RightsRules, USERS_MAX, UserChange, UserError};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::view::View;
use crate::state::{Duty, Node, PausedUsers, name};
use crate::wire::users::UserOffer;

impl View {
    pub(super) fn change_user(&mut self, change: &UserChange) -> Result<Done, Refusal> {
        // A node's newer table would undo the change, and the nodes would not get it.
        if self.paused_users.is_some() && !matches!(change, UserChange::Confirm { .. }) {
            let rule = "users are paused after a metadata recovery; review `palisade user list`, \
                        and run `palisade user confirm` first";
            return Err(Refusal::BadChange { rule: rule.to_owned() });
        }
        let rules = if self.has_defaults() {
            RightsRules::NamesAndPrefixes
        } else {
            RightsRules::PrefixesOnly
        };
        let users = self.users().changed(change, self.index, rules).map_err(refusal_of)?;
        if let UserChange::Create(user) = change
            && self.deleted_users.contains(&user.name)
        {
            let rule = format!(
                "a user {:?} has been deleted, and its certificates would identify the new user; \
                 choose another name, or pass --reuse-name if no such certificate is left",
                user.name
            );
            return Err(Refusal::BadUser { rule });
        }
        if self.has_defaults() {
            self.deleted_users.follow(&self.users(), &users);
        }
        self.users = Some(Arc::new(users));
        self.paused_users = None;
        Ok(Done::Nothing)
    }

    /// Returns the state of the pause that a metadata recovery has begun, until it ends.
    #[must_use]
    pub fn paused_users(&self) -> Option<&PausedUsers> {
        self.paused_users.as_ref()
    }

    /// Pauses the users of the current lineage, which is about to end. Without users, a recovery
    /// has no access to give back.
    pub(super) fn pause_users(&mut self) {
        if self.paused_users.is_none() && self.users().iter().next().is_none() {
            return;
        }
        let is_member = |node: &&Node| !matches!(node.duty, Duty::Retired | Duty::Waiting);
        let awaited = self.nodes().filter(is_member).map(|node| node.name.clone()).collect();
        // If the metadata was saved during a pause, the nodes that had answered may have newer
        // tables by now. So all are awaited again, and the table keeps its old lineage.
        let lineage = self.paused_users.as_ref().map_or(self.lineage, PausedUsers::lineage);
        self.paused_users = Some(PausedUsers::new(lineage, awaited));
    }

    pub(super) fn take_user_offer(&mut self, node: &str, offer: &UserOffer) -> Done {
        let before = self.users();
        if let (Some(paused), Some(users)) = (&mut self.paused_users, &mut self.users)
            && paused.take(Arc::make_mut(users), node, offer)
        {
            Arc::make_mut(users).set_version(self.index);
            self.paused_users = None;
        }
        self.deleted_users.follow(&before, &self.users());
        Done::Nothing
    }
}

fn refusal_of(error: UserError) -> Refusal {
    match error {
        UserError::Exists { name } => Refusal::UserExists { name: name::shorten(&name) },
        UserError::NotFound { name } => Refusal::UserNotFound { name: name::shorten(&name) },
        UserError::Invalid { rule } => Refusal::BadUser { rule },
        UserError::TooMany => {
            Refusal::LimitReached { limit: "users".into(), value: USERS_MAX as u64 }
        }
    }
}
