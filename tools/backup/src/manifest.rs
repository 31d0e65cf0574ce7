//! The description of one backup, which is written last (`docs/FORMAT.md#backups`). No I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar_metadata::state::{CompactionConfig, Policy, QueueConfig};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::object::Object;
use crate::{BackupError, Result};

pub(crate) const FOLDER: &str = "manifests";
const MAGIC: &str = "palisade-backup";
const VERSION: &str = "1";
/// The replicas that `self-elect` needs, and that a standalone engine's streams get in a cluster.
const REPLICAS: u8 = 3;

/// A group's partition, its offset once it has committed one, and a broker's metadata.
type Position = (u32, Option<u64>, Vec<u8>);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// A sequence number, and the time at which the backup began.
    pub(crate) id: String,
    /// The cluster or the data directory.
    pub(crate) source: String,
    /// The streams that were asked for, or none for all.
    pub(crate) chosen: Vec<String>,
    pub(crate) notes: Vec<String>,
    pub(crate) streams: Vec<SavedStream>,
    /// The streams that could not be saved; see [`Manifest::omitted`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) omitted: Vec<String>,
    /// An offline partition may have belonged to any stream, so this replaces no other backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_uncertain: bool,
    /// `prune` has reduced the backup to the streams that newer backups lack.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_remnant: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedStream {
    pub(crate) name: String,
    /// The stream's id, which tells it from others of its name. Release 0.3.0 did not save it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
    /// `None` for a standalone engine.
    pub(crate) replication: Option<Replication>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) queue: Option<QueueConfig>,
    pub(crate) groups: BTreeMap<String, Vec<Position>>,
    /// Whether a running backup has to read `groups`.
    #[serde(skip)]
    pub(crate) has_groups: bool,
    pub(crate) partitions: Vec<SavedLog>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replication {
    pub(crate) replicas: u8,
    pub(crate) ack_quorum: u8,
    pub(crate) min_replicas: Option<u8>,
    pub(crate) policy: Policy,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedLog {
    pub(crate) index: u32,
    pub(crate) settings: LogSettings,
    /// The first object may begin earlier.
    pub(crate) start: u64,
    pub(crate) objects: Vec<Object>,
    /// Only the records of a queue below this offset say which jobs have finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state_end: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogSettings {
    pub(crate) segment_bytes: Option<u64>,
    pub(crate) retention_bytes: Option<u64>,
    pub(crate) retention_ms: Option<u64>,
    pub(crate) compaction: Option<CompactionConfig>,
}

impl SavedStream {
    pub(crate) fn bytes(&self) -> u64 {
        self.partitions.iter().map(|log| log.bytes_from(0)).fold(0, u64::saturating_add)
    }

    /// Returns whether these are not known to be copies of two streams that had the same name.
    pub(crate) fn is_same_stream(&self, other: &SavedStream) -> bool {
        self.id.as_ref().zip(other.id.as_ref()).is_none_or(|(own, other)| own == other)
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.partitions.iter().any(|it| it.settings.compaction.is_some())
    }

    /// Returns `None` if the partitions of a standalone engine had different settings.
    pub(crate) fn common_settings(&self) -> Option<LogSettings> {
        let first = self.partitions.first()?.settings;
        self.partitions.iter().all(|it| it.settings == first).then_some(first)
    }

    /// Returns the replication in a cluster.
    pub(crate) fn replication(&self) -> Replication {
        self.replication.unwrap_or(Replication::by_majority(REPLICAS, Policy::ServeSettled))
    }
}

impl Replication {
    fn by_majority(replicas: u8, policy: Policy) -> Replication {
        Replication { replicas, ack_quorum: replicas / 2 + 1, min_replicas: None, policy }
    }

    /// Returns the ack quorum if it is above a majority, which only an operator can have asked for.
    pub(crate) fn raised_quorum(self) -> Option<u8> {
        Some(self.ack_quorum).filter(|quorum| *quorum > self.replicas / 2 + 1)
    }

    /// Changes the count. A raised ack quorum is kept as far as the replicas can reach it.
    pub(crate) fn with_replicas(self, replicas: u8) -> Replication {
        if replicas == self.replicas {
            return self;
        }
        let mut changed = Replication::by_majority(replicas, self.policy);
        changed.ack_quorum =
            changed.ack_quorum.max(self.raised_quorum().unwrap_or(0).min(replicas));
        if self.policy == Policy::SelfElect {
            changed.policy = Policy::default_for(replicas, changed.ack_quorum);
        }
        changed
    }
}

impl SavedLog {
    /// Returns the size of the objects that have records from `offset` on.
    pub(crate) fn bytes_from(&self, offset: u64) -> u64 {
        let objects = self.objects.iter().filter(|object| object.end > offset);
        objects.map(|object| object.bytes).fold(0, u64::saturating_add)
    }

    pub(crate) fn end(&self) -> u64 {
        self.objects.last().map_or(self.start, |it| it.end)
    }

    fn is_whole(&self) -> bool {
        self.objects.first().is_none_or(|it| (it.start..it.end).contains(&self.start))
            && self.objects.is_sorted_by(|one, next| one.end == next.start)
    }
}

impl Manifest {
    pub(crate) fn name_of(id: &str) -> String {
        format!("{FOLDER}/{id}")
    }

    /// Returns the sequence number and the id, if this is the name of a manifest.
    pub(crate) fn parse_name(name: &str) -> Option<(u64, String)> {
        let id = name.strip_prefix(FOLDER)?.strip_prefix('/').filter(|id| id.ends_with('Z'))?;
        Some((id.split_once('-')?.0.parse::<u32>().ok()?.into(), id.to_owned()))
    }

    pub(crate) fn objects(&self) -> Vec<Object> {
        self.streams
            .iter()
            .flat_map(|it| &it.partitions)
            .flat_map(|it| &it.objects)
            .copied()
            .collect()
    }

    /// Returns the streams that existed, but could not be saved. Release 0.3.0 wrote only a note.
    pub(crate) fn omitted(&self) -> impl Iterator<Item = &str> {
        let noted = self.notes.iter();
        let noted =
            noted.filter_map(|it| it.strip_suffix(" was being restored, and is not included"));
        self.omitted.iter().map(String::as_str).chain(noted)
    }

    /// Returns whether the backup has every stream that it was to save.
    pub(crate) fn is_complete(&self) -> bool {
        self.omitted().next().is_none() && !self.is_remnant
    }

    /// Makes this the remnant with only these streams. Returns whether that is a change.
    pub(crate) fn reduce_to(&mut self, names: &BTreeSet<String>) -> bool {
        let is_changed = !self.is_remnant || self.streams.len() != names.len();
        self.streams.retain(|it| names.contains(&it.name));
        self.chosen = names.iter().cloned().collect();
        self.omitted.clear();
        self.notes = vec!["prune has kept only the streams that newer backups lack".to_owned()];
        self.is_remnant = true;
        is_changed
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let body = serde_json::to_string(self).expect("all keys are strings");
        format!("{MAGIC} {VERSION} {:08x}\n{body}", crc32fast::hash(body.as_bytes())).into()
    }

    /// Returns whether `prefix` could be the start of a manifest.
    pub(crate) fn may_start_with(prefix: &[u8]) -> bool {
        let rest = prefix.strip_prefix(format!("{MAGIC} {VERSION} ").as_bytes());
        // The checksum and the line's end come before the body.
        let Some(body) = rest.and_then(|rest| rest.get(9..)) else { return false };
        serde_json::from_slice::<IgnoredAny>(body).err().is_none_or(|error| error.is_eof())
    }

    pub(crate) fn decode(id: &str, bytes: &[u8]) -> Result<Manifest> {
        let bad = |problem: &str| {
            BackupError::bad_object(
                &Manifest::name_of(id),
                format!("{problem}; move it away to go on without that backup"),
            )
        };
        let text = str::from_utf8(bytes).ok().and_then(|text| text.split_once('\n'));
        let (head, body) = text.ok_or_else(|| bad("is damaged, or is no manifest"))?;
        match head.split(' ').collect::<Vec<_>>()[..] {
            [MAGIC, VERSION, crc] if crc == format!("{:08x}", crc32fast::hash(body.as_bytes())) => {
            }
            [MAGIC, VERSION, ..] => return Err(bad("does not match its checksum")),
            [MAGIC, ..] => return Err(bad("has a version that this release cannot read")),
            _ => return Err(bad("is damaged, or is no manifest")),
        }
        let manifest: Manifest =
            serde_json::from_str(body).map_err(|error| bad(&format!("is invalid: {error}")))?;
        let is_whole = |SavedStream { partitions, .. }: &SavedStream| {
            !partitions.is_empty()
                && partitions.is_sorted_by(|one, next| one.index < next.index)
                && partitions.iter().all(SavedLog::is_whole)
        };
        if manifest.id != id {
            return Err(bad("describes another backup"));
        }
        if !manifest.streams.iter().all(is_whole) {
            return Err(bad("leaves out a part of a stream"));
        }
        Ok(manifest)
    }
}
