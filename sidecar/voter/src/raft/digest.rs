//! A digest of the metadata that is equal on all voters at the same index, whatever their builds.
//! It does no I/O.
//!
//! The digest covers a fixed list of fields rather than the view's encoding, so new layouts and
//! snapshots do not change it. The list is part of the protocol between voters: a build that covers
//! other fields needs a new message for its digest.

use std::sync::Arc;

use palisade_sidecar_metadata::state::{Node, Partition, Partitions, Stream, View};
use uuid::Uuid;

/// Digests successive views incrementally, hashing only the streams and partitions that changed.
#[derive(Debug, Default)]
pub(crate) struct Digester {
    /// The previous view. While it is held, `apply` copies whatever it changes, so equal pointers
    /// mean equal content.
    last: Arc<View>,
    /// The sum of the hashes of that view's streams and partitions.
    streams_sum: u64,
}

impl Digester {
    pub(crate) fn digest(&mut self, view: Arc<View>) -> u64 {
        let mut sum = self.streams_sum;
        let mut before = self.last.streams().peekable();
        // Both lists are sorted by uuid.
        for stream in view.streams() {
            while let Some(deleted) = before.next_if(|old| old.uuid < stream.uuid) {
                sum = sum.wrapping_add(change(Some(deleted), None));
            }
            let old = before.next_if(|old| old.uuid == stream.uuid);
            if !old.is_some_and(|old| std::ptr::eq(old, stream)) {
                sum = sum.wrapping_add(change(old, Some(stream)));
            }
        }
        sum = before.fold(sum, |sum, deleted| sum.wrapping_add(change(Some(deleted), None)));
        let mut hash = Hash::of_uuid(view.cluster.unwrap_or_default()).words([view.lineage, sum]);
        hash = view.nodes().fold(hash, |hash, node| hash.words([hash_node(node)]));
        for (key, entry) in view.config() {
            hash = hash.text(key).text(&entry.value).words([entry.version]);
        }
        (self.last, self.streams_sum) = (view, sum);
        hash.0
    }
}

/// Returns the change in the sum when `new` replaces `old`, two versions of the same stream.
fn change(old: Option<&Stream>, new: Option<&Stream>) -> u64 {
    let Some(uuid) = old.or(new).map(|stream| stream.uuid) else { return 0 };
    let mut sum = new.map_or(0, hash_stream).wrapping_sub(old.map_or(0, hash_stream));
    let none = Partitions::default();
    let [old, new] = [old, new].map(|stream| stream.map_or(&none, |stream| &stream.partitions));
    for index in 0..old.len().max(new.len()) {
        let old = old.get(index);
        let new = new.get(index);
        if old.map(Arc::as_ptr) != new.map(Arc::as_ptr) {
            let [old, new] =
                [old, new].map(|it| it.map_or(0, |it| hash_partition(uuid, index, it)));
            sum = sum.wrapping_add(new).wrapping_sub(old);
        }
    }
    sum
}

fn hash_node(node: &Node) -> u64 {
    let words = [node.id.get().into(), node.incarnation, node.gone.into(), node.duty as u64];
    Hash::of_uuid(node.storage.into()).text(&node.name).words(words).0
}

fn hash_stream(stream: &Stream) -> u64 {
    let settings = stream.settings;
    Hash::of_uuid(stream.uuid)
        .text(&stream.name)
        .words([stream.replicas.into(), stream.ack_quorum.into(), stream.policy as u64])
        .words([settings.segment_bytes, settings.retention_bytes, settings.retention_ms])
        .words([stream.created_index])
        .0
}

fn hash_partition(stream: Uuid, index: usize, partition: &Partition) -> u64 {
    let descriptor = &partition.descriptor;
    Hash::of_uuid(stream)
        .words([index as u64, partition.epoch.packed(), partition.incarnation])
        .words([descriptor.ack_quorum.into(), descriptor.loss_generation.into()])
        .words([partition.is_settled.into()])
        .words(descriptor.replica_set.iter().map(|(node, _)| node.get().into()))
        .0
}

