//! One type for every [`DiskFile`](disk::DiskFile).

use std::any::Any;
use std::fmt::Debug;
use std::path::Path;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::Position;

use super::arena::{Extent, SharedExtent};
use super::disk;
use super::disk::{DiskError, WriteMode};
use super::ring::RingFile;

/// The boxed future of a disk operation.
pub(crate) type Call<'a, T> = LocalBoxFuture<'a, Result<T, DiskError>>;

/// An open file of an [`AnyDisk`](super::AnyDisk). Reads, writes and syncs on the ring are direct
/// calls that allocate nothing. Every other operation allocates its future.
#[derive(Clone, Debug)]
pub struct AnyFile(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Ring(RingFile),
    Other(Rc<dyn DynFile>),
}

impl AnyFile {
    pub(crate) fn new(file: impl disk::DiskFile) -> AnyFile {
        match (&file as &dyn Any).downcast_ref::<RingFile>() {
            Some(file) => AnyFile(Kind::Ring(file.clone())),
            None => AnyFile(Kind::Other(Rc::new(file))),
        }
    }

    /// Returns the file as its own disk knows it.
    pub(crate) fn downcast<F: disk::DiskFile>(&self) -> &F {
        let file: &dyn Any = self.as_dyn();
        file.downcast_ref::<F>().expect("the file belongs to this disk")
    }

    fn as_dyn(&self) -> &dyn DynFile {
        match &self.0 {
            Kind::Ring(file) => file,
            Kind::Other(file) => &**file,
        }
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide the file's own method")]
impl disk::DiskFile for AnyFile {
    fn path(&self) -> &Path {
        self.as_dyn().path()
    }

    fn shares_syncs(&self) -> bool {
        self.as_dyn().shares_syncs()
    }

    fn has_one_name(&self) -> bool {
        self.as_dyn().has_one_name()
    }

    fn is_prewritten(&self) -> bool {
        self.as_dyn().is_prewritten()
    }

    fn can_allocate(&self) -> bool {
        self.as_dyn().can_allocate()
    }

    async fn write(
        &self,
        bytes: SharedExtent,
        position: Position,
        mode: WriteMode,
    ) -> Result<(), DiskError> {
        match &self.0 {
            Kind::Ring(file) => disk::DiskFile::write(file, bytes, position, mode).await,
            Kind::Other(file) => file.write(bytes, position, mode).await,
        }
    }

    async fn read(&self, buffer: Extent, position: Position) -> Result<Extent, DiskError> {
        match &self.0 {
            Kind::Ring(file) => disk::DiskFile::read(file, buffer, position).await,
            Kind::Other(file) => file.read(buffer, position).await,
        }
    }

    async fn sync(&self) -> Result<(), DiskError> {
        match &self.0 {
            Kind::Ring(file) => disk::DiskFile::sync(file).await,
            Kind::Other(file) => file.sync().await,
        }
    }

    async fn allocate(&self, length_bytes: u64) -> Result<bool, DiskError> {
        self.as_dyn().allocate(length_bytes).await
    }

    async fn length(&self) -> Result<u64, DiskError> {
        self.as_dyn().length().await
    }

    async fn set_length(&self, length_bytes: u64) -> Result<(), DiskError> {
        self.as_dyn().set_length(length_bytes).await
    }
}

/// [`DiskFile`](disk::DiskFile) as a trait object.
trait DynFile: Any + Debug {
    fn path(&self) -> &Path;
    fn shares_syncs(&self) -> bool;
    fn is_prewritten(&self) -> bool;
    fn has_one_name(&self) -> bool;
    fn can_allocate(&self) -> bool;
    fn write(&self, bytes: SharedExtent, position: Position, mode: WriteMode) -> Call<'_, ()>;
    fn read(&self, buffer: Extent, position: Position) -> Call<'_, Extent>;
    fn sync(&self) -> Call<'_, ()>;
    fn allocate(&self, length_bytes: u64) -> Call<'_, bool>;
    fn length(&self) -> Call<'_, u64>;
    fn set_length(&self, length_bytes: u64) -> Call<'_, ()>;
}

impl<F: disk::DiskFile> DynFile for F {
    fn path(&self) -> &Path {
        disk::DiskFile::path(self)
    }

    fn shares_syncs(&self) -> bool {
        disk::DiskFile::shares_syncs(self)
    }

    fn has_one_name(&self) -> bool {
        disk::DiskFile::has_one_name(self)
    }

    fn is_prewritten(&self) -> bool {
        disk::DiskFile::is_prewritten(self)
    }

    fn can_allocate(&self) -> bool {
        disk::DiskFile::can_allocate(self)
    }

    fn write(&self, bytes: SharedExtent, position: Position, mode: WriteMode) -> Call<'_, ()> {
        Box::pin(disk::DiskFile::write(self, bytes, position, mode))
    }

    fn read(&self, buffer: Extent, position: Position) -> Call<'_, Extent> {
        Box::pin(disk::DiskFile::read(self, buffer, position))
    }

    fn sync(&self) -> Call<'_, ()> {
        Box::pin(disk::DiskFile::sync(self))
    }

    fn allocate(&self, length_bytes: u64) -> Call<'_, bool> {
        Box::pin(disk::DiskFile::allocate(self, length_bytes))
    }

    fn length(&self) -> Call<'_, u64> {
        Box::pin(disk::DiskFile::length(self))
    }

    fn set_length(&self, length_bytes: u64) -> Call<'_, ()> {
        Box::pin(disk::DiskFile::set_length(self, length_bytes))
    }
}
