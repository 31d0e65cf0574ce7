//! The tables and packs of a data directory. After a crash it runs the same replay as recovery to
//! find where the packed segments end, but writes nothing.

use std::collections::HashMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use palisade_engine_format::id::{Offset, PartitionId, Position};
use palisade_engine_format::{
    BelievedCheckpoint, Checkpoint, ClosedSegment, FormatError, PackedSegment, StoredBatch,
};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::DiskError;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_store::{
    DamagedRange, FileIo, Layout, Pack, PackReader, PackedRead, PackedTail, SHARED, SHARED_IS_GONE,
    SegmentReadError, SharedError, load_table, partition_directory, replay_packs,
};

use super::contents::{CheckpointError, PartitionContents};
use super::fault::{Fault, FaultKind};
use super::task::{OfflineError, Task};

/// The size of each read.
const READ_BYTES: usize = 1 << 20;

/// The packs of one shard.
struct ShardPacks {
    directory: PathBuf,
    packs: Vec<Rc<Pack>>,
}

pub(super) struct Tables {
    reader: PackReader,
    shards: Vec<ShardPacks>,
    /// For each partition with a row, its index in `shards`.
    shard_of: HashMap<PartitionId, usize>,
    /// The unreadable packs that may have held a partition's last records.
    doubts: HashMap<PartitionId, DamagedRange>,
    /// The directories that a deletion has not removed yet.
    pub(super) deleted: Vec<PathBuf>,
    /// The replicas that the tables list as lost.
    pub(super) lost: Vec<PartitionId>,
    pub(super) damaged_copies: Vec<PathBuf>,
}

impl Tables {
    /// Reads the tables. Also returns their partitions, and one entry for each unreadable table.
    /// `are_expected` means that the identity announces tables.
    pub(super) async fn load(
        io: FileIo,
        data_directory: &Path,
        are_expected: bool,
    ) -> Result<(Tables, Vec<PartitionContents>), OfflineError> {
        let layout = Layout::find(&io, data_directory).await?;
        let (shards, shard_of, doubts, deleted, lost, damaged_copies) = Default::default();
        let reader = PackReader::new(io);
        let mut tables = Tables { reader, shards, shard_of, doubts, deleted, lost, damaged_copies };
        let mut partitions = Vec::new();
        if are_expected && layout.is_none() {
            let checkpoint = Err(CheckpointError::Table { reason: SHARED_IS_GONE.to_owned() });
            partitions.push(PartitionContents { path: data_directory.join(SHARED), checkpoint });
        }
        let shards =
            layout.iter().flat_map(|it| (0..it.shards).map(|at| it.shard(data_directory, at)));
        for directory in shards {
            let table = match load_table(&tables.reader.io, &directory).await {
                Ok(Some(table)) => table,
                Ok(None) => continue,
                Err(error) if error.is_inconclusive() => return Err(error.into()),
                Err(error) => {
                    let checkpoint = Err(CheckpointError::Table { reason: error.to_string() });
                    partitions.push(PartitionContents { path: error.place().path, checkpoint });
                    continue;
                }
            };
            for checkpoint in table.rows {
                tables.shard_of.insert(checkpoint.partition, tables.shards.len());
                let path = partition_directory(data_directory, &checkpoint.partition);
                let checkpoint = Ok(BelievedCheckpoint { checkpoint, damaged: None });
                partitions.push(PartitionContents { path, checkpoint });
            }
            tables
                .deleted
                .extend(table.deleted.iter().map(|id| partition_directory(data_directory, id)));
            tables.lost.extend(table.lost.keys());
            tables.damaged_copies.extend(table.damaged_copy);
            let packs =
                table.packs.into_iter().map(|it| Rc::new(Pack::new(&directory, it))).collect();
            tables.shards.push(ShardPacks { directory: directory.path, packs });
        }
        Ok((tables, partitions))
    }

    pub(super) fn has_row(&self, partition: &PartitionId) -> bool {
        self.shard_of.contains_key(partition)
    }

