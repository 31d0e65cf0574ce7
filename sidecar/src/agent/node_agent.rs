//! `NodeAgent`: one running node, with a thread for its session and one for its lease.
//!
//! Neither is a shard, and the lease thread does nothing but renew: no load of any kind delays it.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use palisade_engine::engine::{CloseReport, Engine, EngineMetrics};

use tokio::sync::{mpsc, oneshot};

use super::addresses::Addresses;
use super::admin::source::NodeAdmin;
use super::admin::status::node_status;
use super::assignments::apply_loop;
use super::config::{NodeConfig, NodeError, NodeOptions};
use super::context::NodeContext;
use super::data::owner_lookup;
use super::data::owner_lookup::OwnerLookups;
use super::directory::{DataDirectory, rollback};
use super::lifecycle::Phase;
use super::peers::refresh;
use super::session::{control, lease, quorum_watch};
use super::sync::lock;
use super::wiring::Components;
use super::{health, self_election};
use crate::admin::AdminServer;
use crate::status::node::NodeStatus;
use crate::stop_flag::raised;

/// How long a node that stops waits for its clients to take their answers.
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// A running node. Cheap to clone; dropping the last clone stops it in the background.
#[derive(Clone, Debug)]
pub struct NodeAgent {
    running: Arc<Running>,
}

#[derive(Debug)]
struct Running {
    node: Arc<Components>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    stopped: Mutex<Option<oneshot::Receiver<StopReport>>>,
}

/// What a node did when it stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopReport {
    /// Epochs given back before the engine closed.
    pub released: usize,
    /// How the engine closed; `None` if it had not been opened, or not in order.
    pub closed: Option<CloseReport>,
}

impl NodeAgent {
    /// Starts a node: takes its data directory, opens the engine if the node has been in a cluster before,
    /// and goes on to find the voters in the background.
    ///
    /// A node that was never admitted opens its engine after its first contact. Neither start needs a
    /// majority: what cannot be reached is tried again for as long as the node runs.
    ///
    /// # Errors
    ///
    /// [`NodeError`]: the directory is in use, another node's or another cluster's, or the engine does not
    /// open. Nothing is left running.
    pub async fn start(config: NodeConfig) -> Result<NodeAgent, NodeError> {
        NodeAgent::start_with(config, NodeOptions::default()).await
    }

    /// Starts a node like [`start`](Self::start), with further settings.
    ///
    /// # Errors
    ///
    /// As [`start`](Self::start). [`NodeError::Config`]: an advertised address is not `host:port`.
    pub async fn start_with(
        config: NodeConfig,
        options: NodeOptions,
    ) -> Result<NodeAgent, NodeError> {
        check(&config, &options)?;
        let (directory, name) = (config.data_directory.clone(), config.name.clone());
        let taking = tokio::task::spawn_blocking(move || DataDirectory::open(&directory, &name));
        let Ok(directory) = taking.await else { return Err(NodeError::Stopped) };
        let directory = directory?;
        let (admin, admin_address) = bind_admin(config.admin_listen)?;
        let addresses = Addresses::new(options, config.listen, admin_address);
        let (lookups, asked) = OwnerLookups::new();
        let node =
            Arc::new(Components::new(NodeContext::new(config, directory, addresses), lookups));
        let (started, starting) = oneshot::channel();
        let (stopped, stopping) = oneshot::channel();
        let of_session = node.clone();
        let session = spawn("palisade-agent", move || {
            run_session(&of_session, admin, asked, started, stopped);
        })?;
        let running = Running {
            node: node.clone(),
            threads: Mutex::new(vec![session]),
            stopped: Mutex::new(Some(stopping)),
        };
        let agent = NodeAgent { running: Arc::new(running) };
        let lease = spawn("palisade-lease", move || {
            block_on(lease::run(node.lease_renewer()));
        })?;
        lock(&agent.running.threads).push(lease);
        match starting.await {
            Ok(Ok(())) => Ok(agent),
            Ok(Err(error)) => Err(error),
            Err(_ended) => Err(NodeError::Stopped),
        }
    }

