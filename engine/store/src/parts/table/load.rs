//! Reads a table. Each commit is taken from whichever copy has it intact.
//!
//! One commit is written at a time, to both copies. A commit that is invalid in both was therefore
//! torn by a crash, unless a later one exists or the end mark is beyond it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::PathBuf;

use futures_util::future::{LocalBoxFuture, join};
use palisade_engine_format::id::{BLOCK_BYTES, PartitionId};
use palisade_engine_format::pack::{PackEntry, PackId};
use palisade_engine_format::row::{RowTail, tail_of_row};
use palisade_engine_format::table::{Commit, TableEntry, TableVersion};
use palisade_engine_format::{Checkpoint, FormatError, Structure, row_patch};
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};

use super::end_mark::EndMark;
use super::state::{Row, TableChange};
use crate::parts::files::error::SharedError;
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::files::listing::Listing;

/// A table as it was found on disk.
#[derive(Debug)]
pub struct StoredTable {
    pub(crate) version: TableVersion,
    /// The end of the last commit.
    end_bytes: usize,
    /// Ordered by partition.
    pub rows: Vec<Checkpoint>,
    pub(crate) tails: RowTails,
    pub deleted: BTreeSet<PartitionId>,
    pub lost: BTreeMap<PartitionId, u64>,
    /// Ordered by sequence.
    pub packs: Vec<PackEntry>,
    /// A copy that lacks a commit before the last one, which a crash does not explain.
    pub damaged_copy: Option<PathBuf>,
    /// The index of a copy that has nothing which the other lacks.
    pub(crate) spare_copy: Option<usize>,
    /// The table's directory. An open lists it only once, because that costs a `stat` per pack.
    pub(crate) listing: Listing,
}

impl StoredTable {
    /// The pack files that the table does not name.
    pub(crate) fn orphans(&self) -> Vec<PackId> {
        let named: HashSet<_> = self.packs.iter().map(|pack| pack.id).collect();
        let found = self.listing.names().filter_map(ShardDirectory::pack_of);
        let mut orphans: Vec<_> = found.filter(|pack| !named.contains(pack)).collect();
        orphans.sort_by_key(|pack| pack.0);
        orphans
    }

    /// Returns whether the file of any pack is missing or too short.
    pub(crate) fn lacks_packs(&self, directory: &ShardDirectory) -> bool {
        self.packs.iter().any(|it| self.listing.lacks(&directory.pack_path(it.id), it.data.end.0))
    }

    /// Refuses a table that lacks commits which had been durable.
    fn check_end(&self, mark: EndMark) -> Result<(), FormatError> {
        let generation = self.version.generation;
        let bytes = self.end_bytes;
        let needed = usize::try_from(mark.position.0).unwrap_or(usize::MAX);
        if generation < mark.generation {
            return Err(refuse("generation", generation));
        }
        if generation == mark.generation && bytes < needed {
            return Err(FormatError::Truncated { what: Structure::Table, bytes, needed });
        }
        Ok(())
    }
}

/// What a table's rows have after their checkpoints.
#[derive(Debug, Default)]
pub(crate) struct RowTails(HashMap<PartitionId, RowTail>);

impl RowTails {
    /// The change that stores `checkpoint` with the rest of its row.
    pub(crate) fn row(&self, checkpoint: &Checkpoint) -> TableChange {
        let tail = self.0.get(&checkpoint.partition).cloned().unwrap_or_default();
        TableChange::Row(checkpoint.partition, Row::with_tail(checkpoint, tail))
    }
}

