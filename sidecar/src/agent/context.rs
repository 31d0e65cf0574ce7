//! What the threads of one node share: who it is, its session, its engine, and how far it has come.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_engine::io::clock::{Clock, ClockReading};
use palisade_engine::partition::Renewal;
use tokio::net::TcpSocket;
use tokio::sync::{Notify, Semaphore, mpsc, watch};

use super::assignments::inbox::PushInbox;
use super::config::{NodeConfig, NodeError, NodeOptions, advertised};
use super::data::owner_lookup::Question;
use super::data::server::CONNECTIONS_MAX;
use super::directory::history::HistoryFile;
use super::directory::identity::{IdentityError, IdentityFile, Membership, NodeIdentity};
use super::health::Health;
use super::peers::refresh::Peers;
use super::session::quorum_watch::QuorumKnown;
use crate::descriptors::Descriptors;
use crate::role::{NodeLoad, Timings};
use crate::wire::resolver::Resolver;
use crate::wire::session::{
    GrantReport, Leader, MetadataPoint, PartitionKey, PartitionOwner, StreamOwners,
};

/// One node of this process.
#[derive(Debug)]
pub(crate) struct NodeState {
    pub(crate) config: NodeConfig,
    pub(crate) options: NodeOptions,
    pub(crate) clock: Arc<dyn Clock>,
    /// Its clock, its disk and the lag of its followers.
    pub(crate) health: Health,
    /// Finds the voters' hosts.
    pub(crate) resolver: Resolver,
    identity: Mutex<IdentityFile>,
    pub(crate) history: HistoryFile,
    /// A peer has shown that the directory is an old copy.
    pub(crate) found_behind: Notify,
    engine: OnceLock<Engine>,
    data_address: OnceLock<SocketAddr>,
    /// Keeps the configured data address for this node until its port listens there.
    pub(crate) held_address: OnceLock<TcpSocket>,
    inbox: Mutex<PushInbox>,
    applied: Mutex<MetadataPoint>,
    /// How long a lease lasts and how often it is renewed, as the voters told last.
    told: Mutex<Option<(Duration, Duration)>>,
    /// When the last confirmed renewal was sent.
    confirmed: Mutex<Option<ClockReading>>,
    /// The newest thing the engine told of each partition by itself.
    standing: Mutex<BTreeMap<PartitionKey, GrantReport>>,
    /// Partitions that are this node's to serve, and that its disk has no room to begin with.
    lacks_room: Mutex<BTreeSet<PartitionKey>>,
    /// Held while copies of deleted streams are being deleted.
    pub(crate) deleting: tokio::sync::Mutex<()>,
    /// Something was taken from this node; it may have been deleted.
    pub(crate) revoked: Notify,
    /// Where the other nodes are, as the voters said.
    pub(crate) peers: watch::Sender<Peers>,
    /// What is known of the metadata majority.
    quorum: Mutex<QuorumKnown>,
    /// Where the admin port listens.
    pub(crate) admin_address: SocketAddr,
    /// Where the lease thread renews.
    pub(crate) target: watch::Sender<Option<SessionTarget>>,
    /// The last session that ended, and how.
    pub(crate) ended: watch::Sender<(u64, SessionEnd)>,
    /// What the node waits for, for people.
    phase: watch::Sender<Phase>,
    pub(crate) stopping: watch::Sender<bool>,
    /// One permit for every connection the data port may have open.
    pub(crate) data_connections: Arc<Semaphore>,
    /// How many of them the limit on open files allows now.
    pub(crate) client_places: watch::Sender<usize>,
    /// Connections that asked for nothing and were closed because others came.
    pub(crate) connections_given_way: AtomicU64,
    /// Connections for which there was no place.
    pub(crate) connections_refused: AtomicU64,
    /// Questions of clients that need a voter.
    pub(crate) questions: mpsc::Sender<Question>,
    pub(crate) renewals: AtomicU64,
    pub(crate) renewals_dropped: AtomicU64,
    pub(crate) sessions: AtomicU64,
    /// Epochs that were given back because the node stops or has failed.
    pub(crate) released: AtomicUsize,
    /// Bytes of batches that clients were sent.
    pub(crate) read_bytes: AtomicU64,
    /// What the node carries, as of the last renewal.
    pub(crate) load: Mutex<NodeLoad>,
    /// Attempts at a session that were put off, so that voters in need are left alone.
    pub(crate) sessions_held_back: AtomicU64,
}

