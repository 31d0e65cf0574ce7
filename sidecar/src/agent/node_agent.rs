//! [`NodeAgent`]: a running node, with one thread for its session and one for its lease.
//!
//! Neither thread is a shard. The lease thread only renews the lease, so load cannot delay it.

use palisade_sidecar_admin::AdminServer;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::Engine;
use palisade_engine::status::{CloseReport, EngineMetrics, SetAside, SetAsideReason};
use palisade_sidecar_metadata::host::net::DetachedListener;
use palisade_sidecar_metadata::host::task::{Thread, spawn_blocking};
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::security::Access;
use palisade_sidecar_metadata::state::name::{check_address, check_node_name};
use palisade_sidecar_metadata::state::{LabelChange, LabelTarget};
use palisade_sidecar_metadata::status::Majority;
use palisade_sidecar_metadata::status::node::NodeStatus;
use palisade_sidecar_metadata::stop_flag::raised;
use tokio::sync::{mpsc, oneshot};

use super::addresses::Addresses;
use super::admin::source::NodeAdmin;
use super::admin::status::node_status;
use super::assignments::apply_loop;
use super::assignments::reopener;
use super::assignments::restoring::RestoringStreams;
use super::config::{NodeConfig, NodeError};
use super::context::NodeContext;
use super::crash_marker;
use super::data::owner_lookup;
use super::data::owner_lookup::OwnerLookups;
use super::directory::{DataDirectory, rollback};
use super::lifecycle::Phase;
use super::peers::refresh;
use super::routing::feed::Routes;
use super::routing::labels::{self, LabelError};
use super::session::{control, lease, quorum_watch};
use super::sync::lock;
use super::users::UserCopy;
use super::wiring::Components;
use super::{health, self_election};

/// How long a stopping node waits for its clients to receive their responses.
const RESPONSE_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const RESTART_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Twice the free space below which packed partitions reject appends.
const RESTART_FREE_BYTES: u64 = 1 << 30;

/// A running node. Cheap to clone; dropping the last clone stops it in the background.
#[derive(Clone, Debug)]
pub struct NodeAgent {
    running: Arc<Running>,
}

#[derive(Debug)]
struct Running {
    node: Arc<Components>,
    threads: Mutex<Vec<Thread>>,
    stopped: Mutex<Option<oneshot::Receiver<StopReport>>>,
}

/// The result of stopping a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopReport {
    /// The number of epochs that were released before the engine closed.
    pub released: usize,
    /// The engine's close report. `None` if the engine was never opened or did not close cleanly.
    pub closed: Option<CloseReport>,
}

impl NodeAgent {
    /// Starts a node. It locks the data directory, opens the engine and connects to the voters in
    /// the background. Call [`ready`](Self::ready) to wait until the node serves.
    ///
    /// A node that has never joined a cluster opens its engine only after its first registration.
    /// This call does not need a metadata majority: the node retries for as long as it runs.
    ///
    /// # Examples
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use palisade_sidecar::{Voter, VoterConfig};
    /// use palisade_sidecar::{NodeAgent, NodeConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let directory = tempfile::tempdir()?;
    /// # let voter_address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    /// # let peers = vec![("v1".to_owned(), voter_address.to_string())];
    /// # let config = VoterConfig::new("v1", directory.path().join("v1"), voter_address, peers);
    /// # let voter = Voter::start(config).await?;
    /// let voters = vec![voter_address.to_string()];
    /// let config = NodeConfig::new("n1", directory.path().join("n1"), voters);
    /// let node = NodeAgent::start(config).await?;
    ///
    /// node.ready(Duration::from_secs(30)).await?;
    /// println!("clients connect to {:?}", node.data_address());
    ///
    /// node.stop().await?;
    /// # voter.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`NodeError`]: the settings fail the [`check`](Self::check), the directory is in use or
    /// belongs to another node or cluster, or the engine cannot be opened. Nothing is left running.
    pub async fn start(config: NodeConfig) -> Result<NodeAgent, NodeError> {
        NodeAgent::start_boxed(config).await
    }