/// Reads the table in `directory`. Returns `None` if the shard has never had one.
pub fn load_table<'a>(
    io: &'a FileIo,
    directory: &'a ShardDirectory,
) -> LocalBoxFuture<'a, Result<Option<StoredTable>, SharedError>> {
    Box::pin(async move {
        let paths = directory.table_paths();
        let copies = match join(io.disk.read_file(&paths[0]), io.disk.read_file(&paths[1])).await {
            (Err(error), _) | (_, Err(error)) if error.is_out_of_files() => {
                return Err(error.into());
            }
            (Err(one), Err(other)) if one.is_missing() && other.is_missing() => {
                if directory.is_unused(io).await? {
                    return Ok(None);
                }
                let text = "both copies of the table are missing; restore them";
                let source = std::io::Error::new(std::io::ErrorKind::NotFound, text);
                return Err(DiskError::new(DiskOperation::Open, &paths[0], None, source).into());
            }
            (Err(one), Err(other)) => return Err(if one.is_missing() { other } else { one }.into()),
            (one, other) => [one, other].map(|copy| {
                copy.inspect_err(|error| tracing::warn!(%error, "cannot read one copy of a table"))
                    .unwrap_or_default()
            }),
        };
        let place = (directory.shard, directory.shards);
        let table = decode([&copies[0], &copies[1]], place, &paths).map_err(|(at, source)| {
            SharedError::invalid(&paths[0], at as u64..(at + BLOCK_BYTES) as u64, source)
        })?;
        let listing = io.listing(&directory.path).await?;
        if let Some(mark) = EndMark::all_in(&listing).pop() {
            let positions = table.end_bytes as u64..mark.position.0.max(table.end_bytes as u64);
            table
                .check_end(mark)
                .map_err(|source| SharedError::invalid(&paths[0], positions, source))?;
        }
        Ok(Some(StoredTable { listing, ..table }))
    })
}

/// The position and the cause of a decoding error.
type Failure = (usize, FormatError);

fn refuse(field: &'static str, value: u64) -> FormatError {
    FormatError::Field { what: Structure::Table, field, value }
}

/// Finds the first valid commit in `copy` from `start` on.
fn first_commit(copy: &[u8], start: usize) -> Result<Option<Commit<'_>>, Failure> {
    for at in (start..copy.len()).step_by(BLOCK_BYTES) {
        match Commit::decode(copy, at) {
            Ok((commit, _)) => return Ok(Some(commit)),
            Err(newer @ FormatError::NewerVersion { .. }) => return Err((at, newer)),
            Err(_) => {}
        }
    }
    Ok(None)
}

/// The newest generation in the copies that belong to this shard.
fn newest_version(copies: [&[u8]; 2], place: (u32, u32)) -> Result<TableVersion, Failure> {
    let found = [first_commit(copies[0], 0)?, first_commit(copies[1], 0)?];
    let versions = found.into_iter().flatten().map(|commit| commit.version);
    let (ours, foreign): (Vec<_>, Vec<_>) = versions.partition(|it| (it.shard, it.shards) == place);
    match (ours.as_slice(), foreign.first()) {
        // Nothing shows which of the two is the foreign one.
        ([one, other], _) if one.table != other.table => Err((0, refuse("table id", other.table))),
        ([one, other], _) if one.generation < other.generation => Ok(*other),
        ([one, ..], _) => Ok(*one),
        ([], Some(foreign)) => Err((0, refuse("shard", u64::from(foreign.shard)))),
        ([], None) => Err((0, Commit::decode(copies[0], 0).expect_err("no commit is valid"))),
    }
}

