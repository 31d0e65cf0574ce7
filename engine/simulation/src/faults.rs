//! Fault injection for the simulated disk: which operation fails, on which path, when and how.
//!
//! This module only matches and counts operations. `DiskState` applies the failure.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine_io::disk::DiskOperation;

/// What happens to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// The device fails (EIO).
    Io,
    /// The device fails (EIO) and loses the unsynced writes of every file. Later syncs find nothing
    /// to do.
    CacheLost,
    /// Like `CacheLost`, but the writes are lost as the operation starts, and it reports the error
    /// that much later.
    CacheLostReportedLate(Duration),
    /// The file system is full (ENOSPC).
    NoSpace,
    /// The process has no file descriptors left (EMFILE).
    OpenFiles,
    /// The operation never resolves and never takes effect.
    Hang,
    /// The operation takes that much longer.
    Delay(Duration),
}

impl FaultKind {
    pub(crate) fn error(self) -> Option<io::Error> {
        match self {
            FaultKind::Io | FaultKind::CacheLost | FaultKind::CacheLostReportedLate(_) => {
                Some(rustix::io::Errno::IO.into())
            }
            FaultKind::NoSpace => Some(rustix::io::Errno::NOSPC.into()),
            FaultKind::OpenFiles => Some(rustix::io::Errno::MFILE.into()),
            FaultKind::Hang | FaultKind::Delay(_) => None,
        }
    }
}

/// A planned fault. By default it hits the next matching operation, once.
#[derive(Clone, Debug)]
pub struct Fault {
    operation: DiskOperation,
    kind: FaultKind,
    under: Option<PathBuf>,
    extension: Option<String>,
    spared: u64,
    repeats: bool,
}

impl Fault {
    /// Plans `kind` for the next `operation` on any path.
    #[must_use]
    pub fn new(operation: DiskOperation, kind: FaultKind) -> Fault {
        Fault { operation, kind, under: None, extension: None, spared: 0, repeats: false }
    }

    /// Restricts the fault to this path and the paths under it. An open file matches by the path
    /// that it was opened with.
    #[must_use]
    pub fn under(self, path: impl Into<PathBuf>) -> Fault {
        Fault { under: Some(path.into()), ..self }
    }

    /// Restricts the fault to files whose name ends in `.extension`.
    #[must_use]
    pub fn with_extension(self, extension: &str) -> Fault {
        Fault { extension: Some(extension.to_owned()), ..self }
    }

    /// Skips the first `spared` matching operations.
    #[must_use]
    pub fn after(self, spared: u64) -> Fault {
        Fault { spared, ..self }
    }

    /// Repeats the fault for every later matching operation.
    #[must_use]
    pub fn for_ever(self) -> Fault {
        Fault { repeats: true, ..self }
    }

    fn matches(&self, operation: DiskOperation, path: &Path) -> bool {
        self.operation == operation
            && self.under.as_ref().is_none_or(|under| path.starts_with(under))
            && self
                .extension
                .as_ref()
                .is_none_or(|extension| path.extension().is_some_and(|e| e == extension.as_str()))
    }
}

/// The pending faults.
#[derive(Debug, Default)]
pub(crate) struct FaultPlan(Vec<Fault>);

impl FaultPlan {
    pub(crate) fn add(&mut self, fault: Fault) {
        self.0.push(fault);
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the fault that hits this operation. If several match, the earliest planned one wins.
    pub(crate) fn next_match(
        &mut self,
        operation: DiskOperation,
        path: &Path,
    ) -> Option<FaultKind> {
        let matching = self.0.iter_mut().enumerate().filter(|(_, f)| f.matches(operation, path));
        for (index, fault) in matching {
            if fault.spared > 0 {
                fault.spared -= 1;
                continue;
            }
            let kind = fault.kind;
            if !fault.repeats {
                self.0.remove(index);
            }
            return Some(kind);
        }
        None
    }
}
