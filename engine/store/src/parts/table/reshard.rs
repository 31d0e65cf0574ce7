//! Redistributes the tables and packs when the number of shards has changed.
//!
//! The new layout is built beside the old one, and one rename makes it current. A crash before the
//! rename leaves the old layout in use, and the next open starts again.
//!
//! Packs are renumbered, so that merges keep each segment's offsets rising. Searches tolerate the
//! disorder that release 0.2.0 left, because sorting at open would need free space and would not
//! help the offline tools.

use std::collections::HashSet;
use std::path::Path;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::PackedSegment;
use palisade_engine_format::id::PartitionId;
use palisade_engine_format::pack::{PackEntry, PackId};
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};

use super::load::{StoredTable, load_table};
use super::state::{Row, TableChange, TableState};
use super::writer::Table;
use crate::parts::files::error::SharedError;
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::{Layout, SHARED, ShardDirectory, UNFINISHED, UNUSED};
use crate::parts::pack::Pack;
use crate::parts::pack::reader::PackReader;
use crate::parts::pack::rewrite::{Rewrite, Rewritten};
use crate::parts::pack::writer::NewPack;

/// The size of both copies of a small table on a nearly full disk.
const TABLE_BYTES_MIN: u64 = 32 << 10;

/// Makes the layout of `shared/`, if there is one, match `shards`. No shard may be running.
pub fn reshard<'a>(
    io: &'a FileIo,
    data_directory: &'a Path,
    shards: usize,
    shard_of: fn(&PartitionId, usize) -> usize,
    mut random: fastrand::Rng,
) -> LocalBoxFuture<'a, Result<(), SharedError>> {
    Box::pin(async move {
        let Some(old) = Layout::find(io, data_directory).await? else { return Ok(()) };
        remove_others(io, data_directory, old).await?;
        let new = Layout { generation: old.generation + 1, ..Layout::first(shards) };
        if old.shards == new.shards {
            return Ok(());
        }
        tracing::info!(
            from = old.shards,
            to = new.shards,
            "the number of shards has changed: copying all packs"
        );
        let mut tables = Vec::new();
        for shard in 0..old.shards {
            let directory = old.shard(data_directory, shard);
            tables.extend(load_table(io, &directory).await?.map(|table| (directory, table)));
        }
        let needed_bytes = needed_bytes(io, &tables, shards).await?;
        let available_bytes = io.disk.space(data_directory).await?.available_bytes;
        let no_space = || {
            let text = format!(
                "changing from {from} to {shards} shards copies the packs, which takes at least \
             {needed_bytes} bytes, and {available_bytes} are free; the directory still opens with \
             {from}",
                from = old.shards
            );
            let source = std::io::Error::new(std::io::ErrorKind::StorageFull, text);
            DiskError::new(DiskOperation::Write, data_directory, None, source).into()
        };
        if needed_bytes > available_bytes {
            return Err(no_space());
        }
        renumber_packs(&mut tables);
        let path = new.path(data_directory);
        let unfinished = path.with_added_extension(UNFINISHED);
        io.disk.create_directory(&unfinished).await?;
        for shard in 0..new.shards {
            let is_ours = |id: &PartitionId| shard_of(id, shards) == shard as usize;
            let directory = new.shard_in(&unfinished, shard);
            if let Err(error) = build_shard(io, &tables, directory, &is_ours, &mut random).await {
                remove_others(io, data_directory, old).await?;
                let is_full = matches!(&error, SharedError::Disk(error) if error.is_full());
                return Err(if is_full { no_space() } else { error });
            }
        }
        io.disk.rename(&unfinished, &path).await?;
        Ok(remove_others(io, data_directory, new).await?)
    })
}

/// Estimates the size of the new layout: its tables, and the live runs.
async fn needed_bytes(
    io: &FileIo,
    tables: &[(ShardDirectory, StoredTable)],
    shards: usize,
) -> Result<u64, SharedError> {
    let reader = PackReader::new(io.clone());
    let mut bytes = shards as u64 * TABLE_BYTES_MIN;
    for (directory, table) in tables {
        let mut state = TableState::new(directory.clone());
        table.rows.iter().for_each(|it| state.apply(TableChange::Row(it.partition, Row::of(it))));
        let live = state.live_segments();
        for pack in table.packs.iter().map(|entry| Pack::new(directory, entry.clone())) {
            let count = |run| bytes += u64::from(live.needs(&pack, &run)) * u64::from(run.bytes);
            match reader.for_each_run(&pack, count).await {
                Err(error) if error.is_inconclusive() => return Err(error),
                // The copy reports a damaged pack.
                _ => {}
            }
        }
    }
    Ok(bytes)
}