fn decode(
    copies: [&[u8]; 2],
    place: (u32, u32),
    paths: &[PathBuf; 2],
) -> Result<StoredTable, Failure> {
    let version = newest_version(copies, place)?;
    let commit_in = |copy, at| match Commit::decode(copy, at)? {
        (commit, _) if commit.version != version => Err(refuse("generation", version.generation)),
        found => Ok(found),
    };
    let mut content = Content::default();
    let mut at = 0;
    let mut is_partial = true;
    let mut lacking = None;
    let mut damaged = None;
    let mut is_complete = [true; 2];
    let invalid = loop {
        let (commit, bytes, lacks) = match commit_in(copies[0], at) {
            Ok((commit, bytes)) => {
                let is_same = copies[0].get(at..at + bytes) == copies[1].get(at..at + bytes);
                (commit, bytes, (!is_same).then_some(1))
            }
            Err(first) => match commit_in(copies[1], at) {
                Ok((commit, bytes)) => (commit, bytes, Some(0)),
                Err(_) => break first,
            },
        };
        lacks.into_iter().for_each(|copy: usize| is_complete[copy] = false);
        // A crash can leave the snapshot, or the last commit, in one copy only.
        if !is_partial {
            damaged = damaged.or(lacking);
        }
        (at, is_partial, lacking) = (at + bytes, commit.is_partial, lacks.or(lacking));
        commit.entries.into_iter().for_each(|entry| content.apply(entry));
    };
    for copy in copies {
        if is_partial || first_commit(copy, at)?.is_some_and(|later| later.version == version) {
            return Err((at, invalid));
        }
    }
    let Content { rows, deleted, lost, mut packs, removed, .. } = content;
    packs.retain(|pack| !removed.contains(&pack.id));
    packs.sort_by_key(|pack| pack.sequence);
    let damaged_copy = damaged.map(|copy: usize| paths[copy].clone());
    let spare_copy = is_complete.iter().position(|it| *it).map(|complete| 1 - complete);
    let (rows, tails) = decode_rows(rows).map_err(|error| (0, error))?;
    Ok(StoredTable {
        version,
        end_bytes: at,
        rows,
        tails,
        deleted,
        lost,
        packs,
        damaged_copy,
        spare_copy,
        listing: Listing::default(),
    })
}

/// Refuses rows that would put two logs into one partition or one segment.
fn decode_rows(
    rows: BTreeMap<PartitionId, PatchedRow<'_>>,
) -> Result<(Vec<Checkpoint>, RowTails), FormatError> {
    let mut tails = HashMap::with_capacity(rows.len());
    let mut segments = HashSet::with_capacity(rows.len());
    let decode = |(partition, row): (PartitionId, PatchedRow<'_>)| {
        let bytes = row.bytes()?;
        let row = Checkpoint::decode(&bytes)?;
        tails.insert(partition, tail_of_row(&bytes)?);
        if row.partition != partition {
            return Err(refuse("partition of a row", partition.index.0.into()));
        }
        match row.active.filter(|it| it.is_packed() && !segments.insert(it.segment)) {
            Some(repeated) => Err(refuse("segment of a row", repeated.segment.0)),
            None => Ok(row),
        }
    };
    Ok((rows.into_iter().map(decode).collect::<Result<_, _>>()?, RowTails(tails)))
}

/// A row as it was last written whole, and its changes since.
#[derive(Default)]
struct PatchedRow<'a> {
    whole: Cow<'a, [u8]>,
    patches: Vec<&'a [u8]>,
}

impl PatchedRow<'_> {
    fn bytes(&self) -> Result<Cow<'_, [u8]>, FormatError> {
        let whole = Cow::Borrowed(&*self.whole);
        self.patches.iter().try_fold(whole, |row, patch| Ok(row_patch::apply(&row, patch)?.into()))
    }
}

/// The result of the commits so far.
#[derive(Default)]
struct Content<'a> {
    rows: BTreeMap<PartitionId, PatchedRow<'a>>,
    deleted: BTreeSet<PartitionId>,
    lost: BTreeMap<PartitionId, u64>,
    packs: Vec<PackEntry>,
    removed: HashSet<PackId>,
    /// Indexes into `packs`.
    uncovered: Vec<usize>,
}

