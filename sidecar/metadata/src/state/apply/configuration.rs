//! Changes a stream's settings, ack quorum and labels in one step.

use std::sync::Arc;

use uuid::Uuid;

use crate::state::configuration::StreamChange;
use crate::state::id::PartitionId;
use crate::state::labels::{LabelChange, LabelTarget};
use crate::state::outcome::Done;
use crate::state::refusal::Refusal;
use crate::state::stream::Reason;
use crate::state::view::View;
use crate::state::{AlterStream, REPLICAS_TARGET_LABEL, RESTORING_LABEL, ReplicationChange};

impl View {
    /// A refusal leaves the view partly changed.
    pub(super) fn configure(
        &mut self,
        stream: &StreamChange,
        labels: &[(String, Option<String>)],
    ) -> Result<Done, Refusal> {
        // The change that opens a restored stream also sets what a closed stream refuses.
        if let StreamChange::Declare { alter, .. } | StreamChange::Alter { alter, .. } = stream
            && labels.iter().any(|(key, new)| key == RESTORING_LABEL && new.is_none())
        {
            self.remove_label(alter.stream, RESTORING_LABEL);
        }
        let (name, done) = match stream {
            StreamChange::Create(create) => (create.name.clone(), self.create_stream(create)?),
            StreamChange::CreateDeclared { create, min_replicas } => {
                let done = self.create_stream(create)?;
                let uuid = self.stream_by_name(&create.name).expect("it was just created").uuid;
                let min_replicas = Some(*min_replicas);
                self.declare(uuid, ReplicationChange { min_replicas, ..Default::default() })?;
                (create.name.clone(), done)
            }
            StreamChange::Declare { alter, replication } => {
                self.alter_declared(alter, *replication)?
            }
            StreamChange::Alter { alter, ack_quorum } if self.is_reconciled() => {
                let change = ReplicationChange { ack_quorum: *ack_quorum, ..Default::default() };
                self.alter_declared(alter, change)?
            }
            StreamChange::Alter { alter, ack_quorum } => {
                let missing = || Refusal::StreamNotFound { name: alter.stream.to_string() };
                let stream = self.streams.get(&alter.stream).cloned().ok_or_else(missing)?;
                if let Some(ack_quorum) = ack_quorum.filter(|new| *new != stream.ack_quorum) {
                    let groups =
                        self.groups_of(&stream).filter(|it| it.replicas == stream.replicas);
                    for uuid in [stream.uuid].into_iter().chain(groups.map(|it| it.uuid)) {
                        self.set_ack_quorum(uuid, ack_quorum)?;
                    }
                }
                // This also checks the policy against the new ack quorum.
                (stream.name.clone(), self.alter_with_groups(alter)?)
            }
        };
        self.label_stream(&name, labels)?;
        Ok(done)
    }

    pub(super) fn label_stream(
        &mut self,
        name: &str,
        labels: &[(String, Option<String>)],
    ) -> Result<Done, Refusal> {
        let target = LabelTarget::Stream(name.to_owned());
        self.set_labels(&LabelChange { target, replaces_all: false, changes: labels.to_vec() })
    }

    /// Returns the stream's name with the result.
    fn alter_declared(
        &mut self,
        alter: &AlterStream,
        change: ReplicationChange,
    ) -> Result<(String, Done), Refusal> {
        let name = self.existing(alter.stream, alter.expected_version)?.name.clone();
        if change != ReplicationChange::default() {
            self.declare(alter.stream, change)?;
        }
        if change.replicas.is_some() {
            self.remove_label(alter.stream, REPLICAS_TARGET_LABEL);
        }
        Ok((name, self.alter_for_operator(alter)?))
    }

    /// The ack quorum is part of a replica set. Each partition therefore starts a term that seals
    /// its set under the old quorum, as for any other change of the set (`PROTOCOL.md` 20).
    pub(super) fn set_ack_quorum(&mut self, uuid: Uuid, ack_quorum: u8) -> Result<(), Refusal> {
        let stream = Arc::make_mut(self.streams.get_mut(&uuid).expect("the caller looked it up"));
        stream.ack_quorum = ack_quorum;
        let created_with = stream.replicas;
        for (index, partition) in (0u32..).zip(&stream.partitions.clone()) {
            let set = (partition.descriptor.replica_set.clone(), ack_quorum);
            let replicas = created_with.min(u8::try_from(set.0.len()).unwrap_or(u8::MAX));
            if !(1..=replicas).contains(&ack_quorum) {
                return Err(Refusal::BadAckQuorum { ack_quorum, replicas });
            }
            let open = partition.open_sets();
            let opens_third_set = open.len() > 1 && !open.contains(&set);
            if opens_third_set || partition.joining.is_some() || partition.must_ask.is_some() {
                return Err(Refusal::ChangeUnderWay);
            }
            self.check_can_elect(partition, Some(&set))?;
            let id = PartitionId { stream: uuid, index };
            let mut next = self.next_term(id)?;
            next.descriptor.ack_quorum = ack_quorum;
            self.begin_term(id, next, Reason::ReplicasChanged, None);
        }
        Ok(())
    }
}
