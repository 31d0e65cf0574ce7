//! `MetadataRole`: one voter of the metadata role, as the rest of the process uses it.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::config::{StartError, Timings, VoterConfig, VoterOptions};
use super::context::VoterContext;
use super::proposer::Asked;
use super::session_queue::SessionConnection;
use super::start;
use crate::state::{
    AnyProposal, Command, DirectoryCommand, NEWEST_LAYOUT, NodeId, OperationId, Outcome, Proposal,
    View,
};
use crate::status::{
    Answer, Confirmed, DataLoad, NotLeading, QuorumStatus, VoterHint, VoterRequest,
};

/// One running voter. Cheap to clone; every clone is the same voter, and dropping the last one stops it.
#[derive(Clone, Debug)]
pub struct MetadataRole {
    pub(super) voter: Arc<VoterContext>,
    _last: Arc<StopOnDrop>,
}

/// Tells the voter's tasks to end when the last handle goes.
#[derive(Debug)]
struct StopOnDrop(Arc<VoterContext>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.lifecycle.request_stop();
    }
}

impl MetadataRole {
    /// Starts the voter inside the current tokio runtime: locks its directory, listens, and joins or forms the group.
    /// It serves as soon as a majority of `peers` has been met; until then answers say what is missing.
    ///
    /// # Errors
    ///
    /// [`StartError`] names the file or address and what to do.
    pub async fn start(config: VoterConfig) -> Result<MetadataRole, StartError> {
        MetadataRole::start_with(config, VoterOptions::default()).await
    }

    /// Like [`start`](MetadataRole::start), for a voter that others reach at other addresses than
    /// it binds.
    ///
    /// # Errors
    ///
    /// As [`start`](MetadataRole::start).
    pub async fn start_with(
        config: VoterConfig,
        options: VoterOptions,
    ) -> Result<MetadataRole, StartError> {
        let address = config.listen;
        let bound = TcpListener::bind(address).await;
        let listener = bound.map_err(|source| StartError::Listen { address, source })?;
        Ok(MetadataRole::of(start::start(config, options, listener).await?))
    }

    /// Like [`start`](MetadataRole::start), on a socket bound beforehand (`config.listen` is not looked at).
    ///
    /// # Errors
    ///
    /// As [`start`](MetadataRole::start).
    pub async fn start_on(
        config: VoterConfig,
        listener: TcpListener,
    ) -> Result<MetadataRole, StartError> {
        Ok(MetadataRole::of(start::start(config, VoterOptions::default(), listener).await?))
    }

    fn of(voter: Arc<VoterContext>) -> MetadataRole {
        let last = Arc::new(StopOnDrop(Arc::clone(&voter)));
        MetadataRole { voter, _last: last }
    }

    /// Proposes a change under a fresh operation id, from any voter. Takes no longer than `deadline`.
    pub async fn propose(&self, command: Command, deadline: Duration) -> Answer {
        self.propose_as(OperationId::random(), command, deadline).await
    }

    /// Proposes a change under an id of the caller's; repeating it gives the first answer.
    ///
    /// Refused means that it took no effect and never will. Unknown means that it may: ask
    /// [`View::operation`], or repeat it under the same id.
    pub async fn propose_as(
        &self,
        operation: OperationId,
        command: Command,
        deadline: Duration,
    ) -> Answer {
        self.voter.propose(Proposal { operation, command }, deadline).await
    }

    /// Proposes many changes, each with its own answer; those that wait together share an entry of the log.
    pub async fn propose_many(&self, commands: Vec<Command>, deadline: Duration) -> Vec<Answer> {
        let proposed = commands.into_iter().map(|command| self.propose(command, deadline));
        futures_util::future::join_all(proposed).await
    }

    /// Changes the voters, from any of them; see [`VoterChange`](super::VoterChange). A learner is admitted at once and
    /// votes later.
    ///
    /// Refused and unknown mean what they mean for [`propose_as`](MetadataRole::propose_as).
    pub async fn change_voters(&self, request: VoterRequest, deadline: Duration) -> Answer {
        self.voter.ask(Asked::Voters(request), deadline).await
    }

    /// If this voter leads, hands the leadership to another one that is live and up to date. To be called before an
    /// orderly stop. Tells whether another one leads, or had led before.
    pub async fn hand_over(&self) -> bool {
        if self.voter.leading_term().is_none() {
            return true;
        }
        let successor = self.voter.successor().ok().and_then(|name| self.voter.other(&name));
        match successor {
            Some(successor) => self.voter.hand_over(&successor).await,
            None => false,
        }
    }

    /// Tells what a command would do now, as this voter has applied the metadata; changes nothing.
    #[must_use]
    pub fn dry_run(&self, command: &Command) -> Outcome {
        self.view().dry_run(command)
    }

    /// Proves by a majority round that begins after this call that this voter leads. One round serves all that wait.
    ///
    /// # Errors
    ///
    /// [`NotLeading`] within `deadline`: ask the voter it hints at.
    pub async fn confirm_leadership(&self, deadline: Duration) -> Result<Confirmed, NotLeading> {
        self.voter.confirm_leadership(deadline).await
    }

    /// The longest lease that this or any other leader may have granted, as far as known here.
    pub(crate) fn longest_lease(&self) -> Duration {
        self.voter.longest_lease()
    }