    /// Checks the settings as a start does, and changes nothing.
    ///
    /// # Errors
    ///
    /// [`NodeError::Config`]: a name or an advertised address is invalid, the certificate is for
    /// another name, no voter is named, or a port would be open to other machines.
    pub fn check(config: &NodeConfig) -> Result<(), NodeError> {
        let invalid = |what: String| NodeError::Config { what };
        let check_name = |flag: &str, name: &str| {
            check_node_name(name).map_err(|why| invalid(format!("{flag}: {why}")))
        };
        check_name("--name", &config.name)?;
        let host = config.host.as_deref().unwrap_or_default();
        for (flag, name) in [("--rack", config.rack.as_str()), ("--host", host)] {
            if !name.is_empty() {
                check_name(flag, name)?;
            }
        }
        for address in [&config.advertise, &config.advertise_admin].into_iter().flatten() {
            check_address(address).map_err(|refusal| invalid(refusal.to_string()))?;
        }
        config.security.check_own_name(&config.name).map_err(invalid)?;
        if config.sidecars.is_empty() {
            return Err(invalid("no voter is configured; name at least one".to_owned()));
        }
        for port in [config.listen, config.admin_listen].iter().chain(&config.other_ports) {
            config.security.check_port(*port).map_err(|error| invalid(error.to_string()))?;
        }
        Ok(())
    }