/// How far a node has come.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// It goes on trying.
    Waiting {
        /// What for, for people.
        reason: String,
    },
    /// It has a session and has taken up its first full set.
    Serving,
    /// It has given up.
    Failed(NodeError),
}

/// Where and as what the lease is renewed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionTarget {
    /// Tells sessions of this process apart.
    pub(crate) generation: u64,
    pub(crate) address: String,
    pub(crate) voter: String,
    pub(crate) cluster: u128,
    pub(crate) node: u32,
    pub(crate) incarnation: u64,
    pub(crate) lease: Duration,
    pub(crate) renew_every: Duration,
}

/// How a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The connection or the voter's memory of the session is gone.
    Lost,
    /// The voter does not lead.
    NotLeading(Option<Leader>),
    /// This run was declared gone: the next one begins.
    DeclaredGone,
    /// The node itself has something new to say: it registers again at once.
    Again,
    /// Another process has a session under this name.
    InUse {
        /// Where it serves.
        address: String,
    },
    /// Not admitted for now.
    Later {
        /// When to come back.
        pause: Duration,
        /// Why, for people.
        reason: String,
    },
}

impl NodeState {
    pub(crate) fn new(
        config: NodeConfig,
        options: NodeOptions,
        (identity, history): (IdentityFile, HistoryFile),
        clock: Arc<dyn Clock>,
        admin_address: SocketAddr,
        questions: mpsc::Sender<Question>,
    ) -> NodeState {
        let phase = Phase::Waiting { reason: "starting".to_owned() };
        NodeState {
            config,
            options,
            clock,
            health: Health::default(),
            resolver: Resolver::default(),
            identity: Mutex::new(identity),
            history,
            found_behind: Notify::new(),
            engine: OnceLock::new(),
            data_address: OnceLock::new(),
            held_address: OnceLock::new(),
            inbox: Mutex::default(),
            applied: Mutex::default(),
            told: Mutex::default(),
            confirmed: Mutex::default(),
            standing: Mutex::default(),
            lacks_room: Mutex::default(),
            deleting: tokio::sync::Mutex::default(),
            revoked: Notify::new(),
            peers: watch::channel(Peers::new()).0,
            quorum: Mutex::default(),
            admin_address,
            target: watch::channel(None).0,
            ended: watch::channel((0, SessionEnd::Lost)).0,
            phase: watch::channel(phase).0,
            stopping: watch::channel(false).0,
            data_connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            client_places: watch::channel(
                Descriptors::of_process().for_clients(0, CONNECTIONS_MAX),
            )
            .0,
            connections_given_way: AtomicU64::new(0),
            connections_refused: AtomicU64::new(0),
            questions,
            renewals: AtomicU64::new(0),
            renewals_dropped: AtomicU64::new(0),
            sessions: AtomicU64::new(0),
            released: AtomicUsize::new(0),
            read_bytes: AtomicU64::new(0),
            load: Mutex::default(),
            sessions_held_back: AtomicU64::new(0),
        }
    }

    pub(crate) fn identity(&self) -> NodeIdentity {
        lock(&self.identity).identity().clone()
    }

    pub(crate) fn join(
        &self,
        membership: Membership,
        incarnation: u64,
    ) -> Result<(), IdentityError> {
        let mut identity = lock(&self.identity);
        identity.join(membership)?;
        identity.take_incarnation(incarnation)
    }

    /// Gives the directory a new storage id if it is an old copy. Blocks; the engine must be closed.
    pub(crate) fn settle_storage(&self) -> Result<(), NodeError> {
        self.history.renew_if_behind()?;
        lock(&self.identity).take_storage_id(self.history.history().storage().0.as_u128())
    }

    /// Begins the next run: the one before was declared gone.
    pub(crate) fn next_run(&self) -> Result<(), IdentityError> {
        lock(&self.identity).next_run()
    }

    pub(crate) fn engine(&self) -> Option<&Engine> {
        self.engine.get()
    }

    /// Takes the opened engine; there is only ever one.
    pub(crate) fn set_engine(&self, engine: Engine) {
        let is_first = self.engine.set(engine).is_ok();
        assert!(is_first, "a node opens its engine once");
    }

    pub(crate) fn data_address(&self) -> Option<SocketAddr> {
        self.data_address.get().copied()
    }

    /// Where others are told to find the data port. Until the port is open, the configured address
    /// stands in for the bound one.
    pub(crate) fn advertised_address(&self) -> String {
        let bound = self.data_address().unwrap_or(self.config.listen);
        advertised(self.options.advertise.as_deref(), bound)
    }

