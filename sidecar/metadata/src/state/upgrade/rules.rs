//! Which rules are in force. A log entry must replay under the rules of its time, or the voters
//! would diverge. So a layout's rules start with the first entry that needs that layout, even if
//! its command is refused.

use super::{CONFIGURATION_LAYOUT, DEFAULTS_LAYOUT, NEWEST_LAYOUT, OLDEST_PEER_LAYOUT};
use crate::security::UserChange;
use crate::state::transactions::NodeVersions;
use crate::state::{Command, CompactionConfig, StreamChange, View};

impl Command {
    /// Returns the layout that every voter must read before the command may be proposed.
    #[must_use]
    pub fn layout(&self) -> u8 {
        match self {
            Command::BeginDefaults
            | Command::OfferUsers { .. }
            | Command::TakeInventory { .. }
            | Command::ChangeUser(UserChange::Confirm { .. } | UserChange::Recreate(_)) => {
                NEWEST_LAYOUT
            }
            Command::ChangeUser(change) if change.names_one_stream() => NEWEST_LAYOUT,
            _ => OLDEST_PEER_LAYOUT,
        }
    }
}

impl View {
    /// Returns whether changes that would lose records are refused (layout 9).
    #[must_use]
    pub fn has_safeguards(&self) -> bool {
        self.safeguards.is_some()
    }

    /// Returns whether new streams get the cluster's defaults, and follow the hosts (layout 11).
    #[must_use]
    pub fn has_defaults(&self) -> bool {
        self.layout() >= DEFAULTS_LAYOUT
    }

    /// Puts the layout of a command in force.
    pub(in crate::state) fn begin_layout_of(&mut self, command: &Command) {
        match command {
            Command::CreateGroups { .. } | Command::CreateUnlabelledQueue(..) => {
                self.queues.get_or_insert_default();
            }
            Command::ChangeUser(change) => {
                self.users.get_or_insert_default();
                if let UserChange::Confirm { .. } | UserChange::Recreate(_) = change {
                    self.begin_defaults();
                }
            }
            Command::Configure { stream, labels } => {
                let declares = matches!(
                    stream,
                    StreamChange::CreateDeclared { .. } | StreamChange::Declare { .. }
                );
                let compacts = labels.iter().any(|(key, _)| CompactionConfig::is_label(key));
                if declares || compacts || self.layout() > CONFIGURATION_LAYOUT {
                    self.begin_reconciling();
                } else {
                    self.log_layout = Some(CONFIGURATION_LAYOUT);
                }
            }
            Command::StartNode { host: Some(_), .. } => _ = self.begin_reconciling(),
            Command::BeginSafeguards
            | Command::RecordBackup { .. }
            | Command::Adopt(_)
            | Command::AcceptLossOfFormer { .. }
            | Command::CreateQueue { .. } => self.begin_safeguards(),
            Command::CreateCoordinators => _ = self.begin_versions(),
            Command::BeginDefaults => self.begin_defaults(),
            _ => {}
        }
    }

    fn begin_safeguards(&mut self) {
        self.begin_reconciling();
        self.safeguards.get_or_insert_default();
    }

    /// Puts layout 10 in force, with all earlier ones.
    pub(in crate::state) fn begin_versions(&mut self) -> &mut NodeVersions {
        self.begin_safeguards();
        self.versions.get_or_insert_default()
    }

    /// Puts layout 11 in force, with all earlier ones.
    pub(in crate::state) fn begin_defaults(&mut self) {
        self.begin_versions();
        if !self.has_defaults() {
            self.log_layout = Some(DEFAULTS_LAYOUT);
            self.mark_followers_of_hosts();
        }
    }
}