    /// Boxes the future, so that it is compiled here and not in every crate that polls it.
    #[inline(never)]
    fn start_boxed(config: NodeConfig) -> BoxFuture<'static, Result<NodeAgent, NodeError>> {
        Box::pin(NodeAgent::start_threads(config))
    }

    async fn start_threads(config: NodeConfig) -> Result<NodeAgent, NodeError> {
        NodeAgent::check(&config)?;
        config.check_disk()?;
        let own_labels = own_labels(&config)?;
        let directory = config.data_directory.clone();
        let name = config.name.clone();
        let locking = spawn_blocking(move || {
            DataDirectory::open(&directory, &name).map(|locked| {
                (locked, UserCopy::load(&directory), RestoringStreams::load(&directory))
            })
        });
        let Ok(directory) = locking.await else { return Err(NodeError::Stopped) };
        let (directory, users, restoring) = directory?;
        let (admin_address, admin) = bind_admin(config.admin_listen)?;
        let addresses = Addresses::new(&config, admin_address);
        let (lookups, lookup_queue) = OwnerLookups::new();
        let node = Arc::new(Components::new(
            NodeContext::new(config, directory, addresses),
            users,
            restoring,
            lookups,
        ));
        let (started, starting) = oneshot::channel();
        let (stopped, stopping) = oneshot::channel();
        let for_session_thread = node.clone();
        let session = spawn("palisade-agent", async move || {
            run_session(&for_session_thread, admin, lookup_queue, own_labels, started, stopped)
                .await;
        })?;
        let running = Running {
            node: node.clone(),
            threads: Mutex::new(vec![session]),
            stopped: Mutex::new(Some(stopping)),
        };
        let agent = NodeAgent { running: Arc::new(running) };
        let lease = spawn("palisade-lease", async move || lease::run(node.lease_renewer()).await)?;
        lock(&agent.running.threads).push(lease);
        match starting.await {
            Ok(Ok(())) => Ok(agent),
            Ok(Err(error)) => Err(error),
            Err(_ended) => Err(NodeError::Stopped),
        }
    }

    /// Waits until the node has a session, has applied its grants and holds a valid lease.
    ///
    /// # Errors
    ///
    /// [`NodeError::NotReady`] after `deadline`: the node keeps trying, and the error says what it
    /// is waiting for. Any other error means that the node has failed permanently.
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
                // Getting a lease does not change the phase, so this also polls.
                let pause = self.running.node.context.timings().renew / 4;
                drop(tokio::time::timeout(pause, phase.changed()).await);
            }
        });
        match outcome.await {
            Ok(outcome) => outcome,
            Err(_elapsed) => Err(NodeError::NotReady {
                waited_ms: u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX),
                reason: self.status().reason.unwrap_or_else(|| "no valid lease yet".to_owned()),
            }),
        }
    }

    /// Waits until the node has failed permanently, for example because the cluster rejects it, and
    /// returns the error. By then the node has released its partitions and serves nothing. Call
    /// [`stop`](Self::stop) next.
    pub async fn failed(&self) -> NodeError {
        let mut phase = self.running.node.context.lifecycle().watch_phase();
        match phase.wait_for(|phase| matches!(phase, Phase::Failed(_))).await.as_deref() {
            Ok(Phase::Failed(error)) => error.clone(),
            _ => NodeError::Stopped,
        }
    }

    /// Waits until a restart of the node would bring replicas back: their crash recovery has found
    /// the disk full, and it has space now. This also waits for a majority of the voters, which the
    /// node needs to own partitions again.
    pub async fn restart_advised(&self) {
        let has_lacked_space =
            |it: &SetAside| matches!(&it.reason, SetAsideReason::Disk(error) if error.is_full());
        loop {
            tokio::time::sleep(RESTART_CHECK_INTERVAL).await;
            let Components { context, load, quorum, .. } = &*self.running.node;
            let load = load.latest();
            if context.engine().is_some_and(|it| it.report().set_aside.iter().any(has_lacked_space))
                && load.disk_free_bytes > RESTART_FREE_BYTES.min(load.disk_bytes / 4)
                && quorum.is_held()
            {
                return;
            }
        }
    }

    /// Returns the node's current status.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        node_status(&self.running.node)
    }

    /// Returns the state of the metadata majority, as this node has last seen it. It does no I/O.
    #[must_use]
    pub fn majority(&self) -> Majority {
        let Components { context, quorum, .. } = &*self.running.node;
        quorum.status(context.now(), &context.config().sidecars, context.timings().lease).majority
    }

    /// Returns the metrics of the node's shards. They are empty until the engine is open.
    #[must_use]
    pub fn metrics(&self) -> EngineMetrics {
        self.running.node.context.engine().map(Engine::metrics).unwrap_or_default()
    }

    /// Returns the address of the data port once the port is open.
    #[must_use]
    pub fn data_address(&self) -> Option<SocketAddr> {
        self.running.node.context.addresses().bound_data()
    }

    /// Returns the address of the admin API.
    #[must_use]
    pub fn admin_address(&self) -> SocketAddr {
        self.running.node.context.addresses().bound_admin()
    }

    /// Returns the engine once it is open, for applications that access its partitions directly.
    #[must_use]
    pub fn engine(&self) -> Option<Engine> {
        self.running.node.context.engine().cloned()
    }

    /// Returns the node's access control, for the clients of your own protocol.
    #[must_use]
    pub fn access(&self) -> Access {
        self.running.node.users.access(&self.running.node.context)
    }

    /// Subscribes to the cluster's routing table. The node fetches it from the first call on, so
    /// the table is empty for a moment.
    #[must_use]
    pub fn routes(&self) -> Routes {
        self.running.node.routes.subscribe()
    }

    /// Returns what a broker needs to serve transactions.
    #[doc(hidden)]
    #[must_use]
    pub fn transactions(&self) -> super::NodeTransactions {
        let node = &self.running.node;
        super::NodeTransactions { host: node.consumers.clone(), context: node.context.clone() }
    }

    /// Sets each listed label of a stream to its value, or removes it for `None`. The labels are
    /// stored in the metadata, appear in every [routing table](Self::routes), and are deleted with
    /// the stream. All voters must run a release that has labels.
    ///
    /// # Errors
    ///
    /// [`LabelError`]: the change was refused, or not confirmed within `deadline`.
    pub async fn set_stream_labels(
        &self,
        stream: &str,
        labels: &[(&str, Option<&str>)],
        deadline: Duration,
    ) -> Result<(), LabelError> {
        self.set_labels(LabelTarget::Stream(stream.to_owned()), labels, deadline).await
    }

    /// Like [`set_stream_labels`](Self::set_stream_labels), for the labels of this node.
    ///
    /// # Errors
    ///
    /// As for [`set_stream_labels`](Self::set_stream_labels).
    pub async fn set_node_labels(
        &self,
        labels: &[(&str, Option<&str>)],
        deadline: Duration,
    ) -> Result<(), LabelError> {
        let name = self.running.node.context.config().name.clone();
        self.set_labels(LabelTarget::Node(name), labels, deadline).await
    }

    #[inline(never)]
    fn set_labels<'a>(
        &'a self,
        target: LabelTarget,
        labels: &'a [(&'a str, Option<&'a str>)],
        deadline: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<(), LabelError>> + Send + Sync + 'a>> {
        Box::pin(async move {
            let changes =
                labels.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned)));
            let change = LabelChange { target, replaces_all: false, changes: changes.collect() };
            labels::change(&self.running.node.context, change, deadline).await
        })
    }

    /// Returns how many requests of clients have reached another shard than their partition's.
    #[must_use]
    pub fn forwarded_requests(&self) -> u64 {
        self.running.node.connections.forwarded()
    }

    /// Returns how many connections the program's own port may keep open, so that the limit on open
    /// files leaves enough for the node's storage and ports.
    #[must_use]
    pub fn spare_connections(&self) -> usize {
        Descriptors::of_process().for_embedder()
    }

    /// Returns a limit of `connections_max` for the program's own port, with the node's rule for
    /// idle connections. The metrics and `palisade doctor` report on it under the name `port`.
    #[must_use]
    pub fn limit_connections(
        &self,
        port: &'static str,
        connections_max: usize,
    ) -> crate::net::ConnectionLimit {
        self.running.node.health.ports().add_limit(port, connections_max)
    }

    /// Returns the data directory, as it was configured.
    #[must_use]
    pub fn data_directory(&self) -> &std::path::Path {
        &self.running.node.context.config().data_directory
    }

    /// Adds your program's metrics to the node's `/metrics`, until you drop them.
    pub fn add_metrics<M: crate::admin::ProgramMetrics + 'static>(&self, metrics: &Arc<M>) {
        self.running.node.health.add_program_metrics(Arc::<M>::downgrade(metrics));
    }

    /// Lets the nodes ask your broker whether a Kafka group has members, until you drop
    /// `coordinators`. Palisade's own clients cannot join, reset or delete such a group.
    pub fn set_kafka_coordinators<C: super::KafkaCoordinators + 'static>(
        &self,
        coordinators: &Arc<C>,
    ) {
        let members = &self.running.node.consumers.kafka_members;
        members.set_coordinators(Arc::<C>::downgrade(coordinators));
    }

    /// Makes `palisade doctor` report a problem of your program. A finding replaces the previous
    /// one with the same `subject`, and `None` withdraws it. At most 16 are reported at once.
    pub fn set_finding(&self, subject: &str, finding: Option<crate::types::Finding>) {
        self.running.node.health.set_program_finding(subject, finding);
    }

    /// Has the other nodes probe a port at which your program serves clients. Call this once the
    /// port is open, with the `host:port` that clients use, and with `None` before you close it.
    ///
    /// If the others cannot connect, `palisade doctor` reports that, and this node's partitions get
    /// other owners. Give the port the same `name` on every node: a port that no node reaches on
    /// any other counts as being on a network of its own. At most 16 ports are probed.
    pub fn set_client_port(&self, name: &str, address: Option<String>) {
        self.running.node.health.client_ports().set(name, address);
    }

    /// Stops the node gracefully. It stops accepting requests, answers those in flight, releases
    /// its epochs and its lease, and closes the engine.
    ///
    /// # Errors
    ///
    /// [`NodeError::Stopped`]: the node was already stopped, or one of its threads ended
    /// abnormally.
    pub async fn stop(&self) -> Result<StopReport, NodeError> {
        self.running.node.context.lifecycle().stop();
        let stopped = lock(&self.running.stopped).take().ok_or(NodeError::Stopped)?;
        let report =
            stopped.await.map_err(|_ended: oneshot::error::RecvError| NodeError::Stopped)?;
        let threads = std::mem::take(&mut *lock(&self.running.threads));
        let joining = spawn_blocking(move || {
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

/// Opens the engine, with a new storage id if the directory was rolled back.
async fn open(node: &Components) -> Result<(), NodeError> {
    refresh::load_stored(&node.context, &node.peers);
    rollback::check_before_opening(&node.context, &node.peers).await?;
    node.engine_starter().open_once().await
}

/// Binds the admin port before anything else starts, so that the node can report what it is waiting
/// for.
fn bind_admin(address: SocketAddr) -> Result<(SocketAddr, DetachedListener), NodeError> {
    DetachedListener::bind_detached(address).map_err(|error| cannot_listen(address, &error))
}

fn cannot_listen(address: SocketAddr, error: &std::io::Error) -> NodeError {
    NodeError::Listen { address, reason: error.to_string() }
}

/// Returns the change that stores the node's configured labels.
fn own_labels(config: &NodeConfig) -> Result<Option<LabelChange>, NodeError> {
    let Some(labels) = config.labels.clone() else { return Ok(None) };
    let changes = labels.into_iter().map(|(key, value)| (key, Some(value))).collect();
    let change =
        LabelChange { target: LabelTarget::Node(config.name.clone()), replaces_all: true, changes };
    change.applied_to(None).map_err(|refusal| NodeError::Config { what: refusal.to_string() })?;
    Ok(Some(change))
}

fn spawn(name: &str, main: impl AsyncFnOnce() + Send + 'static) -> Result<Thread, NodeError> {
    Thread::spawn(name, Box::new(|| Box::pin(async { main().await })))
        .map_err(|source| NodeError::Thread(Arc::new(source)))
}

/// The session thread's main function. It opens the engine if the node is already a cluster member,
/// runs the node's tasks until the node stops, and closes the engine.
async fn run_session(
    node: &Arc<Components>,
    admin: DetachedListener,
    lookup_queue: mpsc::Receiver<owner_lookup::QueuedLookup>,
    own_labels: Option<LabelChange>,
    started: oneshot::Sender<Result<(), NodeError>>,
    stopped: oneshot::Sender<StopReport>,
) {
    node.health.set_follows_crash(crash_marker::set(&node.context).await);
    let source = Arc::new(NodeAdmin::new(node.clone()));
    let admin = admin.attach().and_then(|listener| AdminServer::serve(listener, source));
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
                owner_lookup::run(context, &node.quorum, &node.peers, lookup_queue),
                quorum_watch::run(context, &node.quorum, measure_load),
                refresh::run(context, &node.peers),
                node.routes.run(context, &node.quorum),
                node.consumers.run(context),
                node.users.run(context, &node.quorum),
                labels::publish(context, own_labels),
                rollback::run(context.clone(), &node.peers),
                reopener::run(context, node.assignments.clone()),
                self_election::run(node.self_election())
            );
        };
        // A failed node keeps its threads until it is stopped, so that it can report the
        // failure.
        serving.await;
        raised(&mut stopping).await;
    }
    node.context.lifecycle().stop();
    let report = close(node).await;
    if !node.context.lifecycle().has_failed() {
        crash_marker::clear(&node.context).await;
    }
    if let Ok(admin) = admin {
        admin.stop().await;
    }
    // The receiver is gone if the `NodeAgent` was dropped.
    drop(stopped.send(report));
}

async fn close(node: &Components) -> StopReport {
    // An open session has already released everything and notified the leader. This call covers a
    // node that stops without a session.
    apply_loop::release_all(&node.context, &node.assignments).await;
    node.consumers.close();
    let released = node.assignments.released();
    let Some(engine) = node.context.engine() else { return StopReport::default() };
    let answered =
        tokio::time::timeout(RESPONSE_DRAIN_TIMEOUT, node.connections.clients.all_closed());
    if answered.await.is_err() {
        tracing::warn!("closing the engine while clients are still waiting for responses");
    }
    let closed = match engine.close().await {
        Ok(report) => Some(report),
        Err(error) => {
            tracing::error!(%error, "the engine did not close cleanly");
            None
        }
    };
    StopReport { released, closed }
}
