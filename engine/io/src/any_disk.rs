//! One type for every [`Disk`](disk::Disk), so that the code above `io` is compiled only once.

use std::any::Any;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use palisade_engine_format::id::BootId;

use super::any_file::{AnyFile, Call};
use super::arena::Arena;
use super::disk;
use super::disk::{DirectoryEntry, DiskError, DiskSpace, Listed, OpenMode};
use super::failed_syncs::FailedSyncs;
use super::ring::{RingDisk, RingFile};

/// A disk of any type. Each asynchronous call allocates its future, except the ring's
/// `sync_in_place`, which appends wait for.
#[derive(Clone, Debug)]
pub struct AnyDisk(Rc<dyn DynDisk>);

impl AnyDisk {
    pub fn new(disk: impl disk::Disk) -> AnyDisk {
        AnyDisk(Rc::new(disk))
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would hide the disk's own method")]
impl disk::Disk for AnyDisk {
    type File = AnyFile;

    #[inline]
    fn arena(&self) -> &Arena {
        self.0.arena()
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        self.0.failed_syncs()
    }

    fn boot(&self) -> Option<BootId> {
        self.0.boot()
    }

    async fn wait_for_writes(&self, path: &Path) -> Result<(), DiskError> {
        self.0.wait_for_writes(path).await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> Result<AnyFile, DiskError> {
        self.0.open(path, mode).await
    }

    async fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.0.create_directory(path).await
    }

    async fn read_file(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        self.0.read_file(path).await
    }

    async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        self.0.list(path).await
    }

    async fn list_all(&self, directories: Vec<PathBuf>) -> Result<Vec<Listed>, DiskError> {
        self.0.list_all(directories).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.0.rename(from, to).await
    }

    async fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.0.link(from, to).await
    }

    async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.0.remove(path).await
    }

    async fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.0.remove_directory(path).await
    }

    async fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.0.sync_directory(path).await
    }

    async fn sync_all(&self, files: Vec<PathBuf>) -> Result<(), DiskError> {
        self.0.sync_all(files).await
    }

    async fn sync_in_place(&self, files: &[AnyFile]) -> Result<(), DiskError> {
        if (&*self.0 as &dyn Any).is::<RingDisk>() {
            RingFile::sync_in_place(files, AnyFile::downcast).await
        } else {
            self.0.sync_in_place(files).await
        }
    }

    async fn space(&self, path: &Path) -> Result<DiskSpace, DiskError> {
        self.0.space(path).await
    }
}

/// [`Disk`](disk::Disk) as a trait object.
trait DynDisk: Any + Debug {
    fn arena(&self) -> &Arena;
    fn failed_syncs(&self) -> &FailedSyncs;
    fn boot(&self) -> Option<BootId>;
    fn wait_for_writes<'a>(&'a self, path: &'a Path) -> Call<'a, ()>;
    fn open<'a>(&'a self, path: &'a Path, mode: OpenMode) -> Call<'a, AnyFile>;
    fn create_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()>;
    fn read_file<'a>(&'a self, path: &'a Path) -> Call<'a, Vec<u8>>;
    fn list<'a>(&'a self, path: &'a Path) -> Call<'a, Vec<DirectoryEntry>>;
    fn list_all(&self, directories: Vec<PathBuf>) -> Call<'_, Vec<Listed>>;
    fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> Call<'a, ()>;
    fn link<'a>(&'a self, from: &'a Path, to: &'a Path) -> Call<'a, ()>;
    fn remove<'a>(&'a self, path: &'a Path) -> Call<'a, ()>;
    fn remove_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()>;
    fn sync_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()>;
    fn sync_all(&self, files: Vec<PathBuf>) -> Call<'_, ()>;
    fn sync_in_place<'a>(&'a self, files: &'a [AnyFile]) -> Call<'a, ()>;
    fn space<'a>(&'a self, path: &'a Path) -> Call<'a, DiskSpace>;
}

impl<D: disk::Disk> DynDisk for D {
    #[inline]
    fn arena(&self) -> &Arena {
        disk::Disk::arena(self)
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        disk::Disk::failed_syncs(self)
    }

    fn boot(&self) -> Option<BootId> {
        disk::Disk::boot(self)
    }

    fn wait_for_writes<'a>(&'a self, path: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::wait_for_writes(self, path))
    }

    fn open<'a>(&'a self, path: &'a Path, mode: OpenMode) -> Call<'a, AnyFile> {
        Box::pin(async move { disk::Disk::open(self, path, mode).await.map(AnyFile::new) })
    }

    fn create_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::create_directory(self, path))
    }

    fn read_file<'a>(&'a self, path: &'a Path) -> Call<'a, Vec<u8>> {
        Box::pin(disk::Disk::read_file(self, path))
    }

    fn list<'a>(&'a self, path: &'a Path) -> Call<'a, Vec<DirectoryEntry>> {
        Box::pin(disk::Disk::list(self, path))
    }

    fn list_all(&self, directories: Vec<PathBuf>) -> Call<'_, Vec<Listed>> {
        Box::pin(disk::Disk::list_all(self, directories))
    }

    fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::rename(self, from, to))
    }

    fn link<'a>(&'a self, from: &'a Path, to: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::link(self, from, to))
    }

    fn remove<'a>(&'a self, path: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::remove(self, path))
    }

    fn remove_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::remove_directory(self, path))
    }

    fn sync_directory<'a>(&'a self, path: &'a Path) -> Call<'a, ()> {
        Box::pin(disk::Disk::sync_directory(self, path))
    }

    fn sync_all(&self, files: Vec<PathBuf>) -> Call<'_, ()> {
        Box::pin(disk::Disk::sync_all(self, files))
    }

    fn sync_in_place<'a>(&'a self, files: &'a [AnyFile]) -> Call<'a, ()> {
        let files: Vec<D::File> = files.iter().map(AnyFile::downcast).cloned().collect();
        Box::pin(async move { disk::Disk::sync_in_place(self, &files).await })
    }

    fn space<'a>(&'a self, path: &'a Path) -> Call<'a, DiskSpace> {
        Box::pin(disk::Disk::space(self, path))
    }
}