    /// Whether this voter is the leader of `term` as far as it has heard. Proves nothing: only that nobody has told it
    /// otherwise, so that what it knows need not be thrown away.
    pub(crate) fn is_elected(&self, term: u64) -> bool {
        self.voter.elected_term() == Some(term) && !self.voter.drill.is_active()
    }

    /// Proposes what only the leader of `term` can know; refused by any other voter, and not forwarded.
    pub(crate) async fn propose_in(
        &self,
        term: u64,
        command: Command,
        deadline: Duration,
    ) -> Answer {
        let proposal = Proposal { operation: OperationId::random(), command };
        self.voter.propose_in(term, proposal.into(), deadline).await
    }

    /// Proposes a command of layout 3 as the leader of `term`, once the role
    /// [tracks directories](Self::tracks_directories).
    pub(crate) async fn propose_directory_in(
        &self,
        term: u64,
        command: DirectoryCommand,
        deadline: Duration,
    ) -> Answer {
        self.voter.propose_in(term, AnyProposal::Directory(command), deadline).await
    }

    /// Tells whether the metadata may remember data directories: every member reads layout 3.
    pub(crate) fn tracks_directories(&self) -> bool {
        self.view().has_directories() || self.layout_read_by_all() >= NEWEST_LAYOUT
    }

    /// The newest metadata layout that every voter and learner reads. A member that is away counts
    /// with what it said last, and with the oldest layout if it has said nothing since this process
    /// started.
    pub(crate) fn layout_read_by_all(&self) -> u8 {
        self.voter.layout_read_by_all()
    }

    /// Waits until this voter leads or knows who does, for as long as `within`.
    pub(crate) async fn leader_known(&self, within: Duration) {
        let until = Instant::now() + within;
        let (mut contacts, mut metrics) =
            (self.voter.contacts.changed(), self.voter.node.metrics());
        while self.voter.likely_leader().is_none() {
            tokio::select! {
                _ = contacts.changed() => {}
                _ = metrics.changed() => {}
                () = sleep_until(until) => return,
            }
        }
    }

    /// The metadata as this voter has applied it.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.voter.node.view()
    }

    /// The applied index, as it rises.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.voter.node.machine().applied()
    }

    /// Takes note that a node has asked this voter something.
    pub(crate) fn hear_node(&self, node: NodeId, incarnation: u64) {
        self.voter.last_seen.note(node, incarnation);
    }

    /// Live nodes, by the metadata, that this voter has not heard lately although nobody leads who would look after them.
    #[must_use]
    pub fn silent_nodes(&self) -> Vec<NodeId> {
        let Some(heard) = self.voter.nodes_heard() else { return Vec::new() };
        let view = self.view();
        let live = view.nodes().filter(|node| !node.gone).map(|node| node.id);
        live.filter(|node| !heard.contains_key(node)).collect()
    }

    /// What this voter sees of the quorum, without asking anybody.
    #[must_use]
    pub fn quorum_status(&self) -> QuorumStatus {
        self.voter.quorum_status()
    }

    /// The state machine itself, to stall it.
    #[cfg(test)]
    pub(crate) fn machine(&self) -> &crate::raft::StateMachine {
        self.voter.node.machine()
    }

    /// How many proposals this voter has refused because too many waited.
    #[must_use]
    pub fn throttled(&self) -> u64 {
        self.voter.proposals.throttled()
    }

    /// Begins a snapshot now instead of after the next thousands of entries. It is written beside everything else.
    ///
    /// # Errors
    ///
    /// [`StartError::Raft`]: this voter has stopped.
    pub async fn begin_snapshot(&self) -> Result<(), StartError> {
        let begun = self.voter.node.raft().trigger().snapshot().await;
        begun.map_err(|source| StartError::Raft { source: Box::new(source) })
    }

    /// Changes this process has seen admitted while it led; canaries do not count.
    #[must_use]
    pub fn changes_admitted(&self) -> u64 {
        self.voter.stats.changes()
    }

    /// Takes what the nodes told the leader's session server, for the status of every voter.
    pub(crate) fn set_data_load(&self, data: Option<DataLoad>) {
        self.voter.stats.set_data(data);
    }

    /// Where the leader is, as far as known; `None` also when it is this voter's guess that nobody leads.
    #[must_use]
    pub fn leader_hint(&self) -> Option<VoterHint> {
        self.voter.hint(&self.voter.likely_leader()?)
    }

    /// The connections of nodes; to be taken once, by the session server.
    #[must_use]
    pub fn session_connections(&self) -> Option<mpsc::Receiver<SessionConnection>> {
        self.voter.sessions.take_receiver()
    }

    /// The voter's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.voter.name()
    }

    /// Where others are told that its admin API is.
    pub(crate) fn admin_address(&self) -> &str {
        &self.voter.admin_address
    }

    /// The clock values it was started with.
    #[must_use]
    pub fn timings(&self) -> Timings {
        self.voter.config.timings
    }

    /// Waits until the voter has stopped. Returns why, if nobody asked it to: its disk has failed, most likely. Started again on
    /// its directory, it looks at what is there.
    pub async fn ended(&self) -> Option<String> {
        self.voter.lifecycle.stopped().await
    }

    /// Stops the voter in order: afterwards nothing is in flight, and its directory and address are free.
    pub async fn stop(&self) {
        self.voter.lifecycle.request_stop();
        self.ended().await;
    }
}