    /// Waits until the node has a session, has taken up its grants and holds a usable lease.
    ///
    /// # Errors
    ///
    /// [`NodeError::NotReady`] after `deadline`, with what it waits for: it goes on trying. Any other: it has
    /// given up.
    pub async fn ready(&self, deadline: Duration) -> Result<(), NodeError> {
        let mut phase = self.running.node.context.lifecycle().watch_phase();
        let outcome = tokio::time::timeout(deadline, async {
            loop {
                let now = phase.borrow_and_update().clone();
                match now {
                    Phase::Failed(error) => return Err(error),
                    Phase::Serving if self.status().lease.is_usable => return Ok(()),
                    _ => {}
                }
                // A lease comes without a change of phase, so the look is repeated now and then.
                let pause = self.running.node.context.timings().renew / 4;
                drop(tokio::time::timeout(pause, phase.changed()).await);
            }
        });
        match outcome.await {
            Ok(outcome) => outcome,
            Err(_elapsed) => Err(NodeError::NotReady {
                waited_ms: u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX),
                reason: self.status().reason.unwrap_or_else(|| "no usable lease yet".to_owned()),
            }),
        }
    }

    /// Waits until the node has given up, and returns why: the cluster refuses it for good, for example. What it owned
    /// is given back by then; it serves nothing any more and is to be stopped.
    pub async fn failed(&self) -> NodeError {
        let mut phase = self.running.node.context.lifecycle().watch_phase();
        match phase.wait_for(|phase| matches!(phase, Phase::Failed(_))).await.as_deref() {
            Ok(Phase::Failed(error)) => error.clone(),
            _ => NodeError::Stopped,
        }
    }

    /// What the node says of itself now.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        node_status(&self.running.node)
    }

    /// The counters of the node's shards; none before the engine is open.
    #[must_use]
    pub fn metrics(&self) -> EngineMetrics {
        self.running.node.context.engine().map(Engine::metrics).unwrap_or_default()
    }

    /// Where clients connect, once the port is open.
    #[must_use]
    pub fn data_address(&self) -> Option<SocketAddr> {
        self.running.node.context.addresses().bound_data()
    }

    /// Where the admin API listens.
    #[must_use]
    pub fn admin_address(&self) -> SocketAddr {
        self.running.node.context.addresses().bound_admin()
    }

    /// The node's engine, once it is open: for those who serve its records themselves.
    #[must_use]
    pub fn engine(&self) -> Option<Engine> {
        self.running.node.context.engine().cloned()
    }

    /// Stops the node in order: takes no more requests, answers those it took, gives back its epochs and its
    /// lease, and closes the engine.
    ///
    /// # Errors
    ///
    /// [`NodeError::Stopped`]: it had been stopped, or its thread had ended.
    pub async fn stop(&self) -> Result<StopReport, NodeError> {
        self.running.node.context.lifecycle().stop();
        let stopped = lock(&self.running.stopped).take().ok_or(NodeError::Stopped)?;
        let report =
            stopped.await.map_err(|_ended: oneshot::error::RecvError| NodeError::Stopped)?;
        let threads = std::mem::take(&mut *lock(&self.running.threads));
        let joining = tokio::task::spawn_blocking(move || {
            threads.into_iter().filter_map(|thread| thread.join().err()).count()
        });
        match joining.await {
            Ok(0) => Ok(report),
            _ => Err(NodeError::Stopped),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.node.context.lifecycle().stop();
    }
}

/// Opens the engine, under a new storage id if the directory turns out to be an old copy.
async fn open(node: &Components) -> Result<(), NodeError> {
    refresh::recall(&node.context, &node.peers);
    rollback::check_before_opening(&node.context, &node.peers).await?;
    node.engine_starter().open_once().await
}

