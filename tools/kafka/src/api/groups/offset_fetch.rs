//! OffsetFetch: the committed offsets of groups. An offset loses a leader epoch that does not fit
//! its partition's log, because a client would take that for a truncation. A member's epoch is not
//! checked, because some clients skip records after that error.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::Ordering::Relaxed;

use palisade_engine::Epoch;
use palisade_sidecar::client::StoredOffset;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::leader_epoch;
use crate::groups::GroupName;
use crate::groups::positions::Offsets;
use crate::lists::{distinct, each};
use crate::wire::{ErrorCode, Failure, api, messages};

/// From this version on, a request lists several groups.
const LIST_SINCE: i16 = 8;

/// The offset of a partition whose real one waits for a transaction. It is sent as -1.
const UNSTABLE: u64 = u64::MAX;

api! {
    OffsetFetch = 9, versions 1..=9, flexible since 6;
    OffsetFetchRequest => OffsetFetchResponse
}

messages! {
    OffsetFetchRequest {
        group_id: String, in ..=7;
        topics: Option<Vec<OffsetFetchTopic>>, in ..=7;
        groups: Vec<WantedGroup>, in 8..;
        require_stable: bool, in 7..;
    }
    WantedGroup {
        group_id: String;
        member_id: Option<String>, in 9..;
        member_epoch: i32, in 9.., or -1;
        topics: Option<Vec<OffsetFetchTopic>>;
    }
    OffsetFetchTopic {
        name: String;
        partition_indexes: Vec<i32>;
    }
    OffsetFetchResponse {
        throttle_time_ms: i32, in 3..;
        topics: Vec<CommittedTopic>, in ..=7;
        error_code: ErrorCode, in 2..=7;
        groups: Vec<CommittedGroup>, in 8..;
    }
    CommittedGroup {
        group_id: String;
        topics: Vec<CommittedTopic>;
        error_code: ErrorCode;
    }
    CommittedTopic {
        name: String;
        partitions: Vec<CommittedOffset>;
    }
    CommittedOffset {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32, in 5.., or -1;
        metadata: String;
        error_code: ErrorCode;
    }
}

impl Handler for OffsetFetchRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        let lists = self.groups.iter().map(|group| &group.topics).chain([&self.topics]);
        lists.flatten().flatten().try_for_each(|it| may_see(call, &it.name))?;
        call.require_or_view(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> OffsetFetchResponse {
        let refused = |id, topics| result(id, topics, Err(failure.code));
        let CommittedGroup { topics, error_code, .. } =
            refused(&self.group_id, self.topics.as_deref());
        let groups = each(&self.groups, |it| refused(&it.group_id, it.topics.as_deref()));
        OffsetFetchResponse { topics, error_code, groups, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<OffsetFetchResponse, Failure> {
        if call.header.version < LIST_SINCE {
            let CommittedGroup { topics, error_code, .. } =
                fetch(call, &self.group_id, self.topics.as_deref(), self.require_stable).await;
            return Ok(OffsetFetchResponse { topics, error_code, ..Default::default() });
        }
        let mut groups = Vec::new();
        let mut seen = HashSet::new();
        for asked in &self.groups {
            if seen.insert(&asked.group_id) {
                groups.push(
                    fetch(call, &asked.group_id, asked.topics.as_deref(), self.require_stable)
                        .await,
                );
            }
        }
        Ok(OffsetFetchResponse { groups, ..Default::default() })
    }
}

/// What a group has stored, by topic.
#[derive(Default)]
struct Loaded {
    offsets: BTreeMap<String, Offsets>,
    /// The sorted partitions whose offsets wait for a transaction.
    pending: BTreeMap<String, Vec<u32>>,
}

fn may_see(call: &Call<'_>, topic: &str) -> Result<(), ErrorCode> {
    call.require(Action::Describe(topic)).and(call.require_or_view(Action::Consume(topic)))
}

/// Without `topics`, it returns the offsets in all topics that the caller may see.
async fn fetch(
    call: &Call<'_>,
    id: &str,
    topics: Option<&[OffsetFetchTopic]>,
    is_stable: bool,
) -> CommittedGroup {
    let session = &call.peer.session;
    let loading = async {
        call.view_group(id, |_| Ok(())).await?;
        let mut names = if let Some(topics) = topics {
            distinct(topics.iter().map(|it| it.name.clone()))
        } else {
            session.note_all_offsets_fetched(&call.cluster.table());
            call.groups.topics_of(id).await?
        };
        names.retain(|name| may_see(call, name).is_ok());
        let positions = &call.groups.positions;
        let group = GroupName::of(id)?;
        // This comes first, or a transaction could commit between the two reads unnoticed.
        let mut pending = BTreeMap::new();
        if is_stable {
            pending = positions.pending(&group, names.clone()).await?;
        }
        // A consumer's load must reach the storage, which ends a fence after lost records.
        let offsets = if topics.is_none() && !is_stable && !session.has_committed.load(Relaxed) {
            positions.load_cached(&group, names).await?
        } else {
            positions.load_for(Some(session), &group, names).await?
        };
        Ok(Loaded { offsets, pending })
    };
    result(id, topics, loading.await)
}

fn result(
    id: &str,
    topics: Option<&[OffsetFetchTopic]>,
    loaded: Result<Loaded, ErrorCode>,
) -> CommittedGroup {
    let error_code = ErrorCode::of(&loaded);
    let Loaded { offsets: mut loaded, pending } = loaded.unwrap_or_default();
    for (name, partitions) in &pending {
        let unstable = partitions.iter().map(|at| (*at, StoredOffset::new(UNSTABLE, Vec::new())));
        loaded.entry(name.clone()).or_default().extend(unstable);
    }
    let all = |(name, offsets): (&String, &Offsets)| OffsetFetchTopic {
        name: name.clone(),
        partition_indexes: offsets.keys().map(|index| index.cast_signed()).collect(),
    };
    let asked = topics.map_or_else(|| each(&loaded, all), <[_]>::to_vec);
    let answer = |OffsetFetchTopic { name, partition_indexes }| {
        let mut offsets = loaded.get_mut(&name);
        let pending = pending.get(&name);
        let answer = |partition_index: i32| {
            let is_pending = pending
                .is_some_and(|it| it.binary_search(&partition_index.cast_unsigned()).is_ok());
            let error_code =
                if is_pending { ErrorCode::UNSTABLE_OFFSET_COMMIT } else { error_code };
            // Only the first mention of a partition gets its metadata, which may be large.
            let found =
                offsets.as_mut().and_then(|it| it.get_mut(&partition_index.cast_unsigned()));
            let epoch = found.as_ref().and_then(|stored| stored.epoch).map(Epoch::from_packed);
            let (committed_offset, metadata) = found.map_or((-1, Vec::new()), |it| {
                (it.offset.cast_signed(), std::mem::take(&mut it.metadata))
            });
            let metadata = String::from_utf8_lossy(&metadata).into_owned();
            CommittedOffset {
                partition_index,
                committed_offset,
                committed_leader_epoch: epoch.map_or(leader_epoch::UNKNOWN, leader_epoch::of),
                metadata,
                error_code,
            }
        };
        CommittedTopic { partitions: partition_indexes.into_iter().map(answer).collect(), name }
    };
    // Clients expect this code only on partitions.
    let error_code = match error_code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED if topics.is_some() => ErrorCode::NONE,
        code => code,
    };
    CommittedGroup { group_id: id.to_owned(), topics: each(asked, answer), error_code }
}
