//! Creates, lists and removes the bulk files of a journal.
//!
//! A file is allocated or recycled, and gets a journal header, and then an empty marker file
//! (`.made`). A marker without its whole file therefore shows that frames may be lost.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use palisade_engine_format::id::{JournalId, Position};
use palisade_engine_format::{FIRST_FRAME_POSITION, JournalHeader};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::file::{
    JOURNALS, MARKER, exists, fill_with_zeros, journal_path, names, remove, touch, write_header,
};
use super::{RecycledPack, WantedFile};

const EXTENSION: &str = "bulk";

/// The path of a bulk file, given the path of its journal.
pub(super) fn bulk_path(journal: &Path, number: u64) -> PathBuf {
    journal.with_extension(format!("{number}.{EXTENSION}"))
}

fn marker_path(journal: &Path, number: u64) -> PathBuf {
    journal.with_extension(format!("{number}.{EXTENSION}{MARKER}"))
}

/// Splits the name of a bulk file, or of its marker, into the journal's digits and the number.
pub(super) fn split_name(name: &str) -> Option<(&str, u64)> {
    let name = name.strip_suffix(MARKER).unwrap_or(name);
    let (journal, number) = name.strip_suffix(EXTENSION)?.strip_suffix('.')?.split_once('.')?;
    Some((journal, u64::from(number.parse::<u32>().ok()?)))
}

/// Lists the numbers of a journal's bulk files that exist or have a marker.
pub(super) async fn list_bulk_files(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
) -> Result<BTreeSet<u64>, DiskError> {
    let names = names(disk, directory).await?;
    let digits = journal.to_string();
    let files = names.iter().filter_map(|name| split_name(name));
    Ok(files.filter(|(of, _)| *of == digits).map(|(_, number)| number).collect())
}

/// Returns whether a bulk file was completely created, and its removal has not begun.
pub(super) async fn is_marked(
    disk: &AnyDisk,
    journal: &Path,
    number: u64,
) -> Result<bool, DiskError> {
    exists(disk, &marker_path(journal, number)).await
}

/// Creates a bulk file, and returns it once it is durable. Returns `None` if the file system does
/// not allocate blocks without writing them. Unless a file is returned, the caller removes it.
pub(crate) async fn create_bulk_file(
    disk: &AnyDisk,
    directory: &Path,
    header: &JournalHeader,
    number: u64,
) -> Result<Option<AnyFile>, DiskError> {
    let journal = journal_path(directory, header.journal);
    let failures = disk.failed_syncs().count();
    let file = disk.open(&bulk_path(&journal, number), OpenMode::CreateNew).await?;
    if !file.allocate(header.file_bytes).await? {
        return Ok(None);
    }
    write_header(disk, &file, header).await?;
    file.sync().await?;
    disk.sync_directory(&directory.join(JOURNALS)).await?;
    disk.failed_syncs().check_names_since(failures, &directory.join(JOURNALS)).await?;
    // The next sync of the directory makes the marker durable. Frames do not depend on it.
    touch(disk, &marker_path(&journal, number)).await?;
    Ok(Some(file))
}

/// Like [`create_bulk_file`], with the file of a deleted pack. Its old frames stay, as they do in
/// the circular file. Returns `None` if the file is unsuitable.
pub(crate) async fn recycle_pack(
    disk: &AnyDisk,
    directory: &Path,
    header: &JournalHeader,
    wanted: &WantedFile,
    pack: &RecycledPack,
) -> Result<Option<AnyFile>, DiskError> {
    let file = disk.open(&pack.path, OpenMode::Write).await?;
    // Another name belongs to a journal that still needs the frames, or to a backup.
    if !file.has_one_name() || file.length().await? < header.file_bytes {
        return Ok(None);
    }
    // The space for an index may have a hole, and no frame would overwrite old records in it.
    if !file.is_prewritten() || pack.data.start < wanted.space.start {
        let end = pack.data.start.max(wanted.space.start);
        fill_with_zeros(disk, &file, FIRST_FRAME_POSITION..end).await?;
    }
    write_header(disk, &file, header).await?;
    drop(file);
    let journal = journal_path(directory, header.journal);
    let path = bulk_path(&journal, wanted.number);
    let failures = disk.failed_syncs().count();
    disk.rename(&pack.path, &path).await?;
    for changed in
        [&directory.join(JOURNALS), pack.path.parent().expect("a pack is in a directory")]
    {
        disk.sync_directory(changed).await?;
        disk.failed_syncs().check_names_since(failures, changed).await?;
    }
    touch(disk, &marker_path(&journal, wanted.number)).await?;
    Ok(Some(disk.open(&path, OpenMode::Write).await?).filter(AnyFile::is_prewritten))
}

/// Cuts a bulk file of an earlier incarnation off at `end`, unless it has become a pack.
pub(super) async fn shorten_bulk_file(
    disk: &AnyDisk,
    journal: &Path,
    number: u64,
    end: Position,
) -> Result<(), DiskError> {
    let file = disk.open(&bulk_path(journal, number), OpenMode::Write).await?;
    if !file.has_one_name() || file.length().await? <= end.0 {
        return Ok(());
    }
    // With its marker, a file that is shorter than its header says would count as damaged.
    let directory = journal.parent().expect("a journal is in a directory");
    let failures = disk.failed_syncs().count();
    remove(disk, &marker_path(journal, number)).await?;
    disk.sync_directory(directory).await?;
    disk.failed_syncs().check_names_since(failures, directory).await?;
    file.set_length(end.0).await?;
    file.sync().await
}

/// Removes a bulk file from its journal. A pack that it has become keeps its own name.
pub(crate) async fn remove_bulk_file(
    disk: &AnyDisk,
    directory: &Path,
    journal: JournalId,
    number: u64,
) -> Result<(), DiskError> {
    let journal = journal_path(directory, journal);
    remove(disk, &marker_path(&journal, number)).await?;
    // Otherwise a power cut could leave the marker without its file.
    disk.sync_directory(&directory.join(JOURNALS)).await?;
    remove(disk, &bulk_path(&journal, number)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back_and_others_refused() {
        let journal = journal_path(Path::new("/d"), JournalId(0xab));

        for path in [bulk_path(&journal, 12), marker_path(&journal, 12)] {
            let name = path.file_name().unwrap().to_str().unwrap();
            assert_eq!(split_name(name), Some(("00000000000000ab", 12)));
        }
        for other in ["00000000000000ab.journal", "00000000000000ab.x.bulk", "12.bulk"] {
            assert_eq!(split_name(other), None);
        }
    }
}
