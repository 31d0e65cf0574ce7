//! The virtual time and the network of one seed, on a thread of their own.

use std::fmt;
use std::net::IpAddr;
use std::rc::Rc;

use palisade_engine_io::clock::Clock as _;
use palisade_engine_simulation::network::with_byte_streams;
use palisade_engine_simulation::{
    SimulatedClock, SimulatedMachine, SimulatedNetwork, SimulatedRuntime,
};
use tokio::sync::oneshot;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::panics;
use crate::process::{Process, seeded};

/// A filter such as `info`. With it, the processes log to standard error.
const LOG_VARIABLE: &str = "PALISADE_SIMULATION_LOG";

const STACK_BYTES: usize = 16 << 20;

pub(crate) struct World {
    pub(crate) runtime: SimulatedRuntime,
    network: SimulatedNetwork,
}

impl World {
    /// Runs `main` on a new thread, so that no thread-local state carries over from another seed.
    /// A panic becomes an error.
    pub(crate) fn run<T: Send + 'static>(
        seed: u64,
        main: impl FnOnce(&Rc<World>) -> T + Send + 'static,
    ) -> Result<T, String> {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
            let runtime = SimulatedRuntime::new(seed);
            fastrand::seed(runtime.fork_random().u64(..));
            let _log = start_log(SimulatedClock::new(&runtime));
            tracing::warn!("a run of seed {seed} begins");
            seeded::with_thread_seed(|| {
                if let Err(error) = crate::confinement::confine_thread() {
                    eprintln!("real sockets, files and threads will not be detected: {error}");
                }
                panics::catch(|| {
                    main(&Rc::new(World { network: with_byte_streams(&runtime), runtime }))
                })
            })
        });
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    pub(crate) fn machine(&self, host: IpAddr) -> SimulatedMachine {
        SimulatedMachine::new(&self.runtime, &self.network, host)
    }

    /// Runs the simulation until `main` has ended, in a new process.
    pub(crate) fn block_on<T: 'static>(
        &self,
        machine: &SimulatedMachine,
        main: impl Future<Output = T> + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        let _process = Process::start(machine, "clients", async { drop(sender.send(main.await)) });
        self.runtime.block_on(result).expect("nothing kills this process")
    }
}

fn start_log(clock: SimulatedClock) -> Option<DefaultGuard> {
    // Openraft logs real times, so its lines differ in every run.
    let filter = format!("warn,openraft=off,{}", std::env::var(LOG_VARIABLE).ok()?);
    let log = tracing_subscriber::fmt().with_env_filter(filter);
    let log = log.with_timer(VirtualTime(clock)).with_ansi(false).with_writer(std::io::stderr);
    Some(tracing::subscriber::set_default(log.finish()))
}

struct VirtualTime(SimulatedClock);

impl FormatTime for VirtualTime {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        write!(out, "{:.6}", self.0.now().boottime.as_secs_f64())
    }
}
