//! Sends each health report to every voter, and learns the cluster's time from the answers.
//!
//! Each voter has its own lookup connection and task, so a silent voter does not delay the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::io::clock::Clock;
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{Hello, Welcome};
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::session::health::{HealthAnswer, from_json, to_json};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::Health;
use super::cluster_clock::BootedAt;
use crate::agent::assignments::deletions::Deletions;
use crate::agent::context::NodeContext;
use crate::agent::session::connect;
use crate::agent::session::connect::ConnectError;
use crate::agent::session::lookup::hello_of;
use crate::agent::session::quorum_view::QuorumView;

/// The timeout for a voter's answer. Half of it bounds the error of the time that the voter
/// reports.
const ANSWER_WITHIN: Duration = Duration::from_millis(1500);

/// The connections to all voters, by address. Dropping it closes them.
#[derive(Debug, Default)]
pub(super) struct VoterConnections {
    tasks: JoinSet<()>,
    /// Each connection's task, and the name of the voter that last answered there.
    connections: BTreeMap<String, (AbortHandle, watch::Receiver<String>)>,
}

impl VoterConnections {
    /// Keeps a connection to each configured address, and to each voter that has since been added
    /// at another address.
    pub(super) fn follow_voters(
        &mut self,
        context: &Arc<NodeContext>,
        health: &Arc<Health>,
        quorum: &QuorumView,
        deletions: &Deletions,
    ) {
        let configured = &context.config().sidecars;
        let connections = configured.iter().filter_map(|address| self.connections.get(address));
        let reached: BTreeSet<_> = connections.map(|(_, name)| name.borrow().clone()).collect();
        let quorum = quorum.status(context.now(), configured, Duration::ZERO);
        let added = quorum.voters.into_iter().filter(|voter| !reached.contains(&voter.name));
        let wanted: BTreeSet<_> =
            added.map(|voter| voter.address).chain(configured.iter().cloned()).collect();
        for (_, (task, _)) in
            self.connections.extract_if(.., |address, _| !wanted.contains(address))
        {
            task.abort();
        }
        while self.tasks.try_join_next().is_some() {}
        for address in wanted {
            self.connections.entry(address.clone()).or_insert_with(|| {
                let (name, named) = watch::channel(String::new());
                (
                    self.tasks.spawn(
                        keep_reporting(
                            context.clone(),
                            health.clone(),
                            deletions.clone(),
                            address,
                            name,
                        )
                        .boxed(),
                    ),
                    named,
                )
            });
        }
    }
}

/// An open connection and its handshake.
struct VoterConnection {
    stream: Stream,
    hello: Hello,
    welcome: Welcome,
    /// After an error, a late answer may still arrive. The connection stays open until another
    /// replaces it, because the voter takes a close for the exit of this process.
    is_usable: bool,
}

async fn keep_reporting(
    context: Arc<NodeContext>,
    health: Arc<Health>,
    deletions: Deletions,
    address: String,
    name: watch::Sender<String>,
) {
    let mut reports = health.watch_reports();
    let mut open: Option<VoterConnection> = None;
    loop {
        let reporting = async {
            let hello = hello_of(&context);
            // The voter attributes reports to the incarnation in the connection's hello.
            let connection = match &mut open {
                Some(connection) if connection.is_usable && connection.hello == hello => connection,
                replaced => {
                    let opening =
                        connect::open(context.connector(), &address, &hello, ANSWER_WITHIN);
                    let (stream, welcome) = opening.await?;
                    replaced.insert(VoterConnection { stream, hello, welcome, is_usable: true })
                }
            };
            let reported = report(&context, &health, &deletions, connection).await;
            connection.is_usable = reported.is_ok();
            reported.map(|()| connection.welcome.name.clone())
        };
        match reporting.await {
            Ok(voter) => _ = name.send_replace(voter),
            Err(error) => tracing::debug!(address, %error, "cannot send a health report"),
        }
        if reports.changed().await.is_err() {
            return;
        }
    }
}

/// Sends the latest report.
async fn report(
    context: &NodeContext,
    health: &Health,
    deletions: &Deletions,
    connection: &mut VoterConnection,
) -> Result<(), ConnectError> {
    let report = to_json(&*health.report());
    let sent = context.now().boottime;
    let question = Lookup::Health { wall_ms: HostClock.wall().0 / 1000, report };
    let asking = async {
        send(&mut connection.stream, &question).await?;
        receive(&mut connection.stream, HELLO_BYTES_MAX).await
    };
    let LookupAnswer::Health(answer) = within(ANSWER_WITHIN, asking).await? else {
        return Err(WireError::Unexpected { expected: "the answer to a health report" }.into());
    };
    let now = context.now().boottime;
    let round_trip = now.saturating_sub(sent);
    let answer = from_json::<HealthAnswer>(&answer)?;
    // The voter repeats a deletion until the node confirms it.
    if context.engine().is_some() {
        deletions.order(answer.deleted.iter().map(|stream| stream.as_u128()));
    }
    // A process that was paused finds an old answer waiting, although no timer has fired.
    if let Some(time_ms) = answer.time_ms
        && round_trip <= ANSWER_WITHIN
    {
        let reported = BootedAt::of(Duration::from_millis(time_ms), sent + round_trip / 2);
        health.learn_time(&connection.welcome.name, reported, now);
    }
    Ok(())
}
