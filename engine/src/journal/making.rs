//! Makes a journal's file: written with zeros from end to end, then its header, then its name, each durable before the
//! next. So a file of that name that is short, or has no header, was damaged later. Its trace, an empty file, comes last and
//! before its first frame: a journal that has left only that was taken away.

use std::path::{Path, PathBuf};

use crate::format::JournalHeader;
use crate::id::{BLOCK_BYTES, JournalId, Position};
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use crate::io::runtime::Runtime;
use crate::io::zeros::{write_zeros, zeros};

/// The directory, in the data directory, of the journals of all shards.
const JOURNALS: &str = "journals";

const EXTENSION: &str = ".journal";

/// What the name has behind it until the file is whole.
const UNFINISHED: &str = ".new";

/// What the name of its trace has behind it.
const TRACE: &str = ".made";

/// What the name has behind it of the empty file that says that its shard met a device error.
const FAILED: &str = ".failed";

/// How long to wait for memory.
const RETRY_AFTER: std::time::Duration = std::time::Duration::from_millis(2);

/// The path of a journal's file.
pub(crate) fn journal_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}"))
}

/// The path of what says that the journal was there.
fn trace_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}{TRACE}"))
}

/// Tells whether a journal had been made, of which the file is gone.
pub(super) async fn has_trace<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
) -> Result<bool, DiskError> {
    exists(disk, &trace_path(directory, journal)).await
}

fn failure_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}{FAILED}"))
}

/// Says for the next open that the shard of a journal, made or not, has met a device error. Not synced: it is of use only
/// until the machine starts anew (ADR-0038).
pub(crate) async fn note_failure<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    disk.create_directory(&directory.join(JOURNALS)).await?;
    touch(disk, &failure_path(directory, journal)).await
}

/// Tells whether the shard of a journal has [said so](note_failure).
pub(crate) async fn has_failed<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
) -> Result<bool, DiskError> {
    exists(disk, &failure_path(directory, journal)).await
}

