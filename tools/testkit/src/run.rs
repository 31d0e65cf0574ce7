//! One seed from start to end: the cluster forms, the script runs, and the log is checked.

use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine::io::as_other_thread;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::{Policy, StreamDefaults};
use palisade_sidecar::{NodeConfig, Timings};
use palisade_workload::target::ADMIN_DEADLINE;
use palisade_workload::timeline::Timeline;
use tokio::time::{sleep, timeout};

use crate::fault_mix::{FaultMix, FaultNumbers};
use crate::machine::{DIRECTORY, Machine, Main};
use crate::member::VOTERS;
use crate::report::SharedReport;
use crate::workload::{self, Workload};
use crate::world::World;
use crate::{Check, Cluster, Error, Fault, Member, Report, voter};

const CLIENT_HOST: [u8; 4] = [127, 0, 3, 1];
const ARENA_BYTES: usize = 8 << 20;

/// How long a cluster without faults may take to form or to recover.
const RECOVERY_WAIT: Duration = Duration::from_secs(60);

/// A failover takes up to a lease and an election, to which the clients' timeouts are added.
const FAILOVER_WAIT: Duration = Duration::from_secs(10);

/// The time in which all replicas of a new stream learn of it.
const SETTLING_TIME: Duration = Duration::from_secs(1);

const SCRIPT_TIME_MAX: Duration = Duration::from_hours(1);

pub(crate) type Script = dyn Fn(&Cluster) -> LocalBoxFuture<'_, Result<(), Error>> + Send + Sync;

/// All that decides a run, except for its seed.
#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) broker: Arc<dyn Fn(NodeConfig) -> Main + Send + Sync>,
    pub(crate) clients: workload::Settings,
    pub(crate) has_voters: bool,
    pub(crate) stream: Option<ConfigureRequest>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) has_random_faults: bool,
    /// The random faults to inject, if not all.
    pub(crate) kept_faults: Option<FaultNumbers>,
    pub(crate) script: Option<Arc<Script>>,
}

impl Run {
    pub(crate) fn execute(self, seed: u64) -> Report {
        let names = (1..=self.clients.nodes).map(|it| (it.into(), Member::Node(it).to_string()));
        let shared = SharedReport::default();
        *shared.lock() =
            Report { seed, timeline: Timeline::new(names.collect()), ..Report::default() };
        let report = shared.clone();
        let ended = World::run(seed, move |world| {
            world.block_on(&world.machine(CLIENT_HOST.into()), self.drive(world.clone(), report));
            (world.runtime.now(), world.runtime.fingerprint())
        });
        let mut report = std::mem::take(&mut *shared.lock());
        match ended {
            Ok(ended) => (report.virtual_time, report.fingerprint) = ended,
            Err(panic) => report.fail(Check::Run, with_advice(&panic)),
        }
        report
    }

    async fn drive(self, world: Rc<World>, report: SharedReport) {
        let voters = VOTERS.into_iter().filter(|_| self.has_voters);
        let members: Vec<_> = voters.chain((1..=self.clients.nodes).map(Member::Node)).collect();
        let start = |it: &Member| (*it, Machine::start(&world, *it, &members, self.main(*it)));
        let machines = members.iter().map(start).collect();
        let mut faults = self.faults.clone();
        faults.retain(|fault| !fault.destroys_data() || self.survives_a_node());
        let mix = FaultMix::new(&faults, &members, self.clients.nodes, self.kept_faults.clone());
        let workload = Rc::new(Workload::new(self.clients.clone(), world.clone(), report.clone()));
        let stream = self.creation().map(|it| it.name.clone());
        let cluster = Cluster::new(world, machines, mix, workload.clone(), report, stream);
        let test = async {
            self.form(&cluster).await?;
            tokio::select! {
                tested = self.test(&cluster) => tested?,
                () = workload.run() => unreachable!("the clients do not end"),
            }
            workload.check(RECOVERY_WAIT).await;
            Ok::<(), Error>(())
        };
        let failure = tokio::select! {
            tested = test => tested.err().map(|error| error.to_string()),
            failure = cluster.supervise() => Some(failure),
        };
        if let Some(failure) = failure {
            cluster.fail(Check::Run, with_advice(&failure));
        }
    }

    fn creation(&self) -> Option<&CreateStreamRequest> {
        match &self.stream.as_ref().filter(|_| self.has_voters)?.change {
            AdminChange::CreateStream(creation) => Some(creation),
            _ => None,
        }
    }

    pub(crate) fn can_fail_over(&self) -> bool {
        self.creation().is_none_or(|creation| creation.replicas != 1)
    }

    /// Returns whether the stream can both commit and elect an owner without any one node.
    fn survives_a_node(&self) -> bool {
        self.creation().is_none_or(|CreateStreamRequest { replicas, ack_quorum, .. }| {
            let replicas = match *replicas {
                0 => StreamDefaults::default().replicas_target,
                named => named,
            };
            (2..replicas).contains(&ack_quorum.unwrap_or(replicas / 2 + 1))
        })
    }

