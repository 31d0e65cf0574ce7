//! The compaction settings that one session has been sent. No I/O.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{CompactionConfig, View};
use palisade_sidecar_metadata::wire::session::FromVoter;
use palisade_sidecar_metadata::wire::session::MetadataPoint;

const STREAMS_PER_MESSAGE: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct SentCompactions {
    grants_index: Option<u64>,
    streams: BTreeMap<u128, CompactionConfig>,
}

impl SentCompactions {
    /// Returns the messages with the settings that `node` lacks for its grants.
    pub(super) fn bring_to(&mut self, view: &View, node: NodeId) -> Vec<FromVoter> {
        let grants_index = view.node(node).map(|it| it.grants_index);
        if std::mem::replace(&mut self.grants_index, grants_index) == grants_index
            || view.host(node).is_none()
        {
            return Vec::new();
        }
        let mut owned: Vec<_> = view.owned(node).map(|it| it.stream).collect();
        owned.dedup();
        let mut current: Vec<_> =
            owned.iter().filter_map(|it| Some((it.as_u128(), view.compaction(*it)?))).collect();
        let sent = std::mem::replace(&mut self.streams, current.iter().copied().collect());
        current.retain(|(stream, config)| sent.get(stream) != Some(config));
        let at = MetadataPoint { lineage: view.lineage, index: view.index };
        current
            .chunks(STREAMS_PER_MESSAGE)
            .map(|it| FromVoter::Compaction { at, streams: it.to_vec() })
            .collect()
    }
}