/// Takes the admin port before anything else starts, so that the node can say from there what it waits for.
fn bind_admin(address: SocketAddr) -> Result<(std::net::TcpListener, SocketAddr), NodeError> {
    let bind = || {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let bound = listener.local_addr()?;
        Ok((listener, bound))
    };
    bind().map_err(|error: std::io::Error| cannot_listen(address, &error))
}

fn cannot_listen(address: SocketAddr, error: &std::io::Error) -> NodeError {
    NodeError::Listen { address, reason: error.to_string() }
}

fn check(config: &NodeConfig, options: &NodeOptions) -> Result<(), NodeError> {
    for address in [&options.advertise, &options.advertise_admin].into_iter().flatten() {
        let checked = crate::state::name::check_address(address);
        checked.map_err(|refusal| NodeError::Config { what: refusal.to_string() })?;
    }
    if config.sidecars.is_empty() {
        let what = "no voter is configured; name at least one".to_owned();
        return Err(NodeError::Config { what });
    }
    if config.name.is_empty() || config.name.len() > crate::wire::hello::NAME_BYTES_MAX {
        let what = format!("the node name {:?} is empty or too long", config.name);
        return Err(NodeError::Config { what });
    }
    Ok(())
}

fn spawn(name: &str, main: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, NodeError> {
    let builder = std::thread::Builder::new().name(name.to_owned());
    builder.spawn(main).map_err(|source| NodeError::Thread(Arc::new(source)))
}

fn block_on(main: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => runtime.block_on(main),
        Err(error) => tracing::error!(%error, "a thread of the node has no runtime"),
    }
}

/// The main of the session thread: opens what is known already, serves until told to stop, closes.
fn run_session(
    node: &Arc<Components>,
    admin: std::net::TcpListener,
    asked: mpsc::Receiver<owner_lookup::Question>,
    started: oneshot::Sender<Result<(), NodeError>>,
    stopped: oneshot::Sender<StopReport>,
) {
    block_on(async {
        let source = Arc::new(NodeAdmin::new(node.clone()));
        let admin = tokio::net::TcpListener::from_std(admin)
            .and_then(|listener| AdminServer::start_on(listener, source));
        let opened = match &admin {
            Ok(_serving) => open(node).await,
            Err(error) => Err(cannot_listen(node.context.addresses().bound_admin(), error)),
        };
        let is_open = opened.is_ok();
        let is_wanted = started.send(opened).is_ok();
        if is_open && is_wanted {
            let mut stopping = node.context.lifecycle().watch_stop();
            let context = &node.context;
            let measure_load = || node.load.tick(context, &node.connections);
            let serving = async {
                tokio::join!(
                    health::run(node.health_monitor()),
                    control::run(node.control_session()),
                    owner_lookup::run(context, &node.quorum, asked),
                    quorum_watch::run(context, &node.quorum, measure_load),
                    refresh::run(context, &node.peers),
                    rollback::run(context.clone(), &node.peers),
                    self_election::run(node.self_election())
                );
            };
            // A node that gave up keeps its threads until it is stopped, to say why.
            serving.await;
            raised(&mut stopping).await;
        }
        node.context.lifecycle().stop();
        let report = close(node).await;
        if let Ok(admin) = admin {
            admin.stop().await;
        }
        // Whoever dropped the node does not ask how it went.
        drop(stopped.send(report));
    });
}

async fn close(node: &Components) -> StopReport {
    // A session has done that already, and told the voters. Without one there is nobody to tell.
    apply_loop::release_all(&node.context, &node.assignments).await;
    let released = node.assignments.released();
    let Some(engine) = node.context.engine() else { return StopReport::default() };

    let answered = tokio::time::timeout(ANSWER_WAIT, node.connections.clients_closed());
    if answered.await.is_err() {
        tracing::warn!("closing the engine with connections that still wait for answers");
    }
    let closed = match engine.close().await {
        Ok(report) => Some(report),
        Err(error) => {
            tracing::error!(%error, "the engine did not close in order");
            None
        }
    };
    StopReport { released, closed }
}
