//! Creates, lists and removes journal files.
//!
//! A new file is zero-filled, then gets its header, then its final name, and each step is durable
//! before the next. A journal that is short or has no header was therefore corrupted later. An
//! empty marker file (`.made`) is created last, before the first frame is written, so a marker
//! without its journal shows that the journal was deleted.
//!
//! Before the first frame, the shard also rewrites the checkpoints that
//! name frame 1 to name frame 0, which means the same frames. A missing journal was removed from
//! outside if its marker is left, or if a checkpoint names any frame but 1.

use std::ops::Range;
use std::path::{Path, PathBuf};

use palisade_engine_format::JournalHeader;
use palisade_engine_format::id::{BLOCK_BYTES, JournalId, Position};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use palisade_engine_io::zeros::{write_zeros, zeros};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::bulk_file::{bulk_path, list_bulk_files, remove_bulk_file, split_name};

/// The subdirectory of the data directory that holds the journals of all shards.
pub(super) const JOURNALS: &str = "journals";

const EXTENSION: &str = ".journal";

/// The suffix of a journal file until it is fully initialised.
const UNFINISHED: &str = ".new";

/// The suffix of the marker file which records that a journal was created.
pub(super) const MARKER: &str = ".made";

/// The suffix of the marker file which records that the journal's shard saw a device error.
const FAILED: &str = ".failed";

/// The path of a journal's file.
pub(crate) fn journal_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}"))
}

/// The path of the marker file which records that the journal was created.
fn marker_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}{MARKER}"))
}