    /// Extends the growing packed segments of unclean rows by the packs that came after them.
    pub(super) async fn replay(
        &mut self,
        partitions: &mut [PartitionContents],
    ) -> Result<(), OfflineError> {
        for (shard, ShardPacks { packs, .. }) in self.shards.iter().enumerate() {
            let rows = partitions
                .iter_mut()
                .filter_map(|it| Some(&mut it.checkpoint.as_mut().ok()?.checkpoint));
            let rows =
                rows.filter(|row| !row.clean && self.shard_of.get(&row.partition) == Some(&shard));
            let with_tail = |row: &mut Checkpoint| {
                Some(PackedTail::new(PackedSegment::of_active(row.active.as_ref()?)?))
            };
            let (mut tails, rows): (Vec<_>, Vec<_>) =
                rows.filter_map(|row| Some((with_tail(row)?, row))).unzip();
            replay_packs(&self.reader, packs, &mut tails, &mut |_, _| {}).await?;
            for (tail, row) in tails.into_iter().zip(rows) {
                row.active = Some(tail.segment.as_active());
                self.doubts.extend(tail.doubt.map(|doubt| (row.partition, doubt)));
            }
        }
        Ok(())
    }

    /// Checks both copies of the index of every pack.
    pub(super) async fn index_faults(&self) -> Result<Vec<Fault>, DiskError> {
        let mut faults = Vec::new();
        for pack in self.shards.iter().flat_map(|shard| &shard.packs) {
            match self.reader.find_damaged_copy(pack).await {
                Ok(found) => faults.extend(found.map(|range| Fault {
                    path: pack.path.clone(),
                    positions: Some(Position(range.start)..Position(range.end)),
                    kind: FaultKind::IndexCopy,
                })),
                // The partitions that have records in it report the pack.
                Err(error) if error.is_missing() => {}
                Err(error) if error.is_out_of_files() => return Err(error),
                Err(error) => faults.push(Fault {
                    path: pack.path.clone(),
                    positions: None,
                    kind: FaultKind::SegmentUnreadable { reason: error.to_string() },
                }),
            }
        }
        Ok(faults)
    }

    pub(super) fn doubt(&self, partition: &PartitionId) -> Option<DamagedRange> {
        self.doubts.get(partition).cloned()
    }

    /// Reads the next batches of a packed segment, at least one.
    pub(super) async fn read(
        &self,
        partition: &PartitionId,
        segment: &ClosedSegment,
        offsets: Range<Offset>,
    ) -> Result<Vec<StoredBatch>, SegmentReadError> {
        let shard = self.shard_of.get(partition).map(|shard| &self.shards[*shard]);
        let times = segment.first_time..=segment.last_time;
        let read = PackedRead { segment: segment.segment, times, offsets, bytes_max: READ_BYTES };
        let packs = read.candidates(shard.map_or(&[], |shard| &shard.packs));
        let directory = shard.map_or(Path::new(""), |it| &it.directory);
        Ok(read.read(&self.reader, &packs, directory).await?.0.decode())
    }
}

pub(super) struct CountShards;

impl Task for CountShards {
    type Output = Option<usize>;

    async fn run(
        self,
        disk: AnyDisk,
        runtime: Rc<dyn Runtime>,
        directory: &Path,
    ) -> Result<Option<usize>, OfflineError> {
        let layout = Layout::find(&FileIo::new(&disk, &runtime, None), directory).await?;
        Ok(layout.map(|layout| layout.shards as usize))
    }
}

impl From<SharedError> for OfflineError {
    fn from(error: SharedError) -> OfflineError {
        match error {
            SharedError::Disk(error) => OfflineError::Disk(error),
            SharedError::Invalid {
                path,
                source: source @ FormatError::NewerVersion { .. },
                ..
            } => OfflineError::NewerVersion { path, source },
            SharedError::Invalid { path, source, .. } => {
                OfflineError::Checkpoint { path, reason: source.to_string() }
            }
        }
    }
}
