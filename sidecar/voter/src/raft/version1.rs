//! The version 1 layout of log entries and of the meta part of snapshots. It must never change.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{EntryPayload, LogId, StoredMembership, Vote};
use palisade_sidecar_metadata::state::{AnyProposal, version1};
use serde::Deserialize;

use super::snapshot;
use super::stored::Stored;
use super::types::{self, RaftId, TypeConfig};

impl Stored for openraft::Entry<TypeConfig> {
    type Version1 = Entry;
}

impl Stored for Vote<RaftId> {
    type Version1 = Self;
}

impl Stored for LogId<RaftId> {
    type Version1 = Self;
}

impl Stored for Option<LogId<RaftId>> {
    type Version1 = Self;
}

#[derive(Debug, Deserialize)]
pub(crate) struct Entry {
    log_id: LogId<RaftId>,
    payload: Payload,
}

#[derive(Debug, Deserialize)]
enum Payload {
    Blank,
    Normal(Change),
    Membership(Membership),
}

#[derive(Debug, Deserialize)]
struct Change {
    proposals: Vec<version1::Proposal>,
}

#[derive(Debug, Deserialize)]
struct Membership {
    configs: Vec<BTreeSet<RaftId>>,
    nodes: BTreeMap<RaftId, VoterNode>,
}

#[derive(Debug, Deserialize)]
struct VoterNode {
    name: String,
    address: String,
}

/// See [`snapshot::Meta`].
#[derive(Debug, Deserialize)]
pub(super) struct Meta {
    last_log_id: Option<LogId<RaftId>>,
    last_membership: StoredMembershipV1,
    snapshot_id: String,
}

#[derive(Debug, Deserialize)]
struct StoredMembershipV1 {
    log_id: Option<LogId<RaftId>>,
    membership: Membership,
}

impl From<Entry> for openraft::Entry<TypeConfig> {
    fn from(old: Entry) -> Self {
        let payload = match old.payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Normal(change) => {
                let proposals = change.proposals.into_iter();
                let proposals = proposals.map(|old| AnyProposal::Public(old.into())).collect();
                EntryPayload::Normal(types::Change { proposals })
            }
            Payload::Membership(membership) => EntryPayload::Membership(membership.into()),
        };
        openraft::Entry { log_id: old.log_id, payload }
    }
}

impl From<Membership> for openraft::Membership<RaftId, types::VoterNode> {
    fn from(old: Membership) -> Self {
        let nodes: BTreeMap<RaftId, types::VoterNode> = old
            .nodes
            .into_iter()
            .map(|(id, VoterNode { name, address })| (id, types::VoterNode { name, address }))
            .collect();
        openraft::Membership::new(old.configs, nodes)
    }
}

impl From<Meta> for snapshot::Meta {
    fn from(old: Meta) -> Self {
        let StoredMembershipV1 { log_id, membership } = old.last_membership;
        snapshot::Meta {
            last_log_id: old.last_log_id,
            last_membership: StoredMembership::new(log_id, membership.into()),
            snapshot_id: old.snapshot_id,
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::View;

    use super::*;
    use crate::raft::stored::decode;

    /// Files that a version 1 build wrote: length-prefixed log entries, and the snapshot of the
    /// resulting view.
    const LOG: &[u8] = include_bytes!("golden/version1.log");
    const SNAPSHOT: &[u8] = include_bytes!("golden/version1.snapshot");

    fn entries(mut log: &[u8]) -> Vec<openraft::Entry<TypeConfig>> {
        let mut entries = Vec::new();
        while let Some((length, rest)) = log.split_first_chunk() {
            let (entry, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
            entries.push(decode(entry).unwrap());
            log = rest;
        }
        entries
    }

    // One voter starts from the snapshot and another replays the log. They must not diverge.
    #[test]
    fn a_log_of_version_1_leads_to_the_view_of_its_snapshot() {
        let (meta, stored) = snapshot::decode(SNAPSHOT).unwrap();
        let entries = entries(LOG);

        let mut view = View::default();
        for entry in &entries {
            let proposals = match &entry.payload {
                EntryPayload::Normal(change) => change.proposals.as_slice(),
                _ => &[],
            };
            view.apply_any(entry.log_id.index, proposals);
        }

        assert_eq!(view, stored);
        assert_eq!(meta.last_log_id, entries.last().map(|entry| entry.log_id));
        let EntryPayload::Membership(first) = &entries[0].payload else { panic!("{entries:?}") };
        assert_eq!(meta.last_membership.membership(), first);
        assert_eq!(first.get_node(&2).unwrap().name, "v2");
        let mut names: Vec<_> = view.streams().map(|stream| stream.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["audit", "late", "orders"]);
    }
}