/// Returns whether the journal's creation marker exists. This is checked when the journal itself is
/// missing.
pub(super) async fn has_marker(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<bool, DiskError> {
    exists(disk, &marker_path(directory, journal)).await
}

fn failure_path(directory: &Path, journal: JournalId) -> PathBuf {
    directory.join(JOURNALS).join(format!("{journal}{EXTENSION}{FAILED}"))
}

/// Records for the next open that the journal's shard saw a device error. The journal need not
/// exist. The marker is not synced, because it matters only until the next reboot; see
/// `docs/STORAGE.md#crash-recovery`.
pub(crate) async fn note_failure(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    disk.create_directory(&directory.join(JOURNALS)).await?;
    touch(disk, &failure_path(directory, journal)).await
}

/// Returns whether [`note_failure`] was called for the journal.
pub(crate) async fn has_failed(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<bool, DiskError> {
    exists(disk, &failure_path(directory, journal)).await
}

pub(super) async fn touch(disk: &AnyDisk, path: &Path) -> Result<(), DiskError> {
    match disk.open(path, OpenMode::CreateNew).await {
        Err(error) if error.source.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

pub(super) async fn exists(disk: &AnyDisk, path: &Path) -> Result<bool, DiskError> {
    match disk.open(path, OpenMode::Read).await {
        Ok(_) => Ok(true),
        Err(error) if error.is_missing() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Parses a journal id from a file name. Returns `None` for other files.
fn journal_id_of_name(name: &str) -> Option<JournalId> {
    let digits = name.strip_suffix(EXTENSION).or_else(|| Some(split_name(name)?.0))?;
    let is_ours =
        digits.len() == 16 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_ours.then(|| u64::from_str_radix(digits, 16).ok().map(JournalId)).flatten()
}

/// Lists the journals that have a file or a marker in a data directory.
pub async fn list_journals(disk: &AnyDisk, directory: &Path) -> Result<Vec<JournalId>, DiskError> {
    let names = names(disk, directory).await?;
    let journals = names
        .iter()
        .map(|name| name.strip_suffix(MARKER).or(name.strip_suffix(FAILED)).unwrap_or(name));
    let mut found: Vec<_> = journals.filter_map(journal_id_of_name).collect();
    found.sort();
    found.dedup();
    Ok(found)
}

/// Removes journal files whose creation was interrupted by a crash. No shard may be creating a
/// journal during the call.
pub async fn remove_unfinished_journals(disk: &AnyDisk, directory: &Path) -> Result<(), DiskError> {
    for name in names(disk, directory).await? {
        if name.strip_suffix(UNFINISHED).and_then(journal_id_of_name).is_some() {
            remove(disk, &directory.join(JOURNALS).join(name)).await?;
        }
    }
    Ok(())
}

pub(super) async fn names(disk: &AnyDisk, directory: &Path) -> Result<Vec<String>, DiskError> {
    match disk.list(&directory.join(JOURNALS)).await {
        Err(error) if error.is_missing() => Ok(Vec::new()),
        entries => Ok(entries?.into_iter().map(|entry| entry.name).collect()),
    }
}

/// Creates the file, and returns it once its content and name are durable. After an error the file
/// is either gone or unreferenced, and the next open removes it.
///
/// Only `wanted_bytes` are zero-filled, if the file system can allocate the rest. Also returns the
/// end of the zeros.
pub(crate) async fn create_journal(
    disk: &AnyDisk,
    directory: &Path,
    header: &JournalHeader,
    wanted_bytes: u64,
) -> Result<(AnyFile, Position), DiskError> {
    let journals = directory.join(JOURNALS);
    let path = journal_path(directory, header.journal);
    disk.create_directory(&journals).await?;
    disk.sync_directory(directory).await?;
    let unfinished = journals.join(format!("{}{EXTENSION}{UNFINISHED}", header.journal));
    let file = disk.open(&unfinished, OpenMode::CreateNew).await?;
    let filled = fill(disk, &file, header, wanted_bytes).await;
    drop(file);
    if filled.is_err()
        && let Err(error) = disk.remove(&unfinished).await
    {
        tracing::warn!(%error, "cannot remove an unfinished journal; the next open will");
    }
    let filled_end = filled?;
    let failures = disk.failed_syncs().count();
    disk.rename(&unfinished, &path).await?;
    disk.sync_directory(&journals).await?;
    disk.failed_syncs().check_names_since(failures, &journals).await?;
    // Create the marker only after the name is durable. Otherwise a power cut could leave a marker
    // for a journal that never existed.
    touch(disk, &marker_path(directory, header.journal)).await?;
    disk.sync_directory(&journals).await?;
    // Reopen the file, because errors report the path that it was opened with.
    Ok((disk.open(&path, OpenMode::Write).await?, filled_end))
}

/// Removes a journal's files and markers. Missing files are ignored.
pub(crate) async fn remove_journal(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    remove(disk, &journal_path(directory, journal)).await?;
    for number in list_bulk_files(disk, directory, journal).await? {
        remove_bulk_file(disk, directory, journal, number).await?;
    }
    remove_markers(disk, directory, journal).await
}

async fn remove_markers(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<(), DiskError> {
    remove(disk, &failure_path(directory, journal)).await?;
    remove(disk, &marker_path(directory, journal)).await
}

pub(super) async fn remove(disk: &AnyDisk, path: &Path) -> Result<(), DiskError> {
    match disk.remove(path).await {
        Err(error) if error.is_missing() => Ok(()),
        removed => removed,
    }
}

/// Moves a journal's files into `aside`, a subdirectory of the data directory, and returns its new
/// path.
pub(crate) async fn set_journal_aside(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
    aside: &str,
) -> Result<PathBuf, DiskError> {
    let aside = directory.join(aside);
    disk.create_directory(&aside).await?;
    let kept = aside.join(format!("{journal}{EXTENSION}"));
    let path = journal_path(directory, journal);
    disk.rename(&path, &kept).await?;
    for number in list_bulk_files(disk, directory, journal).await? {
        match disk.rename(&bulk_path(&path, number), &bulk_path(&kept, number)).await {
            Err(error) if !error.is_missing() => return Err(error),
            _ => remove_bulk_file(disk, directory, journal, number).await?,
        }
    }
    remove_markers(disk, directory, journal).await?;
    disk.sync_directory(&aside).await?;
    disk.sync_directory(&directory.join(JOURNALS)).await?;
    Ok(kept)
}

async fn fill(
    disk: &AnyDisk,
    file: &AnyFile,
    header: &JournalHeader,
    wanted_bytes: u64,
) -> Result<Position, DiskError> {
    let is_partial = wanted_bytes < header.file_bytes && file.allocate(header.file_bytes).await?;
    let end = Position(if is_partial { wanted_bytes } else { header.file_bytes });
    fill_with_zeros(disk, file, Position::ZERO..end).await?;
    write_header(disk, file, header).await?;
    Ok(end)
}

pub(crate) async fn fill_with_zeros(
    disk: &AnyDisk,
    file: &AnyFile,
    Range { start, end }: Range<Position>,
) -> Result<(), DiskError> {
    let arena = disk.arena();
    let zeros = arena.wait_until(|| zeros(arena, end.0 - start.0)).await;
    write_zeros(file, &zeros, start, end).await?;
    drop(zeros);
    file.sync().await
}

pub(super) async fn write_header(
    disk: &AnyDisk,
    file: &AnyFile,
    header: &JournalHeader,
) -> Result<(), DiskError> {
    let arena = disk.arena();
    let mut block = arena.wait_until(|| arena.allocate(BLOCK_BYTES)).await;
    header.write(block.as_mut_slice());
    file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await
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
