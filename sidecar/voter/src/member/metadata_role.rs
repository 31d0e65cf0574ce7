//! [`MetadataRole`], the handle through which the rest of the process uses a voter.
//!
//! An `async fn` is compiled in every crate that awaits it. Each public one therefore reaches
//! openraft only through a boxed future from an `#[inline(never)]` function.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::net::Listener;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Security;
use palisade_sidecar_metadata::state::{Command, OperationId, Outcome, Proposal, View};
use palisade_sidecar_metadata::status::{
    Answer, Confirmed, DataLoad, NotLeading, QuorumStatus, VoterHint, VoterRequest,
};
use palisade_sidecar_metadata::timings::Timings;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::config::{StartError, VoterConfig};
use super::context::VoterContext;
use super::proposer::LeaderRequest;
use super::session_queue::{IncomingSessions, SessionConnection};
use super::start;

/// The version that a role reports if its caller has named none.
const UNKNOWN_VERSION: &str = "unknown";

/// A handle to one running voter. Clones are cheap and refer to the same voter. Dropping the last
/// clone stops the voter.
#[derive(Clone, Debug)]
pub struct MetadataRole {
    pub(super) voter: Arc<VoterContext>,
    _last: Arc<StopOnDrop>,
}

/// Stops the voter when the last handle is dropped.
#[derive(Debug)]
struct StopOnDrop(Arc<VoterContext>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.lifecycle.request_stop();
    }
}

impl MetadataRole {
    /// Starts the voter in the current tokio runtime. The voter locks its directory, listens, and
    /// joins or forms the Raft group. It serves as soon as it has reached a majority of `peers`.
    /// Until then its refusals name the missing voters.
    ///
    /// # Errors
    ///
    /// [`StartError`] names the file or address and says what to do.
    pub async fn start(config: VoterConfig) -> Result<MetadataRole, StartError> {
        MetadataRole::start_as_version(config, UNKNOWN_VERSION).await
    }

    /// Like [`start`](MetadataRole::start), for a voter that reports `version` to the
    /// others. Only the crate above this one knows the version of the whole build.
    ///
    /// # Errors
    ///
    /// As for [`start`](MetadataRole::start).
    pub async fn start_as_version(
        config: VoterConfig,
        version: &'static str,
    ) -> Result<MetadataRole, StartError> {
        let address = config.listen;
        let bound = Listener::bind(address).await;
        let listener = bound.map_err(|source| StartError::Listen { address, source })?;
        Ok(MetadataRole::of(start::start(config, version, listener).await?))
    }

    /// Like [`start`](MetadataRole::start), but uses a socket that is already bound instead of
    /// `config.listen`.
    ///
    /// # Errors
    ///
    /// As for [`start`](MetadataRole::start).
    pub async fn start_on(
        config: VoterConfig,
        listener: TcpListener,
    ) -> Result<MetadataRole, StartError> {
        let started = start::start(config, UNKNOWN_VERSION, Listener::Tcp(listener));
        Ok(MetadataRole::of(started.await?))
    }

    fn of(voter: Arc<VoterContext>) -> MetadataRole {
        let last = Arc::new(StopOnDrop(Arc::clone(&voter)));
        MetadataRole { voter, _last: last }
    }

    /// Proposes a change under a new operation id, and returns within `deadline`. A voter that does
    /// not lead forwards the proposal to the leader.
    pub async fn propose(&self, command: Command, deadline: Duration) -> Answer {
        self.propose_as(OperationId::random(), command, deadline).await
    }

    /// Proposes a change under the caller's operation id. A retry with the same id returns the
    /// first answer.
    ///
    /// [`Answer::Refused`] means that the change did not take effect and never will.
    /// [`Answer::Unknown`] means that it may take effect: check [`View::operation`], or retry with
    /// the same id.
    pub async fn propose_as(
        &self,
        operation: OperationId,
        command: Command,
        deadline: Duration,
    ) -> Answer {
        self.voter.propose(Proposal { operation, command }, deadline).await
    }

