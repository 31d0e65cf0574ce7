//! Sends each health report to every voter, and learns the cluster's time from the answers.
//!
//! Each voter has a look-up lane and a task of its own, so a silent voter delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::Health;
use super::cluster_clock::BootedAt;
use crate::agent::context::NodeContext;
use crate::agent::session::connect::{self, LinkError};
use crate::agent::session::lookup::hello_of;
use crate::agent::session::quorum_view::QuorumView;
use crate::wire::WireError;
use crate::wire::frame::{HELLO_BYTES_MAX, within};
use crate::wire::hello::{Hello, Welcome};
use crate::wire::session::health::{HealthAnswer, LookupAnswerV10, LookupV10, from_json, to_json};
use crate::wire::session::{Lookup, LookupAnswer};
use crate::wire::version::Versioned;

/// How long a voter may take. Half of it bounds the error of the time that the voter tells.
const ANSWER_WITHIN: Duration = Duration::from_millis(1500);

/// The lanes to all voters, by address. Dropping it closes them.
#[derive(Debug, Default)]
pub(super) struct VoterLanes {
    tasks: JoinSet<()>,
    /// Each lane's task, and the name of the voter that answered there last.
    lanes: BTreeMap<String, (AbortHandle, watch::Receiver<String>)>,
}

impl VoterLanes {
    /// Keeps a lane to each configured address, and to each voter that was added elsewhere since.
    pub(super) fn follow_voters(
        &mut self,
        context: &Arc<NodeContext>,
        health: &Arc<Health>,
        quorum: &QuorumView,
    ) {
        let configured = &context.config().sidecars;
        let lanes = configured.iter().filter_map(|address| self.lanes.get(address));
        let reached: BTreeSet<_> = lanes.map(|(_, name)| name.borrow().clone()).collect();
        let quorum = quorum.status(context.now(), configured, Duration::ZERO);
        let added = quorum.voters.into_iter().filter(|voter| !reached.contains(&voter.name));
        let wanted: BTreeSet<_> =
            added.map(|voter| voter.address).chain(configured.iter().cloned()).collect();
        for (_, (task, _)) in self.lanes.extract_if(.., |address, _| !wanted.contains(address)) {
            task.abort();
        }
        while self.tasks.try_join_next().is_some() {}
        for address in wanted {
            self.lanes.entry(address.clone()).or_insert_with(|| {
                let (name, named) = watch::channel(String::new());
                (
                    self.tasks.spawn(keep_reporting(
                        context.clone(),
                        health.clone(),
                        address,
                        name,
                    )),
                    named,
                )
            });
        }
    }
}

/// An open connection, and what both sides said first.
struct Lane {
    stream: TcpStream,
    hello: Hello,
    welcome: Welcome,
}

async fn keep_reporting(
    context: Arc<NodeContext>,
    health: Arc<Health>,
    address: String,
    name: watch::Sender<String>,
) {
    let mut reports = health.watch_reports();
    let mut open = None;
    loop {
        match report(&context, &health, &address, open.take()).await {
            Ok(lane) => {
                name.send_replace(lane.welcome.name.clone());
                open = Some(lane);
            }
            Err(error) => tracing::debug!(address, %error, "a voter took no health report"),
        }
        if reports.changed().await.is_err() {
            return;
        }
    }
}

/// Sends the latest report. A lane that fails is dropped, because its answer may still come.
async fn report(
    context: &NodeContext,
    health: &Health,
    address: &str,
    open: Option<Lane>,
) -> Result<Lane, LinkError> {
    let hello = hello_of(context);
    // The voter files reports under the run that said hello.
    let mut lane = match open.filter(|lane| lane.hello == hello) {
        Some(lane) => lane,
        None => {
            let opening = connect::open(context.resolver(), address, &hello, ANSWER_WITHIN);
            let (stream, welcome) = opening.await?;
            Lane { stream, hello, welcome }
        }
    };
    if !lane.welcome.speaks_v10() {
        return Err(WireError::Unexpected { expected: "a voter of wire version 10" }.into());
    }
    let report = to_json(&*health.report());
    let sent = context.now().boottime;
    let question = LookupV10::Health { wall_ms: SystemClock.wall().0 / 1000, report };
    let asking = async {
        Versioned::<Lookup, _>::V10(question).send(&mut lane.stream).await?;
        Versioned::<LookupAnswer, _>::receive(&mut lane.stream, HELLO_BYTES_MAX).await
    };
    let Versioned::V10(LookupAnswerV10::Health(answer)) = within(ANSWER_WITHIN, asking).await?
    else {
        return Err(WireError::Unexpected { expected: "the answer to a health report" }.into());
    };
    let now = context.now().boottime;
    let round_trip = now.saturating_sub(sent);
    // A process that stood still finds an old answer waiting, and no timer has run out.
    if let Some(time_ms) = from_json::<HealthAnswer>(&answer)?.time_ms
        && round_trip <= ANSWER_WITHIN
    {
        let told = BootedAt::of(Duration::from_millis(time_ms), sent + round_trip / 2);
        health.learn_time(&lane.welcome.name, told, now);
    }
    Ok(lane)
}
