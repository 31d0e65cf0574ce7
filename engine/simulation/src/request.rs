//! The requests of the simulated disk, their results, and the cell that delivers a result.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use palisade_engine_format::id::Position;

use crate::directories::Inode;
use palisade_engine_io::arena::{Extent, SharedExtent};
use palisade_engine_io::disk::{
    DirectoryEntry, DiskError, DiskOperation, DiskSpace, OpenMode, WriteMode,
};

/// A process's handle to an open file. A drop can happen anywhere, so it only queues the handle for
/// later cleanup.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(crate) handle: u64,
    pub(crate) inode: Inode,
    pub(crate) path: PathBuf,
    pub(crate) is_writable: bool,
    pub(crate) has_one_name: bool,
    pub(crate) is_prewritten: Cell<bool>,
    pub(crate) closed: Rc<RefCell<Vec<u64>>>,
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.closed.borrow_mut().push(self.handle);
    }
}

/// A disk operation. It owns its buffers until it completes.
#[derive(Debug)]
pub(crate) enum Request {
    Open { path: PathBuf, mode: OpenMode },
    Read { file: Rc<OpenFile>, buffer: Extent, position: Position },
    Write { file: Rc<OpenFile>, bytes: SharedExtent, position: Position, mode: WriteMode },
    Sync { file: Rc<OpenFile> },
    Length { file: Rc<OpenFile> },
    SetLength { file: Rc<OpenFile>, length_bytes: u64 },
    Allocate { file: Rc<OpenFile>, length_bytes: u64 },
    CreateDirectory { path: PathBuf },
    ReadFile { path: PathBuf },
    List { path: PathBuf },
    Rename { from: PathBuf, to: PathBuf },
    Link { from: PathBuf, to: PathBuf },
    Remove { path: PathBuf, is_directory: bool },
    SyncDirectory { path: PathBuf },
    SyncAll { files: Vec<PathBuf> },
    SyncInPlace { files: Vec<Rc<OpenFile>> },
    Space { path: PathBuf },
}

impl Request {
    pub(crate) fn operation(&self) -> DiskOperation {
        match self {
            Request::Open { .. } => DiskOperation::Open,
            Request::Read { .. } | Request::ReadFile { .. } => DiskOperation::Read,
            Request::Write { .. } => DiskOperation::Write,
            Request::Sync { .. } | Request::SyncInPlace { .. } => DiskOperation::Sync,
            Request::Length { .. } | Request::SetLength { .. } | Request::Allocate { .. } => {
                DiskOperation::Length
            }
            Request::CreateDirectory { .. } => DiskOperation::CreateDirectory,
            Request::List { .. } => DiskOperation::List,
            Request::Rename { .. } => DiskOperation::Rename,
            Request::Link { .. } => DiskOperation::Link,
            Request::Remove { .. } => DiskOperation::Remove,
            Request::SyncDirectory { .. } => DiskOperation::SyncDirectory,
            Request::SyncAll { .. } => DiskOperation::SyncAll,
            Request::Space { .. } => DiskOperation::Space,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Request::Read { file, .. }
            | Request::Write { file, .. }
            | Request::Sync { file }
            | Request::Length { file }
            | Request::Allocate { file, .. }
            | Request::SetLength { file, .. } => &file.path,
            Request::Open { path, .. }
            | Request::CreateDirectory { path }
            | Request::ReadFile { path }
            | Request::List { path }
            | Request::Rename { from: path, .. }
            | Request::Link { from: path, .. }
            | Request::Remove { path, .. }
            | Request::SyncDirectory { path }
            | Request::Space { path } => path,
            Request::SyncAll { files } => files.first().map_or(Path::new(""), PathBuf::as_path),
            Request::SyncInPlace { files } => {
                files.first().map_or(Path::new(""), |file| &file.path)
            }
        }
    }

    pub(crate) fn position(&self) -> Option<Position> {
        match self {
            Request::Read { position, .. } | Request::Write { position, .. } => Some(*position),
            _ => None,
        }
    }

    /// The inode and bytes a write covers.
    pub(crate) fn written_range(&self) -> Option<(Inode, std::ops::Range<u64>)> {
        match self {
            Request::Write { file, bytes, position, .. } => {
                Some((file.inode, position.0..position.0 + bytes.as_slice().len() as u64))
            }
            _ => None,
        }
    }
}

/// The result of a successful request.
#[derive(Debug)]
pub(crate) enum Answer {
    Done,
    Opened(OpenFile),
    Read(Extent),
    Content(Vec<u8>),
    Length(u64),
    Entries(Vec<DirectoryEntry>),
    Space(DiskSpace),
}

/// The cell that receives a result. The waiting future may already have been dropped.
#[derive(Debug, Default)]
pub(crate) struct Completion {
    answer: RefCell<Option<Result<Answer, DiskError>>>,
    waker: RefCell<Option<Waker>>,
}

impl Completion {
    pub(crate) fn fill(&self, answer: Result<Answer, DiskError>) {
        *self.answer.borrow_mut() = Some(answer);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    pub(crate) fn poll(&self, context: &mut Context<'_>) -> Poll<Result<Answer, DiskError>> {
        match self.answer.take() {
            Some(answer) => Poll::Ready(answer),
            None => {
                self.waker.replace(Some(context.waker().clone()));
                Poll::Pending
            }
        }
    }
}