    /// Proposes several changes and returns an answer for each. Changes that are queued together
    /// share a log entry.
    pub async fn propose_many(&self, commands: Vec<Command>, deadline: Duration) -> Vec<Answer> {
        let proposed = commands.into_iter().map(|command| self.propose(command, deadline));
        futures_util::future::join_all(proposed).await
    }

    /// Changes the set of voters, and works on any voter. See [`VoterRequest`].
    /// A new member is admitted at once as a learner and gets its vote later.
    ///
    /// The answers mean the same as for [`propose_as`](MetadataRole::propose_as).
    pub async fn change_voters(&self, request: VoterRequest, deadline: Duration) -> Answer {
        self.voter.submit(LeaderRequest::Voters(request), deadline).await
    }

    /// Transfers the leadership, if this voter has it, to a live and up-to-date voter. Call it
    /// before a graceful stop. Returns true if this voter does not lead afterwards.
    pub async fn hand_over(&self) -> bool {
        if self.voter.leading_term().is_none() {
            return true;
        }
        let successor = self.voter.successor().ok().and_then(|name| self.voter.other_member(&name));
        match successor {
            Some(successor) => self.voter.hand_over(&successor).await,
            None => false,
        }
    }

    /// Returns the outcome that a command would have on this voter's applied metadata, without
    /// changing anything.
    #[must_use]
    pub fn dry_run(&self, command: &Command) -> Outcome {
        self.view().dry_run(command)
    }

    /// Proves that this voter leads, with a round trip to a majority that begins after this call.
    /// Concurrent callers share one round.
    ///
    /// # Errors
    ///
    /// Returns [`NotLeading`] within `deadline`. Retry at the voter that it names.
    pub async fn confirm_leadership(&self, deadline: Duration) -> Result<Confirmed, NotLeading> {
        self.voter.confirm_leadership(deadline).await
    }

    /// Returns the longest lease that any leader may have granted, as far as this voter knows.
    pub(crate) fn longest_lease(&self) -> Duration {
        self.voter.longest_lease()
    }

    /// Returns whether this voter still believes that it leads in `term`. This is no proof of
    /// leadership. It only means that the state of that term need not be discarded yet.
    pub(crate) fn is_elected(&self, term: u64) -> bool {
        self.voter.elected_term() == Some(term) && !self.voter.drill.is_active()
    }

    /// Proposes a decision that only the leader of `term` may make. Any other voter refuses it and
    /// does not forward it.
    pub(crate) async fn propose_in(
        &self,
        term: u64,
        command: Command,
        deadline: Duration,
    ) -> Answer {
        let proposal = Proposal { operation: OperationId::random(), command };
        self.voter.propose_in(term, proposal, deadline).await
    }

    /// Returns the newest metadata layout that every voter and learner can read. An unreachable
    /// member counts with the layout that it last reported, or with the oldest layout if it has not
    /// reported since this process started.
    #[doc(hidden)]
    pub fn layout_read_by_all(&self) -> u8 {
        self.voter.layout_read_by_all()
    }

    /// Waits up to `within` until this voter leads or knows the leader.
    pub(crate) async fn leader_known(&self, within: Duration) {
        let until = Instant::now() + within;
        let mut contacts = self.voter.contacts.changed();
        let mut metrics = self.voter.node.metrics();
        while self.voter.likely_leader().is_none() {
            tokio::select! {
                Ok(()) = contacts.changed() => {}
                Ok(()) = metrics.changed() => {}
                () = sleep_until(until) => return,
            }
        }
    }

