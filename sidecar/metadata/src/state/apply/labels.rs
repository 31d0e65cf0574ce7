//! Changes the labels of a node or a stream.

use uuid::Uuid;

use crate::state::labels::{LabelChange, LabelTarget, Labelled, RESTORING_LABEL};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::view::View;
use crate::state::{CompactionConfig, Duty, KAFKA_GROUPS_STREAM, StreamRole};

impl View {
    pub(super) fn set_labels(&mut self, change: &LabelChange) -> Result<Done, Refusal> {
        // Even a refused change is in the log, which only a voter with layout 4 can read.
        self.labels.get_or_insert_default();
        let labelled = match &change.target {
            LabelTarget::Node(name) => {
                let node = self.node_by_name(name);
                Labelled::Node(node.ok_or_else(|| Refusal::NodeNotFound { name: name.clone() })?.id)
            }
            LabelTarget::Stream(name) => {
                let missing = || Refusal::StreamNotFound { name: name.clone() };
                Labelled::Stream(self.stream_by_name(name).ok_or_else(missing)?.uuid)
            }
        };
        let labels = change.applied_to(self.labels(labelled))?;
        if let Labelled::Stream(stream) = labelled
            && self.is_reconciled()
        {
            self.change_compaction(stream, CompactionConfig::of_labels(&labels))?;
        }
        self.labels.get_or_insert_default().set(labelled, labels);
        if let Labelled::Stream(stream) = labelled {
            self.fit_stream(stream);
        }
        Ok(Done::Nothing)
    }

    /// Returns whether a stream's restore from a backup has not ended.
    #[must_use]
    #[doc(hidden)]
    pub fn is_restoring(&self, stream: Uuid) -> bool {
        self.labels(Labelled::Stream(stream)).is_some_and(|it| it.contains_key(RESTORING_LABEL))
    }

    /// Returns the streams that a restore has closed to clients, and whose append times it keeps.
    /// The restore of release 0.3.0 expects neither, and its label has only one word.
    #[doc(hidden)]
    pub fn closed_for_restore(&self) -> impl Iterator<Item = Uuid> + '_ {
        let marks = self.labels.iter().flat_map(|labels| labels.restoring());
        marks.filter(|(_, mark)| mark.contains(' ')).map(|(stream, _)| stream)
    }

    /// Returns a stream's compaction settings, or `None` unless it is compacted.
    #[must_use]
    pub fn compaction(&self, stream: Uuid) -> Option<CompactionConfig> {
        CompactionConfig::of_labels(
            self.labels(Labelled::Stream(stream)).filter(|_| self.is_reconciled())?,
        )
    }

    /// Checks a stream's new compaction settings, and has them pushed to its owners.
    fn change_compaction(
        &mut self,
        uuid: Uuid,
        new: Option<CompactionConfig>,
    ) -> Result<(), Refusal> {
        if new == self.compaction(uuid) {
            return Ok(());
        }
        let stream = self.existing(uuid, None)?;
        let broken = match new {
            None => Some("compaction cannot be turned off"),
            Some(_) if stream.role() != StreamRole::Log || stream.name == KAFKA_GROUPS_STREAM => {
                Some("queues and the storage of groups cannot be compacted")
            }
            Some(new) => new.broken_rule(),
        };
        if let Some(rule) = broken {
            return Err(Refusal::BadCompaction { rule: rule.to_owned() });
        }
        if self.has_defaults() {
            self.check_not_restoring(&stream)?;
        }
        if self.compaction(uuid).is_none() {
            self.check_has_no_letters(&stream)?;
        }
        // Only the releases with compaction register with a host.
        if let Some(old) =
            self.nodes().find(|it| it.duty != Duty::Retired && self.host(it.id).is_none())
        {
            return Err(Refusal::NodeTooOld { name: old.name.clone() });
        }
        stream
            .partitions
            .iter()
            .filter_map(|it| it.owner())
            .for_each(|owner| self.touch_grants(owner));
        Ok(())
    }
}
