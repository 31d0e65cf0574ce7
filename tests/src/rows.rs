//! Reads the rows of a data directory's tables, and turns them back into the files of format 1.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use palisade_engine::PartitionId;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine_format::{
    Checkpoint, DirectoryMode, Identity, SlotWrite, encode_copy_list, place_checkpoint,
};
use palisade_engine_simulation::{Fault, FaultKind};

use crate::world::World;

/// A fault for the next write of a commit.
#[must_use]
pub fn table_write(kind: FaultKind) -> Fault {
    Fault::new(DiskOperation::Write, kind).with_extension("table")
}

/// The newest row of each partition that the tables among `files` have ever had.
pub fn rows_in(
    files: &[PathBuf],
    read: impl Fn(&Path) -> Vec<u8>,
) -> BTreeMap<PartitionId, Checkpoint> {
    let mut rows = Vec::new();
    for path in files.iter().filter(|path| path.extension().is_some_and(|it| it == "table")) {
        let table = read(path);
        let starts = (0..table.len()).filter(|at| table[*at..].starts_with(b"PCKP"));
        rows.extend(starts.filter_map(|at| Checkpoint::decode(&table[at..]).ok()));
    }
    rows.sort_by_key(|row| row.sequence);
    rows.into_iter().map(|row| (row.partition, row)).collect()
}

/// The row of the only partition.
#[must_use]
pub fn only_row(world: &impl World) -> Checkpoint {
    let mut rows = rows_in(&world.files(), |path| world.read_file(path));
    assert_eq!(rows.len(), 1, "{rows:?}");
    rows.pop_first().expect("there is one").1
}

/// The content of a checkpoint file whose newest slot has the sequence after that of `checkpoint`.
#[must_use]
pub fn checkpoint_file(checkpoint: &Checkpoint) -> Vec<u8> {
    match place_checkpoint(checkpoint, 0) {
        SlotWrite::NewFile { bytes } => bytes,
        SlotWrite::InPlace { .. } => unreachable!("there is no file yet"),
    }
}

/// Makes a data directory without packed segments what release 0.1.0 would have left: checkpoint
/// files, and on a cluster node a replica list. Returns the checkpoint files.
pub fn convert_to_format_1(world: &impl World) -> Vec<PathBuf> {
    let files = world.files();
    let identity_path = files.iter().find(|path| path.ends_with("identity")).expect("it exists");
    let directory = identity_path.parent().expect("a file has a directory");
    let identity = Identity::decode(&world.read_file(identity_path)).expect("it is intact");
    let rows = rows_in(&files, |path| world.read_file(path));
    world.remove_tree(&directory.join("shared"));
    world.overwrite(identity_path, 0, &identity.encode());
    if identity.mode != DirectoryMode::Standalone {
        let list = rows.iter().map(|(id, row)| (*id, row.loss_generation)).collect();
        world.create_file(&directory.join("copies/0-of-1.list"), &encode_copy_list(&list));
    }
    let write = |row: &Checkpoint| {
        assert!(row.active.is_none_or(|active| !active.is_packed()), "{row:?}");
        let path = directory.join(format!("streams/{}/checkpoint", row.partition));
        world.create_file(&path, &checkpoint_file(row));
        path
    };
    rows.values().map(write).collect()
}
