//! The empty file `running`, which only a graceful stop removes. It tells a start whether the run
//! before it has crashed. It is not synced, because only `doctor` and the reconciler depend on it.

use std::io;
use std::path::PathBuf;

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::Mode;
use palisade_sidecar_metadata::host::task::spawn_blocking;

use super::context::NodeContext;

const FILE_NAME: &str = "running";

/// Creates the file, and returns whether it was there already.
pub(super) async fn set(context: &NodeContext) -> bool {
    with_file(context, |path| {
        let was_there = host::files().exists(&path)?;
        host::files().open(&path, Mode::Update).map(|_| was_there)
    })
    .await
}

pub(super) async fn clear(context: &NodeContext) {
    with_file(context, |path| host::files().remove(&path)).await;
}

async fn with_file<T: Default + Send + 'static>(
    context: &NodeContext,
    call: fn(PathBuf) -> io::Result<T>,
) -> T {
    let path = context.config().data_directory.join(FILE_NAME);
    let ended = spawn_blocking(move || call(path)).await.unwrap_or_else(|error| Err(error.into()));
    ended.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot update the file `running`, so crashes may be miscounted");
        T::default()
    })
}