/// Gives every pack a sequence of its own. A merged pack takes the sequence of its last input, so
/// among equal sequences it would pass packs with later records.
fn renumber_packs(tables: &mut [(ShardDirectory, StoredTable)]) {
    let mut packs: Vec<_> = tables.iter_mut().flat_map(|(_, table)| &mut table.packs).collect();
    packs.sort_by_key(|pack| pack.sequence);
    let renumber =
        |(pack, sequence): (&mut PackEntry, u64)| std::mem::replace(&mut pack.sequence, sequence);
    let old: Vec<_> = packs.into_iter().zip(1..).map(renumber).collect();
    for row in tables.iter_mut().flat_map(|(_, table)| &mut table.rows) {
        if let Some(packed) = row.active.as_ref().and_then(PackedSegment::of_active) {
            let last_pack = old.partition_point(|it| *it <= packed.last_pack) as u64;
            row.active = Some(PackedSegment { last_pack, ..packed }.as_active());
        }
    }
}

async fn build_shard(
    io: &FileIo,
    old: &[(ShardDirectory, StoredTable)],
    directory: ShardDirectory,
    is_ours: &dyn Fn(&PartitionId) -> bool,
    random: &mut fastrand::Rng,
) -> Result<(), SharedError> {
    directory.create(io).await?;
    let mut state = TableState::new(directory.clone());
    for (_, table) in old {
        let rows = table.rows.iter().filter(|row| is_ours(&row.partition));
        rows.for_each(|row| state.apply(table.tails.row(row)));
        let deleted = table.deleted.iter().filter(|id| is_ours(id));
        deleted.for_each(|id| state.apply(TableChange::Deleted(*id)));
        let lost = table.lost.iter().filter(|(id, _)| is_ours(id));
        lost.for_each(|(id, generation)| state.apply(TableChange::Lost(*id, *generation)));
    }
    let reader = PackReader::new(io.clone());
    let live = state.live_segments();
    let mut kept = HashSet::new();
    for (from, entry) in old.iter().flat_map(|(at, it)| it.packs.iter().map(move |pack| (at, pack)))
    {
        let inputs = [Rc::new(Pack::new(from, entry.clone()))];
        let output = NewPack::in_directory(&directory, PackId(random.u64(..)), entry.sequence);
        let rewrite = Rewrite { inputs: &inputs, live: &live, output, is_cancelled: &|| false };
        let entry: PackEntry = match rewrite.run(&reader).await {
            Ok(Rewritten::Pack(entry)) => entry,
            Ok(Rewritten::Nothing | Rewritten::Cancelled) => continue,
            // The pack is kept as it is. Reads keep reporting the file, and recovery the loss.
            Err(error) if error.is_damage_of(&inputs[0].path) => {
                if !kept.insert(entry.id) {
                    continue;
                }
                tracing::error!(%error, "a pack is damaged; it is linked instead of copied");
                let is_missing = matches!(error, SharedError::Disk(_));
                if !is_missing
                    && let Err(cause) =
                        io.disk.link(&inputs[0].path, &directory.pack_path(entry.id)).await
                {
                    tracing::error!(%cause, "cannot link a damaged pack");
                    return Err(error);
                }
                entry.clone()
            }
            Err(error) => return Err(error),
        };
        state.apply(TableChange::Pack(entry));
    }
    let table = Table::new(io.clone(), Rc::default(), directory, random.u64(..));
    table.restore(state, None, None);
    Ok(table.write_snapshot().await?)
}

/// Makes the name of `current` durable, and removes older and unfinished layouts.
async fn remove_others(
    io: &FileIo,
    data_directory: &Path,
    current: Layout,
) -> Result<(), DiskError> {
    let shared = data_directory.join(SHARED);
    io.sync_directory(&shared).await?;
    for name in io.list(&shared).await?.unwrap_or_default() {
        let is_older = Layout::parse(&name).is_some_and(|it| it.generation < current.generation);
        let stem = name.strip_suffix(UNFINISHED).and_then(|name| name.strip_suffix('.'));
        if !is_older && stem.and_then(Layout::parse).is_none() {
            continue;
        }
        let root = shared.join(name);
        for shard in io.list(&root).await?.unwrap_or_default() {
            let shard = root.join(shard);
            if shard.extension().is_some_and(|extension| extension == UNUSED) {
                io.remove(&shard).await?;
                continue;
            }
            for file in io.list(&shard).await?.unwrap_or_default() {
                io.remove(&shard.join(file)).await?;
            }
            io.disk.remove_directory(&shard).await?;
        }
        io.disk.remove_directory(&root).await?;
    }
    Ok(())
}
