//! `palisade bench produce` and `palisade bench consume`: measure a cluster through its data ports.

mod cluster;
pub(super) mod consume;
pub(super) mod produce;

use super::recorder::Recorder;

/// Runs one load thread's work on a runtime of its own, and records its error.
fn run_on_this_thread(recorder: &Recorder, work: impl Future<Output = anyhow::Result<()>>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    if let Err(error) =
        runtime.map_err(anyhow::Error::from).and_then(|runtime| runtime.block_on(work))
    {
        recorder.record_error(format!("{error:#}"));
    }
}
