//! A separate runtime for slow work, such as large admin listings and pushes to a thousand nodes.
//! Leases, heartbeats and Raft run on the caller's runtime and never wait behind that work.

use palisade_sidecar_metadata::host::task::start_runtime;
use tokio::runtime::{Handle, Runtime};

/// Two threads, so that one can serve short requests while the other builds a long listing.
const THREADS: usize = 2;

/// A runtime that can be dropped in any context, which cancels its tasks.
#[derive(Debug)]
pub(crate) struct SideRuntime {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl SideRuntime {
    /// Starts the threads. If that fails, the work runs on the current runtime instead.
    pub(crate) fn start() -> SideRuntime {
        let runtime = start_runtime("palisade-side", THREADS).unwrap_or_else(|error| {
            tracing::error!(%error, "could not start the threads for pushes and the admin API");
            None
        });
        let handle = runtime.as_ref().map_or_else(Handle::current, |it| it.handle().clone());
        SideRuntime { runtime, handle }
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for SideRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
