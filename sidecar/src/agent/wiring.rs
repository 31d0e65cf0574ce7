//! Creates the components of a node and gives each task the ones that it uses.
//!
//! | component | state | changed by |
//! |---|---|---|
//! | [`NodeContext`] | configuration, identity, engine, phase | start-up, control session |
//! | [`SessionState`] | the open session and its lease | control session, lease thread |
//! | [`QuorumView`] | the last known state of the metadata majority | quorum watch, control session |
//! | [`Assignments`] | grants and their results | the tasks of a session |
//! | [`PeerTable`] | addresses of other nodes | control session |
//! | [`DataConnections`] | connection limits and counters | data port, load meter |
//! | [`LoadMeter`] | throughput and disk usage | quorum watch |
//! | [`Health`] | cluster clock, disk state, replica lag | health monitor |
//! | [`RouteFeed`] | the routing table | its own task |
//! | [`ConsumerHost`] | the open queues and consumer groups | its own tasks |
//! | [`UserCopy`] | the users | its own task |

use std::sync::Arc;

use palisade_sidecar_metadata::net::descriptors::Descriptors;

use super::assignments::restoring::RestoringStreams;
use super::assignments::state::Assignments;
use super::consumers::ConsumerHost;
use super::context::NodeContext;
use super::data::connections::DataConnections;
use super::data::owner_lookup::OwnerLookups;
use super::data::server::DataService;
use super::health::{Health, HealthMonitor};
use super::load::LoadMeter;
use super::peers::PeerTable;
use super::routing::feed::RouteFeed;
use super::self_election::SelfElection;
use super::session::control::ControlSession;
use super::session::lease::LeaseRenewer;
use super::session::quorum_view::QuorumView;
use super::session::state::SessionState;
use super::start::EngineStarter;
use super::users::UserCopy;

/// Handles to all components of one node. Only `NodeAgent` and the admin API, which reports on
/// every component, hold this.
#[derive(Debug)]
pub(crate) struct Components {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) connections: Arc<DataConnections>,
    pub(crate) load: Arc<LoadMeter>,
    pub(crate) health: Arc<Health>,
    pub(crate) routes: Arc<RouteFeed>,
    pub(crate) consumers: Arc<ConsumerHost>,
    pub(crate) users: UserCopy,
    lookups: OwnerLookups,
}

impl Components {
    pub(crate) fn new(
        context: NodeContext,
        users: UserCopy,
        restoring: RestoringStreams,
        lookups: OwnerLookups,
    ) -> Components {
        let consumers = Arc::<ConsumerHost>::default();
        let health = Arc::<Health>::default();
        Components {
            context: Arc::new(context),
            session: Arc::default(),
            quorum: Arc::default(),
            assignments: Arc::new(Assignments::new(restoring)),
            peers: Arc::default(),
            connections: Arc::new(DataConnections::new(health.ports(), Descriptors::of_process())),
            load: Arc::default(),
            health,
            routes: consumers.routes.clone(),
            consumers,
            users,
            lookups,
        }
    }

    pub(crate) fn control_session(&self) -> ControlSession {
        ControlSession {
            context: self.context.clone(),
            session: self.session.clone(),
            quorum: self.quorum.clone(),
            assignments: self.assignments.clone(),
            peers: self.peers.clone(),
            health: self.health.clone(),
            starter: self.engine_starter(),
        }
    }

    pub(crate) fn lease_renewer(&self) -> LeaseRenewer {
        LeaseRenewer {
            context: self.context.clone(),
            session: self.session.clone(),
            assignments: self.assignments.clone(),
            load: self.load.clone(),
        }
    }

    pub(crate) fn self_election(&self) -> SelfElection {
        SelfElection {
            context: self.context.clone(),
            session: self.session.clone(),
            quorum: self.quorum.clone(),
            peers: self.peers.clone(),
        }
    }

    pub(crate) fn health_monitor(&self) -> HealthMonitor {
        HealthMonitor {
            context: self.context.clone(),
            peers: self.peers.clone(),
            load: self.load.clone(),
            health: self.health.clone(),
            assignments: self.assignments.clone(),
            quorum: self.quorum.clone(),
            consumers: self.consumers.clone(),
        }
    }

    pub(crate) fn engine_starter(&self) -> EngineStarter {
        EngineStarter {
            context: self.context.clone(),
            clock: self.health.clock(),
            data_service: self.data_service(),
        }
    }

    fn data_service(&self) -> DataService {
        DataService {
            context: self.context.clone(),
            health: self.health.clone(),
            session: self.session.clone(),
            quorum: self.quorum.clone(),
            assignments: self.assignments.clone(),
            peers: self.peers.clone(),
            connections: self.connections.clone(),
            load: self.load.clone(),
            consumers: self.consumers.clone(),
            lookups: self.lookups.clone(),
            access: self.users.access(&self.context),
        }
    }
}