    /// Returns the metadata that this voter has applied.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.voter.node.view()
    }

    /// Subscribes to the applied index.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.voter.node.machine().applied()
    }

    /// Records that a node has contacted this voter.
    pub(crate) fn record_node_contact(&self, node: NodeId, incarnation: u64) {
        self.voter.last_seen.note(node, incarnation);
    }

    /// Returns the nodes that are live according to the metadata but have not contacted this voter
    /// recently. The list is empty while a leader monitors the nodes.
    #[must_use]
    pub fn silent_nodes(&self) -> Vec<NodeId> {
        let Some(heard) = self.voter.live_nodes() else { return Vec::new() };
        let view = self.view();
        let live = view.nodes().filter(|node| !node.gone).map(|node| node.id);
        live.filter(|node| !heard.contains_key(node)).collect()
    }

    /// Returns this voter's view of the quorum, without any network request.
    #[must_use]
    pub fn quorum_status(&self) -> QuorumStatus {
        self.voter.quorum_status()
    }

    /// Returns the number of proposals that this voter has refused because its queue was full.
    #[must_use]
    pub fn throttled(&self) -> u64 {
        self.voter.proposals.throttled()
    }

    /// Starts a snapshot now instead of after the usual number of entries. The snapshot is written
    /// in the background.
    ///
    /// # Errors
    ///
    /// Returns [`StartError::Raft`] if this voter has stopped.
    pub async fn begin_snapshot(&self) -> Result<(), StartError> {
        self.begin_snapshot_boxed().await
    }

    #[inline(never)]
    fn begin_snapshot_boxed(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let begun = self.voter.node.raft().trigger().snapshot().await;
            begun.map_err(|source| StartError::Raft { source: Box::new(source) })
        })
    }

    /// Returns the number of changes that this process has committed as the leader, without
    /// canaries.
    #[must_use]
    pub fn changes_admitted(&self) -> u64 {
        self.voter.stats.changes()
    }

    /// Stores the load that the nodes reported to the leader's session server. Pings carry it to
    /// the other voters.
    pub(crate) fn set_data_load(&self, data: Option<DataLoad>) {
        self.voter.stats.set_data(data);
    }

    /// Returns the leader's addresses, or `None` if this voter knows no leader.
    #[must_use]
    pub fn leader_hint(&self) -> Option<VoterHint> {
        self.voter.hint(&self.voter.likely_leader()?)
    }

    #[doc(hidden)]
    pub fn security(&self) -> &Security {
        &self.voter.security
    }

    /// Returns the connection limits of this voter's ports.
    #[must_use]
    pub fn ports(&self) -> &Ports {
        &self.voter.ports
    }

    /// Takes the receivers of the nodes' connections, with and without TLS.
    pub(crate) fn incoming_sessions(&self) -> Option<IncomingSessions> {
        self.voter.sessions.take_all()
    }

    /// Takes the receiver of node connections for the session server. Later calls return `None`.
    #[must_use]
    pub fn session_connections(&self) -> Option<mpsc::Receiver<SessionConnection>> {
        self.voter.sessions.take_receiver()
    }

    /// The voter's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.voter.name()
    }

    /// Returns the advertised address of the admin API.
    #[doc(hidden)]
    pub fn admin_address(&self) -> &str {
        &self.voter.admin_address
    }

    /// Returns the timeouts that the voter was started with.
    #[must_use]
    pub fn timings(&self) -> Timings {
        self.voter.config.timings
    }

    /// Waits until the voter has stopped. Returns the error if it stopped by itself, most likely
    /// because its disk failed. A restart checks the directory again.
    pub async fn ended(&self) -> Option<String> {
        self.voter.lifecycle.stopped().await
    }

    /// Stops the voter gracefully. When this returns, nothing is in flight and the directory and
    /// the address are free.
    pub async fn stop(&self) {
        self.voter.lifecycle.request_stop();
        self.ended().await;
    }
}

#[cfg(feature = "testing")]
#[doc(hidden)]
impl MetadataRole {
    /// Returns the term in which this voter leads.
    pub fn leading_term(&self) -> Option<u64> {
        self.voter.leading_term()
    }

    /// Blocks the state machine until the returned guard is dropped.
    pub fn stall_state_machine(&self) -> impl Sized {
        self.voter.node.machine().stall()
    }

    /// Blocks the Raft core for `duration`, as a slow disk would. The call itself returns at once.
    pub fn stall_raft(&self, duration: Duration) {
        self.voter.node.raft().external_request(move |_| {
            let (_held, go_on) = std::sync::mpsc::channel::<()>();
            let _timed_out = tokio::task::block_in_place(|| go_on.recv_timeout(duration));
        });
    }
}
