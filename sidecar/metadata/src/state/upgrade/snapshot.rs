//! The bytes of a view: the layout's number, the fields of the first layout, and the tables that
//! the later ones have added.

use super::codec::{self, DecodeError};
use super::{
    CONFIGURATION_LAYOUT, DEFAULTS_LAYOUT, DIRECTORIES_LAYOUT, FIRST_LAYOUT, LABELS_LAYOUT,
    QUEUES_LAYOUT, REPLICATION_LAYOUT, SAFEGUARDS_LAYOUT, TRANSACTIONS_LAYOUT, USERS_LAYOUT,
};
use crate::state::deleted_users::DeletedUsers;
use crate::state::{Unclaimed, View};

impl View {
    /// Encodes the stored part, for a snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self.layout() {
            FIRST_LAYOUT => codec::encode(self),
            DIRECTORIES_LAYOUT => codec::encode_as(DIRECTORIES_LAYOUT, &(self, &self.directories)),
            LABELS_LAYOUT => {
                codec::encode_as(LABELS_LAYOUT, &(self, &self.directories, &self.labels))
            }
            QUEUES_LAYOUT => codec::encode_as(
                QUEUES_LAYOUT,
                &(self, &self.directories, &self.labels, &self.queues),
            ),
            layout => {
                let tables = (&self.directories, &self.labels, &self.queues, &self.users);
                match (&self.declarations, &self.safeguards) {
                    (Some(declarations), Some(safeguards))
                        if let Some(versions) = &self.versions =>
                    {
                        let earlier = (self, tables, declarations, safeguards, versions);
                        match layout {
                            DEFAULTS_LAYOUT => {
                                let users = (&self.paused_users, &self.deleted_users);
                                codec::encode_as(layout, &(earlier, users, &self.unclaimed))
                            }
                            _ => codec::encode_as(layout, &earlier),
                        }
                    }
                    (Some(declarations), Some(safeguards)) => {
                        codec::encode_as(layout, &(self, tables, declarations, safeguards))
                    }
                    (Some(declarations), None) => {
                        codec::encode_as(layout, &(self, tables, declarations))
                    }
                    (None, _) => codec::encode_as(layout, &(self, tables)),
                }
            }
        }
    }

    /// Returns the oldest layout that can hold this view. Every voter must support it, and may be
    /// too old for a later one.
    #[doc(hidden)]
    pub fn layout(&self) -> u8 {
        match (self.labels.is_some(), self.directories.is_empty()) {
            _ if self.log_layout == Some(DEFAULTS_LAYOUT) => DEFAULTS_LAYOUT,
            _ if self.versions.is_some() => TRANSACTIONS_LAYOUT,
            _ if self.safeguards.is_some() => SAFEGUARDS_LAYOUT,
            _ if self.is_reconciled() => REPLICATION_LAYOUT,
            _ if let Some(layout) = self.log_layout => layout,
            _ if self.users.is_some() => USERS_LAYOUT,
            _ if self.queues.is_some() => QUEUES_LAYOUT,
            (true, _) => LABELS_LAYOUT,
            (false, false) => DIRECTORIES_LAYOUT,
            (false, true) => FIRST_LAYOUT,
        }
    }

    /// Decodes the output of [`View::encode`] and rebuilds the indexes.
    ///
    /// # Errors
    ///
    /// [`DecodeError`] if the bytes are not a view in a supported version.
    pub fn decode(bytes: &[u8]) -> Result<View, DecodeError> {
        let mut view: View = match bytes.split_first() {
            Some((&layout @ (TRANSACTIONS_LAYOUT | DEFAULTS_LAYOUT), rest)) => {
                let (earlier, (paused_users, deleted_users), unclaimed) = match layout {
                    DEFAULTS_LAYOUT => codec::take(rest)?,
                    _ => {
                        (codec::take(rest)?, (None, DeletedUsers::default()), Unclaimed::default())
                    }
                };
                let (view, tables, declarations, safeguards, versions) = earlier;
                let (directories, labels, queues, users) = tables;
                View {
                    directories,
                    labels,
                    queues,
                    users,
                    declarations: Some(declarations),
                    safeguards: Some(safeguards),
                    versions: Some(versions),
                    paused_users,
                    deleted_users,
                    unclaimed,
                    log_layout: (layout > TRANSACTIONS_LAYOUT).then_some(layout),
                    ..view
                }
            }
            Some((&SAFEGUARDS_LAYOUT, rest)) => {
                let (view, (directories, labels, queues, users), declarations, safeguards) =
                    codec::take(rest)?;
                let declarations = Some(declarations);
                let safeguards = Some(safeguards);
                View { directories, labels, queues, users, declarations, safeguards, ..view }
            }
            Some((&REPLICATION_LAYOUT, rest)) => {
                let (view, directories, labels, queues, users, declarations) = codec::take(rest)?;
                View {
                    directories,
                    labels,
                    queues,
                    users,
                    declarations: Some(declarations),
                    ..view
                }
            }
            Some((&layout @ (USERS_LAYOUT | CONFIGURATION_LAYOUT), rest)) => {
                let (view, directories, labels, queues, users) = codec::take(rest)?;
                let log_layout = (layout > USERS_LAYOUT).then_some(layout);
                View { directories, labels, queues, users, log_layout, ..view }
            }
            Some((&QUEUES_LAYOUT, rest)) => {
                let (view, directories, labels, queues) = codec::take(rest)?;
                View { directories, labels, queues, ..view }
            }
            Some((&LABELS_LAYOUT, rest)) => {
                let (view, directories, labels) = codec::take(rest)?;
                View { directories, labels, ..view }
            }
            Some((&DIRECTORIES_LAYOUT, rest)) => {
                let (view, directories) = codec::take(rest)?;
                View { directories, ..view }
            }
            _ => codec::decode(bytes)?,
        };
        view.derive();
        Ok(view)
    }
}