    fn main(&self, member: Member) -> Box<dyn Fn() -> Main> {
        if member.is_voter() {
            return Box::new(move || Box::pin(voter::run_founder(member)));
        }
        let voters = VOTERS.iter().filter(|_| self.has_voters).map(|it| it.address().to_string());
        let mut config = NodeConfig::new(&member.to_string(), DIRECTORY.into(), voters.collect());
        (config.listen, config.admin_listen) = (member.address(), member.admin_address());
        config.arena_bytes = ARENA_BYTES;
        let broker = self.broker.clone();
        Box::new(move || {
            let config = NodeConfig { shards: fastrand::usize(1..=2), ..config.clone() };
            // The user's function must be called inside its own process.
            let broker = broker.clone();
            let mut main = Box::pin(async move { broker(config).await });
            Box::pin(poll_fn(move |context| as_other_thread(|| main.as_mut().poll(context))))
        })
    }

    /// Waits until all nodes have registered, and creates the stream.
    async fn form(&self, cluster: &Cluster) -> Result<(), Error> {
        if !self.has_voters {
            return Ok(());
        }
        let admin = cluster.admin();
        let nodes = usize::from(self.clients.nodes);
        let registered = async {
            while !admin.nodes(ADMIN_DEADLINE).await.is_ok_and(|found| found.len() == nodes) {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(RECOVERY_WAIT, registered).await.or(Err(
            "the nodes have not registered: start a `NodeAgent` with the given `NodeConfig`, or \
             call `Simulation::without_voters`",
        ))?;
        let Some(mut request) = self.stream.clone() else { return Ok(()) };
        if let AdminChange::CreateStream(creation) = &mut request.change {
            creation.partitions = creation.partitions.max(self.clients.partitions);
        }
        match admin.configure(&request, RECOVERY_WAIT).await? {
            AdminAnswer::Admitted { .. } => Ok(()),
            AdminAnswer::Refused { message, .. } => Err(format!("no stream: {message}").into()),
            answer => Err(format!("the stream was not created: {answer:?}").into()),
        }
    }

    async fn test(&self, cluster: &Cluster) -> Result<(), Error> {
        cluster.wait_until_served(RECOVERY_WAIT).await.map_err(|error| {
            format!(
                "nothing was acknowledged, even without faults: {error}. Check the name in \
                 `Simulation::stream`, and that the broker listens on the client's port, and not \
                 on a real socket"
            )
        })?;
        tokio::join!(self.run_script(cluster), self.inject_random_faults(cluster));
        cluster.heal_all();
        let mut served = cluster.wait_until_served(RECOVERY_WAIT).await;
        if served.is_ok() && self.has_random_faults && self.creation().is_some() {
            cluster.move_to_each_node().await;
            served = cluster.wait_until_served(RECOVERY_WAIT).await;
        }
        if let Err(error) = served {
            cluster.fail(Check::Liveness, format!("after all faults have ended, {error}"));
        }
        Ok(())
    }

    async fn run_script(&self, cluster: &Cluster) {
        let Some(script) = &self.script else { return };
        match timeout(SCRIPT_TIME_MAX, script(cluster)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => cluster.fail(Check::Run, format!("the script failed: {error:#}")),
            Err(_) => cluster.fail(Check::Run, "the script did not end in a virtual hour"),
        }
    }

    async fn inject_random_faults(&self, cluster: &Cluster) {
        if self.has_random_faults {
            self.serve_through_one_fault(cluster).await;
            cluster.inject_rounds().await;
            cluster.end_random_faults();
        }
    }

    async fn serve_through_one_fault(&self, cluster: &Cluster) {
        sleep(SETTLING_TIME).await;
        let elects_itself = self.creation().is_some_and(|creation| {
            creation.policy.map_or(self.survives_a_node(), |policy| policy == Policy::SelfElect)
        });
        if elects_itself && self.faults.contains(&Fault::Kill) {
            cluster.maybe_lose_majority().await;
        }
        cluster.inject_random().await;
        // The leases from before the fault would hide a cluster that cannot renew them.
        sleep(Timings::default().lease).await;
        let served = cluster.wait_until_served(FAILOVER_WAIT + 2 * self.clients.request_timeout);
        match served.await {
            Err(error) if self.must_serve(&cluster.faults(), elects_itself) => {
                cluster.fail(Check::Liveness, format!("while the first fault lasted, {error}"));
            }
            Err(error) => cluster.note(error),
            Ok(()) => {}
        }
    }

    /// A script may have added faults to the first one.
    fn must_serve(&self, faults: &[(Fault, Member)], elects_itself: bool) -> bool {
        let at_voters = faults.iter().filter(|(_, member)| member.is_voter()).count();
        self.survives_a_node()
            && faults.iter().all(|(fault, _)| fault.is_tolerated())
            && faults.len() - at_voters <= 1
            && (at_voters <= 1 || elects_itself)
    }
}

/// Adds what to do, if a failure looks like a call that a simulated process must not make.
fn with_advice(failure: &str) -> String {
    let signs = ["the real machine", "Operation canceled", "IO is disabled"];
    let advice = if signs.iter().any(|it| failure.contains(it)) {
        ". A simulated process cannot use real sockets, files or threads. If it has tried to, use \
         the shard's `Transport`, `palisade_sidecar::net`, or the kit's `open_engine`"
    } else if failure.contains("address not available") {
        ". Listen on the IP of `NodeConfig::listen`"
    } else {
        ""
    };
    format!("{failure}{advice}")
}