    /// Where others are told to find the admin API.
    pub(crate) fn advertised_admin_address(&self) -> String {
        advertised(self.options.advertise_admin.as_deref(), self.admin_address)
    }

    pub(crate) fn set_data_address(&self, address: SocketAddr) {
        let is_first = self.data_address.set(address).is_ok();
        assert!(is_first, "a node opens its data port once");
    }

    pub(crate) fn inbox(&self) -> MutexGuard<'_, PushInbox> {
        lock(&self.inbox)
    }

    pub(crate) fn standing(&self) -> MutexGuard<'_, BTreeMap<PartitionKey, GrantReport>> {
        lock(&self.standing)
    }

    pub(crate) fn lacks_room(&self) -> MutexGuard<'_, BTreeSet<PartitionKey>> {
        lock(&self.lacks_room)
    }

    pub(crate) fn quorum(&self) -> MutexGuard<'_, QuorumKnown> {
        lock(&self.quorum)
    }

    pub(crate) fn applied(&self) -> MetadataPoint {
        *lock(&self.applied)
    }

    pub(crate) fn set_applied(&self, at: MetadataPoint) {
        *lock(&self.applied) = at;
    }

    /// The clock values. Leases are the voters' to give: what they told goes before what this node was started with.
    pub(crate) fn timings(&self) -> Timings {
        let own = self.config.timings;
        let (lease, renew) = lock(&self.told).unwrap_or((own.lease, own.renew));
        Timings { lease, renew, ..own }
    }

    /// Takes over the voters' clock values, and says so if this node was started with others.
    pub(crate) fn take_timings(&self, lease: Duration, renew: Duration) {
        let before = lock(&self.told).replace((lease, renew));
        let own = self.config.timings;
        if (lease, renew) != (own.lease, own.renew) && before != Some((lease, renew)) {
            tracing::warn!(
                ?lease, ?renew, own_lease = ?own.lease, own_renew = ?own.renew,
                "this node was started with other clock values than the voters; it goes by theirs"
            );
        }
    }

    pub(crate) fn note_confirmed(&self, sent: ClockReading) {
        *lock(&self.confirmed) = Some(sent);
    }

    pub(crate) fn note_renewal(&self, renewal: Renewal) {
        let counter = match renewal {
            Renewal::Dropped => &self.renewals_dropped,
            _ => &self.renewals,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// How old the last word from the metadata majority is; `None` before the first.
    pub(crate) fn metadata_age(&self) -> Option<Duration> {
        let confirmed = *lock(&self.confirmed);
        Some(self.clock.now().elapsed_for_holder(confirmed?))
    }

    /// Ends the session `generation`, once: what comes first counts.
    pub(crate) fn end_session(&self, generation: u64, end: SessionEnd) {
        self.target.send_if_modified(|target| {
            let is_current = target.as_ref().is_some_and(|target| target.generation == generation);
            if is_current {
                *target = None;
            }
            is_current
        });
        self.ended.send_if_modified(|ended| {
            let is_news = ended.0 < generation;
            if is_news {
                *ended = (generation, end);
            }
            is_news
        });
    }

    pub(crate) fn phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// Whether the node has given up: the cluster does not count on it any more.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Failed(_))
    }

    pub(crate) fn set_phase(&self, phase: Phase) {
        self.phase.send_if_modified(|current| {
            // A failure is final: what runs on after it does not hide it.
            let is_final = matches!(current, Phase::Failed(_));
            if !is_final {
                *current = phase;
            }
            !is_final
        });
    }

    /// What this node itself knows of the owners of a stream: the epochs it owns.
    pub(crate) fn own_partitions(&self, stream: &str) -> Option<StreamOwners> {
        let engine = self.engine()?;
        let node = self.identity().membership?.node;
        let address = self.data_address().map(|_open| self.advertised_address())?;
        let mut owners = StreamOwners {
            stream: 0,
            at: MetadataPoint::default(),
            partitions: 0,
            owners: Vec::new(),
        };
        for (id, epoch) in engine.owned(stream) {
            owners.stream = id.stream.0;
            owners.owners.push(PartitionOwner {
                index: id.index.0,
                epoch: epoch.packed(),
                node,
                address: address.clone(),
            });
        }
        (!owners.owners.is_empty()).then_some(owners)
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each critical section leaves its value whole at every step, so a panic elsewhere harms nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
