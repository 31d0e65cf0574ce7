//! The simulated machine's disk, for a broker that opens its engine itself.

use std::io;
use std::rc::Rc;

use palisade_engine::{Engine, EngineConfig};
use palisade_sidecar_metadata::host::{self, SimulatedHost};

use crate::Error;

/// Opens an engine on this simulated machine, for a broker with its own coordinator. Use it in
/// place of [`Engine::open`].
///
/// # Errors
///
/// Those of [`Engine::open`], or no simulation runs on this thread.
pub async fn open_engine(config: EngineConfig) -> Result<Engine, Error> {
    let files = current_host()?.files();
    files.create_directories(&config.data_directory)?;
    config.data_directory.ancestors().try_for_each(|it| files.sync_directory(it))?;
    let environment = |_| current_host().map(|host| host.environment(config.arena_bytes));
    let environments = (0..config.shards.max(1)).map(environment).collect::<Result<_, _>>()?;
    Ok(Engine::open_on(environments, config).await?)
}

fn current_host() -> io::Result<Rc<dyn SimulatedHost>> {
    host::simulated().ok_or_else(|| io::Error::other("this works only inside a `Simulation`"))
}
