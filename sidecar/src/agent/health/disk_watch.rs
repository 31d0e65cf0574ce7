//! Detects a stalled or failing disk.
//!
//! A hung disk returns no errors, and an idle replica does no I/O. The node therefore also writes
//! and fsyncs a few bytes periodically, in an unlinked file and on a background thread.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use palisade_engine::status::ShardMetrics;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{File, Mode};
use rustix::io::Errno;

use super::blocking;
use crate::agent::sync::lock;

/// A disk is stalled once a write or a shard has waited this long.
const STALLED_AFTER: Duration = Duration::from_secs(3);
/// A probe that takes this long confirms that the whole disk is stalled.
const PROBE_SLOW_AFTER: Duration = Duration::from_millis(500);
/// The probe file's name until it is unlinked.
const PROBE_NAME: &str = "disk-probe";

/// The state of the disk. Times are on `CLOCK_BOOTTIME`.
#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    file: Arc<Mutex<Option<Box<dyn File>>>>,
    /// When the probe in flight began.
    probing_since: Mutex<Option<Duration>>,
    /// Why the last probe failed.
    error: Mutex<Option<String>>,
    /// The loop count of each shard, and when that count was first seen.
    turns: Mutex<Vec<(u64, Duration)>>,
}

impl DiskWatch {
    /// Writes and fsyncs a file in `directory`. There is no timeout.
    pub(super) async fn probe(&self, directory: &Path, now: Duration) {
        *lock(&self.probing_since) = Some(now);
        let file = Arc::clone(&self.file);
        let path = directory.join(PROBE_NAME);
        let probed = blocking(move || write(&mut lock(&file), &path)).await;
        *lock(&self.probing_since) = None;
        *lock(&self.error) = probed.err().filter(is_device_error).map(|error| error.to_string());
    }

    /// Returns how long the current probe has been in flight, or zero between probes.
    pub(super) fn probe_age(&self, now: Duration) -> Duration {
        lock(&self.probing_since).map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns the last probe's error, if it failed.
    pub(super) fn error(&self) -> Option<String> {
        lock(&self.error).clone()
    }

    /// Returns how long the disk has been stalled, if it is.
    pub(super) fn stalled(&self, shards: &[ShardMetrics], now: Duration) -> Option<Duration> {
        let mut turns = lock(&self.turns);
        turns.resize(shards.len(), (0, now));
        for (seen, shard) in turns.iter_mut().zip(shards) {
            if seen.0 != shard.turns {
                *seen = (shard.turns, now);
            }
        }
        let writes = shards.iter().filter_map(|shard| shard.oldest_write);
        let waits = turns.iter().map(|(_, since)| *since).chain(writes);
        let oldest = waits.chain(*lock(&self.probing_since)).min()?;
        Some(now.saturating_sub(oldest)).filter(|waited| *waited >= STALLED_AFTER)
    }

    /// Returns whether the probe and at least one shard make progress. Call it after `stalled`.
    pub(super) fn serves_a_shard(&self, shards: &[ShardMetrics], now: Duration) -> bool {
        let is_recent = |since: Duration| now.saturating_sub(since) < STALLED_AFTER;
        self.probe_age(now) < PROBE_SLOW_AFTER
            && lock(&self.turns).iter().zip(shards).any(|((_, since), shard)| {
                is_recent(*since) && shard.oldest_write.is_none_or(is_recent)
            })
    }
}

/// Closes the file after an error, so that the next probe creates a new one.
fn write(open: &mut Option<Box<dyn File>>, path: &Path) -> io::Result<()> {
    let file = match open.take() {
        Some(file) => file,
        None => {
            let file = host::files().open(path, Mode::Truncate)?;
            host::files().remove(path)?;
            file
        }
    };
    file.write(b"probe", 0)?;
    file.sync_data()?;
    *open = Some(file);
    Ok(())
}

/// Running out of space or file descriptors is not a device failure, and is reported elsewhere.
fn is_device_error(error: &io::Error) -> bool {
    let limits = [Errno::NOSPC, Errno::DQUOT, Errno::MFILE, Errno::NFILE];
    Errno::from_io_error(error).is_none_or(|errno| !limits.contains(&errno))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn disk_is_stalled_while_a_write_a_shard_or_the_probe_waits() {
        let watch = DiskWatch::default();
        let shard =
            |turns, oldest_write| [ShardMetrics { turns, oldest_write, ..Default::default() }];

        assert_eq!(watch.stalled(&shard(1, Some(at(9))), at(10)), None);
        assert_eq!(watch.stalled(&shard(2, Some(at(9))), at(13)), Some(at(4)));
        assert_eq!(watch.stalled(&shard(2, None), at(18)), Some(at(5)));
        assert_eq!(watch.stalled(&shard(3, None), at(19)), None);
        *lock(&watch.probing_since) = Some(at(19));
        assert_eq!(watch.stalled(&shard(4, None), at(25)), Some(at(6)));
    }

    #[tokio::test]
    async fn probe_reports_an_error_until_it_succeeds_and_leaves_no_file() {
        let watch = DiskWatch::default();
        let directory = tempfile::tempdir().unwrap();

        watch.probe(&directory.path().join("missing"), at(0)).await;
        assert!(watch.error().is_some());
        watch.probe(directory.path(), at(0)).await;

        assert_eq!((watch.error(), watch.stalled(&[], at(60))), (None, None));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
