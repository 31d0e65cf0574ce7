//! The directories under `shared/`: `<generation>.<shards>/<shard>/` holds one shard's table and
//! packs. Each change of the shard count makes a new generation, and the highest one is current.
//!
//! A shard without a table has the file `<shard>.unused` beside its directory. So a table that has
//! been lost is never mistaken for an empty one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_format::pack::PackId;
use palisade_engine_format::{IDENTITY, Identity};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use tokio::sync::Mutex;

use super::file_io::FileIo;
use super::parent_syncs::ParentSyncs;

/// The subdirectory of the data directory that holds the tables and packs.
pub const SHARED: &str = "shared";

/// The error text for a data directory whose identity announces a layout that is not there.
pub const SHARED_IS_GONE: &str =
    "the tables and packs are missing; restore them, or start with an empty data directory";

/// The extension of a layout that is still being built.
pub(crate) const UNFINISHED: &str = "new";

/// The extension of the file that marks a shard without a table.
pub(crate) const UNUSED: &str = "unused";

const PACK_EXTENSION: &str = ".pack";

/// One division of the partitions among shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    pub(crate) generation: u64,
    pub shards: u32,
}

impl Layout {
    /// The layout of a data directory that has none yet.
    pub fn first(shards: usize) -> Layout {
        Layout { generation: 1, shards: u32::try_from(shards).expect("there are few shards") }
    }

    pub fn parse(name: &str) -> Option<Layout> {
        let (generation, shards) = name.split_once('.')?;
        let layout = Layout { generation: generation.parse().ok()?, shards: shards.parse().ok()? };
        let is_plausible = (1..=1024).contains(&layout.shards) && layout.generation < u64::MAX;
        is_plausible.then_some(layout)
    }

    /// Finds the current layout, if there is one.
    pub fn find<'a>(
        io: &'a FileIo,
        data_directory: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Option<Layout>, DiskError>> {
        Box::pin(async move {
            let names = io.list(&data_directory.join(SHARED)).await?.unwrap_or_default();
            Ok(names.iter().filter_map(|name| Layout::parse(name)).max())
        })
    }

    pub(crate) fn path(self, data_directory: &Path) -> PathBuf {
        data_directory.join(SHARED).join(format!("{}.{}", self.generation, self.shards))
    }

    pub fn shard(self, data_directory: &Path, shard: u32) -> ShardDirectory {
        self.shard_in(&self.path(data_directory), shard)
    }

    pub(crate) fn shard_in(self, root: &Path, shard: u32) -> ShardDirectory {
        let path = root.join(shard.to_string());
        ShardDirectory { path, shard, shards: self.shards, creation: Arc::default() }
    }
}

/// The directory of one shard's table and packs.
#[derive(Clone, Debug)]
pub struct ShardDirectory {
    pub path: PathBuf,
    pub(crate) shard: u32,
    pub(crate) shards: u32,
    /// Held during [`create`](Self::create). The shards of an engine share it, because each may
    /// create the layout and rewrite the identity.
    pub creation: Arc<Mutex<ParentSyncs>>,
}

impl ShardDirectory {
    /// The shard's index, and the number of shards.
    pub fn shard_and_count(&self) -> (u32, u32) {
        (self.shard, self.shards)
    }

    /// The two copies of the table.
    pub(crate) fn table_paths(&self) -> [PathBuf; 2] {
        ["a.table", "b.table"].map(|name| self.path.join(name))
    }

    pub(crate) fn pack_path(&self, pack: PackId) -> PathBuf {
        self.path.join(format!("{pack}{PACK_EXTENSION}"))
    }

    /// The pack that a file in this directory holds, if any.
    pub(crate) fn pack_of(name: &str) -> Option<PackId> {
        let digits = name.strip_suffix(PACK_EXTENSION).filter(|digits| digits.len() == 16)?;
        u64::from_str_radix(digits, 16).ok().map(PackId)
    }

    fn layout_path(&self) -> &Path {
        self.path.parent().expect("a shard's directory is in that of its layout")
    }

    /// Returns whether the shard has never committed anything.
    pub(crate) async fn is_unused(&self, io: &FileIo) -> Result<bool, DiskError> {
        let names = io.list(self.layout_path()).await?;
        Ok(names.is_none_or(|names| names.contains(&unused_name(self.shard))))
    }

    /// Durably records that the shard has a table.
    pub(crate) async fn mark_used(&self, io: &FileIo) -> Result<(), DiskError> {
        match io.disk.remove(&self.layout_path().join(unused_name(self.shard))).await {
            Ok(()) => io.sync_directory(self.layout_path()).await,
            Err(error) if error.is_missing() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Durably creates the directory, and locks out the releases that would ignore it.
    pub(crate) fn create<'a>(
        &'a self,
        io: &'a FileIo,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            let syncs = self.creation.lock().await;
            syncs.check()?;
            syncs.note(self.create_with_parents(io).await)
        })
    }

    async fn create_with_parents(&self, io: &FileIo) -> Result<(), DiskError> {
        let parents: Vec<_> = self.path.ancestors().skip(1).take(3).collect();
        let layout = parents[0];
        let shared = parents[1];
        let data_directory = parents[2];
        if io.list(layout).await?.is_none() {
            let unfinished = layout.with_added_extension(UNFINISHED);
            io.disk.create_directory(shared).await?;
            io.disk.create_directory(&unfinished).await?;
            for marker in (0..self.shards).map(|shard| unfinished.join(unused_name(shard))) {
                io.remove(&marker).await?;
                io.open(&marker, OpenMode::CreateNew).await?;
            }
            io.sync_directory(&unfinished).await?;
            io.disk.rename(&unfinished, layout).await?;
        }
        io.disk.create_directory(&self.path).await?;
        for parent in parents {
            io.sync_directory(parent).await?;
        }
        // The identity comes last, so that it proves that the layout was there.
        raise_identity(io, &data_directory.join(IDENTITY)).await
    }
}

fn unused_name(shard: u32) -> String {
    format!("{shard}.{UNUSED}")
}

/// Rewrites the identity in the version that announces `shared/`. Only bytes in its first sector
/// change, so a power cut leaves either version.
async fn raise_identity(io: &FileIo, path: &Path) -> Result<(), DiskError> {
    let file = io.open(path, OpenMode::Write).await?;
    let mut block = Vec::new();
    io.read(&file, 0..BLOCK_BYTES as u64, &mut block).await?;
    let identity = Identity::decode(&block).map_err(|source| {
        DiskError::new(DiskOperation::Read, path, None, std::io::Error::other(source))
    })?;
    if Identity::announces_shared(&block) {
        return file.sync().await;
    }
    let write = async || {
        io.write(&file, Position::ZERO, &identity.encode_shared()).await?;
        file.sync().await
    };
    io.disk.failed_syncs().repeat_if_any_fails(path, write).await
}
