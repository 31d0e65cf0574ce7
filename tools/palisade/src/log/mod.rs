//! `palisade log`: the commands that work directly on a data directory. Each has its own file.

pub(crate) mod append;
pub(crate) mod delete;
pub(crate) mod kept;
mod printer;
pub(crate) mod read;
pub(crate) mod repair;
pub(crate) mod show;
pub(crate) mod verify;

use std::io::{self, BufWriter, StdoutLock, Write};
use std::path::Path;

use anyhow::{Context, anyhow};
use palisade_cli::{DiskArgs, Io};
use palisade_engine::error::OpenError;
use palisade_engine::id::PartitionName;
use palisade_engine::offline::OfflineError;
use palisade_engine::{Engine, EngineBuilder, offline};

use crate::outcome::{Refusal, UsageError, is_refusal};

/// Opens a directory as a standalone engine. This runs crash recovery if needed.
fn open_standalone(directory: &Path, io: Io, disk: DiskArgs) -> anyhow::Result<Engine> {
    open_engine(directory, builder_of(directory, disk).io(io.into()))
}

/// Returns a builder that keeps the directory's shard count, because another count would copy its
/// packs. A directory without packs gets one shard.
fn builder_of(directory: &Path, disk: DiskArgs) -> EngineBuilder {
    // The directory may not exist yet. Opening it reports any other error.
    let shards = offline::shard_count(directory).ok().flatten();
    Engine::builder(directory)
        .shards(shards.unwrap_or(1))
        .allow_unflushed_syncs(disk.allow_unflushed_syncs)
}

/// Opens a directory. If it is in use, belongs to another cluster or cannot be written, the error
/// is a refusal.
fn open_engine(directory: &Path, builder: EngineBuilder) -> anyhow::Result<Engine> {
    palisade_engine::io::raise_open_files();
    builder.open().map_err(|error| {
        if let OpenError::UnflushedSyncs(unflushed) = &error {
            anyhow!(Refusal::of_unflushed(unflushed))
        } else if is_refusal(&error) {
            anyhow!(Refusal(error.to_string()))
        } else {
            anyhow!(error).context(format!("opening {}", directory.display()))
        }
    })
}

/// Prints a report. A reader that closes the pipe early, as `head` does, does not change the exit
/// code.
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

/// Wraps an error of an offline read in the error type that selects its exit code.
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
