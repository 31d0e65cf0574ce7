//! Evicts a directory's files from the page cache, so that reads go to the device.

use std::fs::File;
use std::path::Path;

use anyhow::Result;
use palisade_benches::scratch::files_below;
use rustix::fs::{Advice, fadvise};

/// Syncs every file below `directory` and evicts its pages.
///
/// # Errors
///
/// Returns any I/O error.
pub fn drop_pages(directory: &Path) -> Result<()> {
    for (path, _length) in files_below(directory) {
        let file = File::open(path)?;
        file.sync_all()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}
