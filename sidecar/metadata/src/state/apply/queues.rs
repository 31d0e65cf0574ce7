//! Creates queues and the streams of consumer groups, and limits the changes to them.

use std::sync::Arc;

use palisade_engine::id::StreamName;
use uuid::Uuid;

use crate::state::command::{AlterStream, CreateStream};
use crate::state::name;
use crate::state::outcome::Done;
use crate::state::queues::{GROUPS_SUFFIX, QueueConfig, StreamRole};
use crate::state::refusal::Refusal;
use crate::state::replication::majority_of;
use crate::state::stream::{Stream, StreamKind, StreamSettings};
use crate::state::view::View;

impl View {
    pub(super) fn create_queue(
        &mut self,
        create: &CreateStream,
        config: &QueueConfig,
    ) -> Result<Done, Refusal> {
        let as_log = CreateStream { kind: StreamKind::Log, ..create.clone() };
        self.check_create(&as_log)?;
        check_retention(StreamRole::Queue, create.settings)?;
        config.settings()?;
        if let Some(name) = &config.dead_letter {
            let rule = |rule: &str| Refusal::BadQueue { rule: rule.to_owned() };
            if *name == create.name {
                return Err(rule(
                    "a queue cannot be its own dead-letter stream; create another stream for that",
                ));
            }
            let missing = || Refusal::DeadLetterMissing { name: name.clone() };
            let letters = self.stream_by_name(name).ok_or_else(missing)?;
            if letters.role() == StreamRole::Groups {
                return Err(rule("the dead-letter stream must be a log or a queue"));
            }
            self.check_takes_letters(letters, &create.name)?;
        }
        let partitions = self.first_terms(create)?;
        let create = CreateStream { kind: StreamKind::Queue, ..as_log };
        let uuid = self.insert_stream(&create, partitions, StreamRole::Queue);
        self.queues.get_or_insert_default().insert(uuid, Arc::new(config.clone()));
        Ok(Done::StreamCreated { stream: uuid })
    }

    /// The new stream starts on the replicas of the first partition, unless it gets more than that.
    pub(super) fn create_groups(&mut self, name: &str) -> Result<Uuid, Refusal> {
        let missing = || Refusal::StreamNotFound { name: name::shorten(name) };
        let stream = self.stream_by_name(name).ok_or_else(missing)?;
        if let Some(groups) = self.groups_of(stream) {
            return Ok(groups.uuid);
        }
        if stream.role() != StreamRole::Log {
            return Err(Refusal::BadQueue { rule: "only a log stream has consumer groups".into() });
        }
        let bytes_max = StreamName::BYTES_MAX - GROUPS_SUFFIX.len();
        if name.len() > bytes_max {
            let rule =
                format!("a stream with consumer groups has a name of at most {bytes_max} bytes");
            return Err(Refusal::BadName { name: name::shorten(name), rule });
        }
        let first = &stream.partitions[0];
        let mut set: Vec<_> = first.descriptor.replica_set.iter().map(|(node, _)| *node).collect();
        set.sort_by_key(|node| Some(*node) != first.owner());
        let mut create = CreateStream {
            name: format!("{name}{GROUPS_SUFFIX}"),
            kind: StreamKind::Log,
            partitions: 1,
            replicas: u8::try_from(set.len()).expect("a replica set is small"),
            ack_quorum: first.descriptor.ack_quorum,
            policy: first.descriptor.policy,
            settings: StreamSettings::default(),
        };
        self.check_create(&create)?;
        let mut partitions = vec![Arc::new(self.first_term(&set, &create))];
        if self.is_reconciled() {
            (create.replicas, create.ack_quorum, create.policy) =
                (stream.replicas, stream.ack_quorum, stream.policy);
            let replicas = self.group_replicas(stream.replicas);
            let wider =
                CreateStream { replicas, ack_quorum: majority_of(replicas), ..create.clone() };
            // If too few nodes are up, the reconciler adds the replicas later.
            if usize::from(replicas) > set.len()
                && let Ok(placed) = self.first_terms(&wider)
            {
                partitions = placed;
            }
        }
        let min_replicas = self.min_replicas(stream.uuid);
        let uuid = self.insert_stream(&create, partitions, StreamRole::Groups);
        self.set_min_replicas(uuid, min_replicas);
        Ok(uuid)
    }

    /// Returns the stream that stores the consumer groups of `stream`.
    pub(in crate::state) fn groups_of(&self, stream: &Stream) -> Option<&Stream> {
        self.queues.as_ref()?;
        let groups = self.stream_by_name(&format!("{}{GROUPS_SUFFIX}", stream.name));
        groups.filter(|groups| groups.role() == StreamRole::Groups)
    }

    /// Alters a stream. A new policy also applies to its consumer groups, or to neither.
    pub(super) fn alter_with_groups(&mut self, alter: &AlterStream) -> Result<Done, Refusal> {
        let stream = self.streams.get(&alter.stream).filter(|_| alter.policy.is_some());
        let Some(groups) = stream.and_then(|stream| self.groups_of(stream)) else {
            return self.alter_stream(alter);
        };
        let policy = AlterStream {
            stream: groups.uuid,
            expected_version: None,
            policy: alter.policy,
            segment_bytes: None,
            retention_bytes: None,
            retention_ms: None,
        };
        let mut altered = self.clone();
        altered.alter_stream(alter)?;
        let done = altered.alter_stream(&policy)?;
        *self = altered;
        Ok(done)
    }
}

/// Retention would delete unfinished records and live state.
pub(super) fn check_retention(role: StreamRole, settings: StreamSettings) -> Result<(), Refusal> {
    if role == StreamRole::Log || (settings.retention_bytes, settings.retention_ms) == (0, 0) {
        return Ok(());
    }
    let rule = "this stream deletes its finished records itself, and takes no retention limit";
    Err(Refusal::BadQueue { rule: rule.to_owned() })
}
