//! Changes the users.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::security::{USERS_MAX, UserChange, UserError};
use crate::state::id::OperationId;
use crate::state::outcome::{Done, Outcome};
use crate::state::refusal::Refusal;
use crate::state::view::View;
use crate::state::{codec, name};

/// A change of a user. Its outcome is recorded under its operation id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserCommand {
    #[doc(hidden)]
    pub operation: OperationId,
    #[doc(hidden)]
    pub change: UserChange,
}

impl View {
    pub(super) fn apply_user_command(&mut self, command: &UserCommand) -> Outcome {
        // Even a refused change is in the log, which only a voter with layout 6 can read.
        self.users.get_or_insert_default();
        let encoded = codec::encode(&command.change);
        self.recorded(command.operation, &encoded, |view| (view.change_user(&command.change), None))
    }

    /// Returns the outcome that a change would have now, without applying it.
    #[doc(hidden)]
    pub fn dry_run_user_change(&self, change: &UserChange) -> Outcome {
        self.clone().change_user(change).map_or_else(Outcome::Refused, Outcome::Done)
    }

    fn change_user(&mut self, change: &UserChange) -> Result<Done, Refusal> {
        let users = self.users().changed(change, self.index).map_err(|error| {
            let name = name::shorten(change.name());
            match error {
                UserError::Exists => Refusal::UserExists { name },
                UserError::NotFound => Refusal::UserNotFound { name },
                UserError::Invalid { rule } => Refusal::BadUser { rule },
                UserError::TooMany => {
                    Refusal::LimitReached { limit: "users".into(), value: USERS_MAX as u64 }
                }
            }
        })?;
        self.users = Some(Arc::new(users));
        Ok(Done::Nothing)
    }
}