impl<'a> Content<'a> {
    fn apply(&mut self, entry: TableEntry<'a>) {
        match entry {
            TableEntry::Row(partition, checkpoint) => {
                self.deleted.remove(&partition);
                self.lost.remove(&partition);
                self.rows.insert(partition, PatchedRow { whole: checkpoint, patches: Vec::new() });
            }
            TableEntry::Patch(partition, patch) => {
                self.rows.entry(partition).or_default().patches.push(patch)
            }
            TableEntry::Deleted(partition) => {
                self.rows.remove(&partition);
                self.lost.remove(&partition);
                self.deleted.insert(partition);
            }
            TableEntry::Lost(partition, generation) => _ = self.lost.insert(partition, generation),
            TableEntry::Pack(pack) => {
                self.uncovered.extend((!pack.is_covered).then_some(self.packs.len()));
                self.packs.push(pack);
            }
            TableEntry::PackRemoved(id) => _ = self.removed.insert(id),
            TableEntry::Covered(sequence_end) => {
                self.uncovered.retain(|at| {
                    let pack = &mut self.packs[*at];
                    pack.is_covered = pack.sequence < sequence_end;
                    !pack.is_covered
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{PartitionIndex, Position, StreamId};

    use super::*;

    const VERSION: TableVersion = TableVersion { table: 1, generation: 2, shard: 0, shards: 1 };

    /// A snapshot of two commits, and two later commits. Each deletes one partition.
    fn file(version: TableVersion) -> Vec<u8> {
        let commit = |number: u32| Commit {
            version,
            position: Position(u64::from(number) * BLOCK_BYTES as u64),
            is_partial: number == 0,
            entries: vec![TableEntry::Deleted(PartitionId {
                stream: StreamId(1),
                index: PartitionIndex(number),
            })],
        };
        (0..4).flat_map(|number| commit(number).encode()).collect()
    }

    fn without(commit: usize) -> Vec<u8> {
        let mut file = file(VERSION);
        file[commit * BLOCK_BYTES + 30] ^= 1;
        file
    }

    /// The number of commits that count, and whether a copy is reported as damaged.
    fn load(one: &[u8], other: &[u8]) -> Option<(usize, bool)> {
        let table = decode([one, other], (0, 1), &["a".into(), "b".into()]).ok()?;
        Some((table.deleted.len(), table.damaged_copy.is_some()))
    }

    #[test]
    fn each_commit_comes_from_the_copy_that_has_it() {
        assert_eq!(load(&file(VERSION), &file(VERSION)), Some((4, false)));
        assert_eq!(load(&without(0), &without(2)), Some((4, true)));
        assert_eq!(load(&[], &file(VERSION)), Some((4, true)));
        assert_eq!(load(&without(3), &file(VERSION)), Some((4, false)));
    }

    #[test]
    fn copy_is_spare_only_if_the_other_has_every_commit() {
        let paths = ["a".into(), "b".into()];
        let spare = |one: &[u8], other: &[u8]| {
            decode([one, other], (0, 1), &paths).expect("no commit is lost").spare_copy
        };

        assert_eq!(spare(&file(VERSION), &file(VERSION)), Some(1));
        assert_eq!(spare(&without(3), &file(VERSION)), Some(0));
        assert_eq!(spare(&without(0), &without(2)), None);
    }

    #[test]
    fn only_the_last_commit_may_be_invalid_in_both_copies() {
        assert_eq!(load(&without(3), &without(3)), Some((3, false)));
        for commit in 0..3 {
            assert_eq!(load(&without(commit), &without(commit)), None, "commit {commit}");
        }
        assert_eq!(load(&file(VERSION)[..BLOCK_BYTES], &[]), None, "half a snapshot");
    }

    #[test]
    fn older_and_foreign_copies_never_count() {
        let newer = &file(TableVersion { generation: 3, ..VERSION })[..2 * BLOCK_BYTES];
        let other_shard = file(TableVersion { shard: 1, table: 5, ..VERSION });

        assert_eq!(load(&file(VERSION), newer), Some((2, false)));
        assert_eq!(load(&other_shard, &file(VERSION)), Some((4, true)));
        assert_eq!(load(&other_shard, &other_shard), None);
        assert_eq!(load(&file(VERSION), &file(TableVersion { table: 9, ..VERSION })), None);
    }
}
