//! Cluster-wide commands: formation and configuration.

use palisade_engine::id::StorageId;
use uuid::Uuid;

use super::{VOTERS_MAX, check_limit, check_version};
use crate::state::name;
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::setting::{REPLICAS_REPLACE, Setting, check_setting};
use crate::state::view::{ConfigEntry, View};

impl View {
    pub(super) fn form_cluster(
        &mut self,
        cluster: Uuid,
        voters: &[(String, StorageId)],
    ) -> Result<Done, Refusal> {
        if self.cluster.is_some() {
            return Err(Refusal::AlreadyFormed);
        }
        check_limit("voters", voters.len(), VOTERS_MAX + 1)?;
        voters.iter().try_for_each(|(voter, _)| name::check_node_name(voter))?;
        self.voters = voters.iter().cloned().collect();
        self.cluster = Some(cluster);
        self.lineage = 1;
        Ok(Done::Nothing)
    }

    pub(super) fn set_config(
        &mut self,
        key: &str,
        value: &str,
        expected: Option<u64>,
    ) -> Result<Done, Refusal> {
        check_setting(key, value)?;
        if (key == REPLICAS_REPLACE && !self.is_reconciled())
            || (Setting::is_stream_default(key) && !self.has_defaults())
        {
            // Earlier releases do not know the key, and store this refusal.
            return Err(Refusal::BadConfig { key: key.to_owned(), value: name::shorten(value) });
        }
        check_version(expected, self.config.get(key).map_or(0, |entry| entry.version))?;
        let entry = ConfigEntry { value: value.to_owned(), version: self.index };
        self.config.insert(key.to_owned(), entry);
        Ok(Done::Nothing)
    }
}
