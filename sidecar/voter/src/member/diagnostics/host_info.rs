//! Information about the voter's machine: the wall clock, and the file system of its directory.
//!
//! It serves diagnostics and never decides anything about the metadata.

use std::path::Path;
use std::time::Duration;

use palisade_engine::io::UnflushedSyncs;
use palisade_engine::io::clock::Clock as _;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::status::Finding;

/// Returns this machine's wall clock, in milliseconds since the Unix epoch.
pub(crate) fn wall_clock_ms() -> u64 {
    HostClock.wall().0 / 1000
}

/// Returns how far another clock is ahead of this one, assuming that it was read halfway through
/// the round trip.
pub(crate) fn clock_ahead_ms(theirs_ms: u64, round_trip: Duration) -> i64 {
    let half = i128::try_from(round_trip.as_millis() / 2).unwrap_or(0);
    let ahead = i128::from(theirs_ms) + half - i128::from(wall_clock_ms());
    i64::try_from(ahead).unwrap_or(i64::MAX)
}

/// Returns the type of a directory's file system. Only the types that matter to a log are
/// distinguished.
pub(crate) fn file_system(path: &Path) -> String {
    // These are the kernel's magic numbers. Source: statfs(2).
    let kind = match host::files().magic_number(path) {
        Ok(found) => match found {
            0x0102_1994 => "tmpfs",
            0x8584_58f6 => "ramfs",
            0x6969 => "nfs",
            0xff53_4d42 | 0xfe53_4d42 | 0x517b => "smb",
            0x6573_5546 => "fuse",
            0x794c_7630 => "overlayfs",
            0xef53 => "ext4",
            0x5846_5342 => "xfs",
            0x9123_683e => "btrfs",
            0x2fc1_2fc1 => "zfs",
            _ => "other",
        },
        Err(error) => {
            tracing::debug!(%error, "cannot identify the data directory's file system");
            "unknown"
        }
    };
    kind.to_owned()
}

/// Reports a voter's directory on a disk whose syncs are known not to flush.
pub(crate) fn unflushed_syncs(voter: &str, directory: &Path) -> Option<Finding> {
    let found =
        UnflushedSyncs::check(directory, |path| host::files().findings(path)).err()?.finding;
    let what = format!("the data directory of voter {voter} {found}");
    Some(Finding::new(found.code(), what, found.advice()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_are_compared_at_the_middle_of_the_round_trip() {
        let now = wall_clock_ms();

        let ahead = clock_ahead_ms(now + 60_000, Duration::from_millis(200));

        // The machine may pause between the two readings, which only reduces the difference.
        assert!((0..=60_100).contains(&ahead), "{ahead}");
    }
}
