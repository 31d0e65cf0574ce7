//! `palisade log`: a data directory with no cluster on it. One file a command.

pub(crate) mod append;
pub(crate) mod kept;
pub(crate) mod read;
pub(crate) mod repair;
pub(crate) mod show;
pub(crate) mod verify;

use std::io::{self, BufWriter, StdoutLock, Write};
use std::path::Path;

use anyhow::{Context, anyhow};
use palisade_engine::Engine;
use palisade_engine::engine::{EngineBuilder, OpenError};
use palisade_engine::id::PartitionName;
use palisade_engine::offline::OfflineError;

use crate::cli::Io;
use crate::outcome::{Refusal, UsageError};

/// Opens a directory as a standalone engine of one shard, recovery included.
fn open_standalone(directory: &Path, io: Io) -> anyhow::Result<Engine> {
    open_engine(directory, Engine::builder(directory).shards(1).io(io.into()))
}

/// Opens a directory. One that belongs to somebody else, now or for good, or takes nothing, is a refusal: the text says what
/// to do.
fn open_engine(directory: &Path, builder: EngineBuilder) -> anyhow::Result<Engine> {
    builder.open().map_err(|error| match is_refusal(&error) {
        true => anyhow!(Refusal(error.to_string())),
        false => anyhow!(error).context(format!("opening {}", directory.display())),
    })
}

/// Tells whether the directory was refused as it is, with nothing changed, and not found to be broken.
pub(crate) fn is_refusal(error: &OpenError) -> bool {
    matches!(
        error,
        OpenError::OtherMode { .. }
            | OpenError::OtherCluster { .. }
            | OpenError::Locked { .. }
            | OpenError::DiskFull { .. }
            | OpenError::NotWritable { .. }
            | OpenError::NewerVersion { .. }
            | OpenError::TooFewFiles { .. }
    )
}

/// Prints a report. A reader who leaves early, as `head` does, changes nothing of what was found.
fn print(report: impl FnOnce(&mut BufWriter<StdoutLock<'_>>) -> io::Result<()>) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    match report(&mut out).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

async fn close_engine(engine: Engine) -> anyhow::Result<()> {
    engine.close().await.map(|_| ()).context("closing the data directory")
}

/// What an error of a look at a directory is to whoever asked.
fn offline_error(error: OfflineError) -> anyhow::Error {
    match error {
        OfflineError::Locked { .. } | OfflineError::NewerVersion { .. } => {
            anyhow!(Refusal(error.to_string()))
        }
        error => anyhow!(error),
    }
}

fn parse_name(text: &str) -> anyhow::Result<PartitionName> {
    text.parse().map_err(|error| anyhow!(UsageError(format!("the partition {text:?}: {error}"))))
}
