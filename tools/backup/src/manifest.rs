//! The description of one backup, which is written last (`docs/FORMAT.md#backups`). No I/O.

use std::collections::BTreeMap;

use palisade_sidecar::types::{CompactionConfig, Policy, QueueConfig};
use serde::{Deserialize, Serialize};

use crate::object::Object;
use crate::{BackupError, Result};

pub(crate) const FOLDER: &str = "manifests";
const MAGIC: &str = "palisade-backup";
const VERSION: &str = "1";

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
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedStream {
    pub(crate) name: String,
    /// `None` for a standalone engine.
    pub(crate) replication: Option<Replication>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) queue: Option<QueueConfig>,
    pub(crate) groups: BTreeMap<String, Vec<Position>>,
    pub(crate) partitions: Vec<SavedLog>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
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
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogSettings {
    pub(crate) segment_bytes: Option<u64>,
    pub(crate) retention_bytes: Option<u64>,
    pub(crate) retention_ms: Option<u64>,
    pub(crate) compaction: Option<CompactionConfig>,
}

impl SavedLog {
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

    /// Returns the first of the streams that the backup does not have.
    pub(crate) fn lacks<'a>(&self, names: &'a [String]) -> Option<&'a String> {
        names.iter().find(|name| self.streams.iter().all(|it| it.name != **name))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let body = serde_json::to_string(self).expect("all keys are strings");
        format!("{MAGIC} {VERSION} {:08x}\n{body}", crc32fast::hash(body.as_bytes())).into()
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
