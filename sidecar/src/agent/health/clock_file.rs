//! The file `clock`: the cluster's time at which this machine booted. A node that restarts while no
//! voter answers gets its time from here. The file is valid only until the next boot, and is safe
//! to lose.
//!
//! It is a [state file](crate::agent::directory::state_file) with magic `PALCLOK1` and this
//! payload:
//!
//! | bytes | content |
//! |---|---|
//! | 8 | microseconds since 1970, little-endian |
//! | rest | the kernel's boot id, as text |

use std::io;
use std::path::Path;

use palisade_sidecar_metadata::host;

use super::cluster_clock::BootedAt;
use crate::agent::directory::state_file;

const MAGIC: &[u8; 8] = b"PALCLOK1";
const FILE_NAME: &str = "clock";

/// Reads the file. Returns `None` if it does not exist or was written before the last boot.
pub(super) fn load(directory: &Path) -> io::Result<Option<BootedAt>> {
    let bytes = match host::files().read(&directory.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let content = state_file::content(MAGIC, &bytes).and_then(<[u8]>::split_first_chunk);
    let (time, boot_id) = content.ok_or_else(|| io::Error::other("the file is damaged"))?;
    Ok((boot_id == host::boot_id()?).then(|| BootedAt(u64::from_le_bytes(*time))))
}

pub(super) fn store(directory: &Path, booted_at: BootedAt) -> io::Result<()> {
    let content = [booted_at.0.to_le_bytes().to_vec(), host::boot_id()?].concat();
    state_file::replace(&directory.join(FILE_NAME), MAGIC, &content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_outlives_the_process_and_not_the_boot() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(load(directory.path()).unwrap(), None);

        store(directory.path(), BootedAt(7)).unwrap();
        assert_eq!(load(directory.path()).unwrap(), Some(BootedAt(7)));

        let of_other_boot = b"\x07\0\0\0\0\0\0\0another boot";
        state_file::replace(&directory.path().join(FILE_NAME), MAGIC, of_other_boot).unwrap();
        assert_eq!(load(directory.path()).unwrap(), None);
    }
}
