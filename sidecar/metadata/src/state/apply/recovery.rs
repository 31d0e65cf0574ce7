//! Starts a new lineage after a majority of the voters was permanently lost. This is not a command:
//! it is applied only to the metadata of a stopped voter.
//!
//! The lost voters may have committed more than this voter knows. So every counter skips ahead, to
//! avoid reusing a value that they assigned, and the replicas are queried for the terms that were
//! lost.

use std::sync::Arc;

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::elections::changed;
use crate::state::command::Adopted;
use crate::state::id::PartitionId;
use crate::state::labels::Labelled;
use crate::state::node::Duty;
use crate::state::outcome::Done;
use crate::state::paused_retention::{PAUSED_RETENTION_LABEL, PausedRetention};
use crate::state::refusal::Refusal;
use crate::state::stream::{Reason, StreamSettings};
use crate::state::view::View;

/// The number of terms that each partition skips.
pub(super) const TERMS_SKIPPED: u32 = 1 << 16;
/// The number of node ids that are skipped.
const NODE_IDS_SKIPPED: u32 = 1 << 12;
/// The number of stream uuids that are skipped.
const STREAMS_SKIPPED: u64 = 1 << 32;

/// The permanent record of one metadata recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The lineage that the recovery started.
    pub lineage: u64,
    /// The first log index of that lineage.
    pub index: u64,
    /// The surviving voter.
    pub voter: String,
    /// The voters whose old directories are now rejected.
    pub refused: Vec<String>,
    /// The plan id or the snapshot that the operator confirmed.
    pub plan: String,
}

impl View {
    /// Starts a lineage. Every partition gets a new term, and has no owner until its replicas have
    /// reported their state. Even a sole replica may have been joined or replaced in a lost term.
    ///
    /// # Panics
    ///
    /// If the lineage or the index does not increase.
    #[doc(hidden)]
    pub fn begin_lineage(&mut self, recovery: Recovery) {
        assert!(recovery.lineage > self.lineage, "lineages only increase");
        assert!(recovery.index > self.index, "indexes only increase");
        self.await_inventories();
        self.pause_users();
        self.lineage = recovery.lineage;
        self.index = recovery.index;
        self.voters.retain(|name, _| *name == recovery.voter);
        self.recoveries.push(recovery);
        self.node_id_last = (self.node_id_last + NODE_IDS_SKIPPED).min(NodeId::MAX);
        self.stream_count += STREAMS_SKIPPED;
        self.pause_retention();
        let partitions: Vec<PartitionId> = self.partitions().map(|(id, ..)| id).collect();
        for id in partitions {
            // A partition that is out of terms keeps its last term and needs an unclean election.
            let Ok(mut next) = self.next_term(id) else { continue };
            let known = self.partition(id).expect("listed above");
            next.joining = None;
            next.must_ask = known.must_ask.or(Some(known.descriptor.term));
            let term = &mut next.descriptor.term;
            *term = term.saturating_add(TERMS_SKIPPED);
            self.begin_term(id, next, Reason::MetadataRecovered, None);
        }
    }

    /// A lost change may have given any node new partitions.
    fn await_inventories(&mut self) {
        self.begin_defaults();
        for node in self.nodes.values() {
            if !matches!(node.duty, Duty::Retired | Duty::Waiting) {
                self.unclaimed.expect(node.id);
            }
        }
    }

    /// A lost change may have raised any limit, so none is applied until an operator confirms it.
    fn pause_retention(&mut self) {
        let limited = self.streams().filter_map(|stream| {
            let StreamSettings { retention_bytes, retention_ms, .. } = stream.settings_in_force();
            let limits = PausedRetention { bytes: retention_bytes, ms: retention_ms };
            (limits != PausedRetention::default()).then_some((stream.uuid, limits))
        });
        for (uuid, limits) in limited.collect::<Vec<_>>() {
            let mut labels = self.labels(Labelled::Stream(uuid)).cloned().unwrap_or_default();
            let earlier =
                PausedRetention::of(&labels, [limits.bytes, limits.ms]).unwrap_or_default();
            let all =
                PausedRetention { bytes: limits.bytes + earlier.bytes, ms: limits.ms + earlier.ms };
            labels.insert(PAUSED_RETENTION_LABEL.to_owned(), all.to_label());
            self.labels.get_or_insert_default().set(Labelled::Stream(uuid), labels);
            let stream = Arc::make_mut(self.streams.get_mut(&uuid).expect("listed above"));
            stream.settings.retention_bytes = 0;
            stream.settings.retention_ms = 0;
            stream.version = self.index;
        }
    }

    /// An operator has set these limits, or has confirmed that there are none.
    pub(super) fn end_pause_of_retention(&mut self, stream: Uuid, are_decided: [bool; 2]) {
        let labelled = Labelled::Stream(stream);
        let Some(labels) = self.labels(labelled) else { return };
        let Some(paused) = PausedRetention::of(labels, [0, 0]) else { return };
        let mut labels = labels.clone();
        match paused.without(are_decided) {
            Some(left) => labels.insert(PAUSED_RETENTION_LABEL.to_owned(), left.to_label()),
            None => labels.remove(PAUSED_RETENTION_LABEL),
        };
        self.labels.get_or_insert_default().set(labelled, labels);
    }

    /// Returns every recovery, oldest first.
    pub fn recoveries(&self) -> impl Iterator<Item = &Recovery> {
        self.recoveries.iter()
    }

    /// Starts a term above every reported one. The term seals every set that may have committed.
    pub(super) fn adopt_terms(&mut self, adopted: &[Adopted]) -> Done {
        changed(adopted.iter().map(|adopted| {
            let partition = self.expect_epoch(adopted.partition, Some(adopted.expected_epoch))?;
            let known = partition.must_ask.ok_or(Refusal::EpochMismatch {
                expected: adopted.expected_epoch,
                found: partition.epoch,
            })?;
            let mut next = self.next_term(adopted.partition)?;
            next.must_ask = None;
            let descriptor = &mut next.descriptor;
            descriptor.term = descriptor.term.max(adopted.promised.saturating_add(1));
            descriptor.loss_generation = descriptor.loss_generation.max(adopted.loss_generation);
            (descriptor.replica_set, descriptor.ack_quorum) = adopted.replica_set.clone();
            descriptor.seal_sets.clone_from(&adopted.seal_sets);
            let evidence = format!(
                "term {known} was known; its replicas had promised up to {}, in {} sets",
                adopted.promised,
                adopted.seal_sets.len()
            );
            let reason = Reason::MetadataRecovered;
            let epoch = self.begin_term(adopted.partition, next, reason, Some(evidence));
            Ok(Done::OwnerElected { epoch })
        }))
    }
}