async fn touch<D: Disk>(disk: &D, path: &Path) -> Result<(), DiskError> {
    match disk.open(path, OpenMode::CreateNew).await {
        Err(error) if error.source.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

async fn exists<D: Disk>(disk: &D, path: &Path) -> Result<bool, DiskError> {
    match disk.open(path, OpenMode::Read).await {
        Ok(_) => Ok(true),
        Err(error) if error.is_missing() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads the journal's id from the name of its file; `None` for other files.
fn journal_id_of_name(name: &str) -> Option<JournalId> {
    let digits = name.strip_suffix(EXTENSION)?;
    let is_ours =
        digits.len() == 16 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_ours.then(|| u64::from_str_radix(digits, 16).ok().map(JournalId)).flatten()
}

/// Lists the journals that lie in a data directory, or have left a trace there.
pub(crate) async fn list_journals<D: Disk>(
    disk: &D,
    directory: &Path,
) -> Result<Vec<JournalId>, DiskError> {
    let names = names(disk, directory).await?;
    let journals = names
        .iter()
        .map(|name| name.strip_suffix(TRACE).or(name.strip_suffix(FAILED)).unwrap_or(name));
    let mut found: Vec<_> = journals.filter_map(journal_id_of_name).collect();
    found.sort();
    found.dedup();
    Ok(found)
}

/// Removes files that a crash kept from becoming journals. Only while no shard of this engine makes one.
pub(crate) async fn remove_unfinished_journals<D: Disk>(
    disk: &D,
    directory: &Path,
) -> Result<(), DiskError> {
    for name in names(disk, directory).await? {
        if name.strip_suffix(UNFINISHED).and_then(journal_id_of_name).is_some() {
            remove(disk, &directory.join(JOURNALS).join(name)).await?;
        }
    }
    Ok(())
}

async fn names<D: Disk>(disk: &D, directory: &Path) -> Result<Vec<String>, DiskError> {
    match disk.list(&directory.join(JOURNALS)).await {
        Err(error) if error.is_missing() => Ok(Vec::new()),
        entries => Ok(entries?.into_iter().map(|entry| entry.name).collect()),
    }
}

/// Makes the file and returns it once it and its name are durable. After an error nothing of it is left, or
/// nothing names it and the next open removes it.
pub(crate) async fn make_journal<D: Disk>(
    disk: &D,
    runtime: &dyn Runtime,
    directory: &Path,
    header: &JournalHeader,
) -> Result<D::File, DiskError> {
    let journals = directory.join(JOURNALS);
    let path = journal_path(directory, header.journal);
    disk.create_directory(&journals).await?;
    disk.sync_directory(directory).await?;
    let unfinished = journals.join(format!("{}{EXTENSION}{UNFINISHED}", header.journal));
    let file = disk.open(&unfinished, OpenMode::CreateNew).await?;
    let filled = fill(disk, runtime, &file, header).await;
    drop(file);
    if let Err(error) = filled {
        if let Err(error) = disk.remove(&unfinished).await {
            tracing::warn!(%error, "an unfinished journal is left to the next open");
        }
        return Err(error);
    }
    disk.rename(&unfinished, &path).await?;
    disk.sync_directory(&journals).await?;
    // Not before the name is durable: a power cut must leave no trace of a journal that never was.
    touch(disk, &trace_path(directory, header.journal)).await?;
    disk.sync_directory(&journals).await?;
    // By its new name: errors say the path a file was opened by.
    disk.open(&path, OpenMode::Write).await
}

/// Removes a journal's file and its trace; what is gone already is no error.
pub(crate) async fn remove_journal<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    remove(disk, &journal_path(directory, journal)).await?;
    remove_traces(disk, directory, journal).await
}

async fn remove_traces<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    remove(disk, &failure_path(directory, journal)).await?;
    remove(disk, &trace_path(directory, journal)).await
}

async fn remove<D: Disk>(disk: &D, path: &Path) -> Result<(), DiskError> {
    match disk.remove(path).await {
        Err(error) if error.is_missing() => Ok(()),
        removed => removed,
    }
}

/// Moves a journal's file into `aside`, a directory of the data directory, and returns its new path.
pub(crate) async fn set_journal_aside<D: Disk>(
    disk: &D,
    directory: &Path,
    journal: JournalId,
    aside: &str,
) -> Result<PathBuf, DiskError> {
    let aside = directory.join(aside);
    disk.create_directory(&aside).await?;
    let kept = aside.join(format!("{journal}{EXTENSION}"));
    disk.rename(&journal_path(directory, journal), &kept).await?;
    remove_traces(disk, directory, journal).await?;
    disk.sync_directory(&aside).await?;
    disk.sync_directory(&directory.join(JOURNALS)).await?;
    Ok(kept)
}

async fn fill<D: Disk>(
    disk: &D,
    runtime: &dyn Runtime,
    file: &D::File,
    header: &JournalHeader,
) -> Result<(), DiskError> {
    let zeros = loop {
        match zeros(disk.arena(), header.file_bytes) {
            Some(zeros) => break zeros,
            None => runtime.sleep(RETRY_AFTER).await,
        }
    };
    write_zeros(file, &zeros, Position::ZERO, Position(header.file_bytes)).await?;
    drop(zeros);
    file.sync().await?;
    let mut block = loop {
        match disk.arena().allocate(BLOCK_BYTES) {
            Some(block) => break block,
            None => runtime.sleep(RETRY_AFTER).await,
        }
    };
    header.write(block.as_mut_slice());
    file.write(block.freeze(), Position::ZERO, WriteMode::Written).await?;
    file.sync().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back_and_others_refused() {
        let path = journal_path(Path::new("/d"), JournalId(0xab));
        let name = path.file_name().and_then(|name| name.to_str()).expect("a name");
        assert_eq!(journal_id_of_name(name), Some(JournalId(0xab)));
        for other in ["ab.journal", "00000000000000AB.journal", "00000000000000ab.segment"] {
            assert_eq!(journal_id_of_name(other), None);
        }
    }
}