/// A hash that is stable across compiler and library versions. It detects accidents, not attacks.
#[derive(Clone, Copy)]
struct Hash(u64);

impl Hash {
    fn of_uuid(uuid: Uuid) -> Hash {
        let (high, low) = uuid.as_u64_pair();
        Hash(0).words([high, low])
    }

    /// Source: the output function of SplitMix64.
    fn words(self, words: impl IntoIterator<Item = u64>) -> Hash {
        Hash(words.into_iter().fold(self.0, |state, word| {
            let mut mixed = (state ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
            mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            mixed ^ (mixed >> 31)
        }))
    }

    fn text(self, text: &str) -> Hash {
        self.words([text.len() as u64]).words(text.bytes().map(u64::from))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use palisade_engine::id::NodeId;
    use palisade_engine::id::StorageId;
    use palisade_sidecar_metadata::state::{
        Command, CreateStream, GrowStream, OperationId, Outcome, Policy, Proposal, RegisterNode,
        StreamKind, StreamSettings,
    };

    use super::*;

    fn apply(view: &mut Arc<View>, command: Command) {
        let index = view.index + 1;
        let proposal = Proposal { operation: OperationId(Uuid::from_u128(index.into())), command };
        let outcomes = Arc::make_mut(view).apply(index, &[proposal]);
        assert!(matches!(outcomes[0], Outcome::Done(_)), "{outcomes:?}");
    }

    fn create(name: &str) -> Command {
        Command::CreateStream(CreateStream {
            name: name.into(),
            kind: StreamKind::Log,
            partitions: 3,
            replicas: 1,
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
        })
    }

    fn register(incarnation: u64) -> Command {
        Command::RegisterNode(RegisterNode {
            name: "n1".into(),
            rack: String::new(),
            incarnation,
            storage: StorageId(2),
            data_address: "a:1".into(),
            admin_address: "a:2".into(),
            known_as: None,
        })
    }

    /// Returns the view after each of a series of changes, of every kind that the digest covers.
    fn views() -> Vec<Arc<View>> {
        let uuid = |view: &View, name| view.stream_by_name(name).unwrap().uuid;
        let delete = |stream| Command::DeleteStream { stream, expected_version: None };
        let grow = |stream| GrowStream { stream, expected_version: None, partitions: 5 };
        let key = "owners.return";
        let value = "never";
        let steps: [&dyn Fn(&View) -> Command; 11] = [
            &|_| Command::FormCluster { cluster: Uuid::from_u128(1), voters: Vec::new() },
            &|_| register(1),
            &|_| create("a"),
            &|_| create("b"),
            &|_| create("c"),
            &|view| Command::GrowStream(grow(uuid(view, "b"))),
            &|_| register(2),
            &|view| delete(view.streams().next().unwrap().uuid),
            &|view| delete(view.streams().last().unwrap().uuid),
            &|_| Command::SetConfig {
                key: key.into(),
                value: value.into(),
                expected_version: None,
            },
            &|_| Command::NodeGone { node: NodeId::of(1), incarnation: 2 },
        ];
        let mut view = Arc::default();
        let after = |step: &dyn Fn(&View) -> Command| {
            let command = step(&view);
            apply(&mut view, command);
            Arc::clone(&view)
        };
        steps.into_iter().map(after).collect()
    }

    #[test]
    fn every_change_alters_the_digest_and_a_snapshot_preserves_it() {
        let mut digester = Digester::default();
        let mut seen = BTreeSet::new();

        for view in views() {
            let installed = Arc::new(View::decode(&view.encode()).unwrap());
            let index = view.index;
            let digest = digester.digest(view);

            assert_eq!(digest, Digester::default().digest(installed), "at {index}");
            assert!(seen.insert(digest), "the change at {index} did not change the digest");
        }
    }

    // If this fails, voters of this build and of earlier builds halt each other during an upgrade.
    #[test]
    fn the_same_commands_give_the_same_digest_in_every_build() {
        let digest = Digester::default().digest(views().pop().unwrap());

        assert_eq!(digest, 14_012_272_282_853_286_529);
    }
}
