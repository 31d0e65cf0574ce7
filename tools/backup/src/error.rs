//! The error of all calls.

use std::error::Error;
use std::fmt::Display;

use palisade_object_store::{OpenError, StoreError};

use crate::Summary;

/// Why a call has failed. No backup and no earlier stream was damaged by it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The call cannot be carried out as it was asked.
    #[error("{0}")]
    Refused(String),
    /// An object is missing, damaged, or from another backup.
    #[error("the object {name} {problem}")]
    BadObject {
        /// Its name within the archive.
        name: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The archive's storage, the cluster or the engine has failed. The call can be repeated.
    #[error("{step}")]
    Failed {
        /// What could not be done.
        step: String,
        /// The cause.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The backup was written, but lacks streams that could not be read. Its notes say why.
    #[error("backup {} lacks {}", saved.id, saved.omitted.join(", "))]
    Incomplete {
        /// The backup, which can be restored like any other.
        saved: Box<Summary>,
    },
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> BackupError {
        BackupError::Failed { step: error.to_string(), source: error.source }
    }
}

impl From<OpenError> for BackupError {
    fn from(error: OpenError) -> BackupError {
        match error {
            OpenError::Client(error) => error.into(),
            refusal => BackupError::Refused(refusal.to_string()),
        }
    }
}

/// Returns an error's message with those of its causes.
pub(crate) fn describe(error: &BackupError) -> String {
    let chain = std::iter::successors(Some(error as &dyn Error), |it| (*it).source());
    Vec::from_iter(chain.map(ToString::to_string)).join(": ")
}

impl BackupError {
    pub(crate) fn in_backup(mut self, id: &str) -> BackupError {
        if let BackupError::BadObject { problem, .. } = &mut self {
            *problem = format!(
                "of backup {id} {problem}; delete this object if it exists, create a new backup, \
                 and prune the older backups"
            );
        }
        self
    }

    pub(crate) fn bad_object(name: &str, problem: impl Display) -> BackupError {
        BackupError::BadObject { name: name.to_owned(), problem: problem.to_string() }
    }
}

pub(crate) trait Context<T> {
    fn cannot(self, verb: &str, what: impl Display) -> crate::Result<T>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> Context<T> for Result<T, E> {
    fn cannot(self, verb: &str, what: impl Display) -> crate::Result<T> {
        self.map_err(|error| BackupError::Failed {
            step: format!("cannot {verb} {what}"),
            source: error.into(),
        })
    }
}
