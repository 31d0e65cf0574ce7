//! The voter's [`AdminSource`].

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_engine::io::clock::Clock;
use palisade_sidecar_metadata::api::{
    AdminAnswer, AdminChange, ChangeRequest, ConfigureRequest, CreateQueueRequest,
    CreateStreamRequest, Exemption, NodeEntry, SafeguardRequest, StatusReport, ToolChange,
    UserRequest, stream_of,
};
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Access;
use palisade_sidecar_metadata::state::{
    Command, Done, NEWEST_LAYOUT, OperationId, Outcome, Refusal, Setting, StreamKind, View,
};
use palisade_sidecar_metadata::status::{Answer, Consumers, VoterRequest};
use palisade_sidecar_voter::member::MetadataRole;
use palisade_sidecar_voter::session::SessionObserver;
use tokio::time::{Instant, timeout};

use crate::metrics::MetricsText;
use crate::source::{AdminSource, BoxFuture, Readiness, Ready};

/// The retry delay for a change that cannot be committed now.
const RETRY_AFTER_MS: u64 = 1000;

/// The data behind a voter's admin server.
#[derive(Debug)]
pub struct VoterAdmin {
    role: MetadataRole,
    sessions: SessionObserver,
}

impl VoterAdmin {
    /// Combines a voter's role and its session server.
    #[must_use]
    pub fn new(role: MetadataRole, sessions: SessionObserver) -> VoterAdmin {
        VoterAdmin { role, sessions }
    }
}

impl AdminSource for VoterAdmin {
    fn status(&self) -> StatusReport {
        let health = self.role.health();
        let mut nodes = NodeEntry::all(health.view());
        for node in &mut nodes {
            let id = NodeId::of(node.id);
            node.silent = health.is_silent(id);
            // Without a majority, a node that has restarted cannot register where it listens now.
            if let Some(report) = health.report(id) {
                node.data_address.clone_from(&report.data_address);
                node.admin_address.clone_from(&report.admin_address);
            }
        }
        StatusReport::new(self.role.name(), self.role.quorum_status(), nodes)
    }

    fn view(&self) -> Option<Arc<View>> {
        // A voter with an empty directory would make the cluster look empty. A halted or rejected
        // voter would show metadata that the cluster does not have.
        Some(self.role.view())
            .filter(|view| view.cluster.is_some() && why_out(&self.role).is_none())
    }

    fn advertised(&self) -> Option<String> {
        Some(self.role.admin_address().to_owned())
    }

    fn role(&self) -> Option<&MetadataRole> {
        Some(&self.role)
    }

    fn ports(&self) -> &Ports {
        self.role.ports()
    }

    fn change(&self, request: ChangeRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(submit_change(&self.role, request, deadline))
    }

    fn create_queue(
        &self,
        request: CreateQueueRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let exemption = request.config.dead_letter.clone().map(Exemption::of_dead_letters);
        let change = submit_queue(&self.role, request, deadline);
        Box::pin(exempt_after(&self.role, change, exemption, deadline))
    }

    fn configure(
        &self,
        request: ConfigureRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let exemption = Exemption::of_compaction(&request);
        let change = submit_configuration(&self.role, request, deadline);
        Box::pin(exempt_after(&self.role, change, exemption, deadline))
    }

    fn safeguard(
        &self,
        request: SafeguardRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        let exemption = match &request.change {
            ToolChange::CreateQueue { config, .. } => {
                config.dead_letter.clone().map(Exemption::of_dead_letters)
            }
            _ => None,
        };
        let SafeguardRequest { change, dry_run, operation_id, .. } = request;
        let change = submit_command(&self.role, change.into(), operation_id, dry_run, deadline);
        Box::pin(exempt_after(&self.role, change, exemption, deadline))
    }

    fn change_user(&self, request: UserRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer> {
        let UserRequest { change, dry_run, operation_id, .. } = request;
        let command = Command::ChangeUser(change);
        Box::pin(submit_command(&self.role, command, operation_id, dry_run, deadline))
    }

    fn access(&self) -> Access {
        // The users of a halted or rejected voter are out of date, so it serves only members.
        Access::of_voter(self.role.security().clone(), self.view().as_deref())
    }

    fn consumers(&self) -> Consumers {
        let health = self.role.health();
        let reports = health.view().nodes().filter_map(|node| health.report(node.id));
        let view = health.view();
        let queues = view.streams().filter(|stream| stream.kind == StreamKind::Queue);
        Consumers::merge(reports.map(|report| &report.consumers))
            .with_uncounted(queues.map(|queue| queue.name.as_str()))
    }

    fn readiness(&self) -> Readiness {
        let majority = self.role.quorum_status().majority;
        let live = majority.live;
        let needed = majority.needed;
        let admin = if let Some(reason) = self.role.halted() {
            Ready::No { reason: format!("this voter has stopped voting permanently: {reason}") }
        } else if majority.held {
            Ready::Yes
        } else if live < needed {
            let missing = majority.missing.join(", ");
            Ready::No {
                reason: format!("{live} of {needed} voters needed are live; missing {missing}"),
            }
        } else if majority.leader.is_some() {
            Ready::No { reason: "no change has been admitted recently".to_owned() }
        } else {
            Ready::No { reason: "no leader is known".to_owned() }
        };
        Readiness { data: Ready::NotHere, voter: admin.clone(), admin }
    }

    fn metrics(&self, text: &mut MetricsText) {
        let view = self.role.view();
        text.gauge("applied_index", "Metadata index applied here", view.index);
        text.gauge("streams", "Live streams", view.streams().count());
        text.gauge("partitions", "Partitions of live streams", view.partition_count());
        text.gauge("nodes", "Nodes ever registered", view.nodes().count());
        let gone = view.nodes().filter(|node| node.gone).count();
        text.gauge("nodes_gone", "Nodes declared gone", gone);
        if let Some(began_ms) = view.last_backup_ms() {
            let help = "Time since the last complete backup of all streams began";
            let now_ms = HostClock.wall().0 / 1000;
            text.gauge("backup_age_seconds", help, now_ms.saturating_sub(began_ms) / 1000);
        }
        let changes = self.role.changes_admitted();
        text.counter("changes_admitted_total", "Changes admitted while this voter led", changes);
        let help = "1 if this voter has stopped voting permanently and must be replaced";
        text.gauge("voter_halted", help, u8::from(self.role.halted().is_some()));
        let help = "Other voters that answer, and have different metadata or have lost entries";
        text.gauge("voters_differing", help, self.role.voters_differing());
        let help = "The newest metadata layout that every voter and learner is known to read";
        text.gauge("layout_read_by_all", help, self.role.layout_read_by_all());
        let sessions = self.sessions.status();
        text.gauge("sessions", "Nodes with a session here", sessions.sessions);
        text.gauge("nodes_silent", "Nodes that are late with renewals", sessions.suspected.len());
        let help = "1 if so many leases expired at once that this voter suspects its own network";
        text.gauge("voter_doubts_itself", help, u8::from(sessions.is_doubting));
        text.counter("leases_granted_total", "Renewals answered with a lease", sessions.renewals);
        let refused = sessions.renewals_refused;
        text.counter("leases_refused_total", "Renewals answered without a lease", refused);
        text.counter("pushes_sent_total", "Pushes of grants to nodes", sessions.pushes);
        let gone = sessions.declared_gone;
        text.counter("nodes_declared_gone_total", "Node incarnations declared gone", gone);
        let help = "Streams that have replicas on nodes but are not in the metadata; they are kept";
        text.gauge("streams_unclaimed", help, sessions.unclaimed_streams);
        let help = "Partitions without an owner because too few replicas can report their logs";
        text.gauge("partitions_stranded", help, sessions.stranded);
        let help = "Changes refused because the queue was full";
        text.counter("changes_throttled_total", help, self.role.throttled());
    }
}

async fn submit_change(
    role: &MetadataRole,
    mut request: ChangeRequest,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    let operation = request.operation_id.unwrap_or_else(OperationId::random);
    if let Some(answer) = check_member(role, operation, until).await {
        return answer;
    }
    let is_dry_run = request.dry_run;
    if let AdminChange::Voters(change) = request.change {
        let request = VoterRequest { operation, change, dry_run: is_dry_run };
        let mut answer = role.change_voters(request, time_left(until)).await.into();
        if let AdminAnswer::Admitted { dry_run, .. } = &mut answer {
            *dry_run = is_dry_run;
        }
        return answer;
    }
    if let AdminChange::CreateStream(_) = request.change {
        let mut creation = ConfigureRequest::new(request.change);
        creation.fill_in(&role.view());
        if !creation.labels.is_empty() {
            creation.dry_run = is_dry_run;
            creation.operation_id = Some(operation);
            return submit_configuration(role, creation, time_left(until)).await;
        }
        request.change = creation.change;
    }
    if let AdminChange::SetConfig { key, .. } = &request.change
        && Setting::is_stream_default(key)
        && role.view().layout().max(role.layout_read_by_all()) < NEWEST_LAYOUT
    {
        return refuse(role, &Refusal::VotersTooOld, 0);
    }
    match translate(role, &request.change, operation, until).await {
        ControlFlow::Break(answer) => answer,
        ControlFlow::Continue(command) if is_dry_run => dry_run(role, operation, &command),
        ControlFlow::Continue(command) => {
            let drained = match &command {
                Command::SetDuty { node, .. } => Some(*node),
                _ => None,
            };
            let mut answer = role.propose_as(operation, command, time_left(until)).await.into();
            if let (Some(node), AdminAnswer::Admitted { index, keeps, .. }) = (drained, &mut answer)
                && is_applied(role, *index, time_left(until)).await
            {
                let view = role.view();
                *keeps = view.node(node).map_or_else(Vec::new, |node| view.kept_by(node));
            }
            answer
        }
    }
}

/// Makes `change`, and then lifts the default retention of the stream that it exempts. If that second
/// step fails, the outcome is unknown, and a repetition of the change completes it.
async fn exempt_after(
    role: &MetadataRole,
    change: impl Future<Output = AdminAnswer>,
    exemption: Option<Exemption>,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    let answer = change.await;
    let (Some(exemption), &AdminAnswer::Admitted { index, operation_id, dry_run: false, .. }) =
        (exemption, &answer)
    else {
        return answer;
    };
    if !is_applied(role, index, time_left(until)).await {
        return AdminAnswer::unknown(operation_id);
    }
    let Some(request) = exemption.request(&role.view()) else { return answer };
    match submit_configuration(role, request, time_left(until)).await {
        AdminAnswer::Admitted { .. } => answer,
        failure => {
            tracing::warn!(?exemption, ?failure, "cannot lift the default retention");
            AdminAnswer::unknown(operation_id)
        }
    }
}

/// Returns the reason if this voter has halted, or if the other voters reject it.
pub(crate) fn why_out(role: &MetadataRole) -> Option<String> {
    role.halted().map(str::to_owned).or_else(|| role.rejection())
}

/// Returns an answer that sends the client to the next address, if this voter would judge a change
/// by metadata that is not the cluster's.
async fn check_member(
    role: &MetadataRole,
    operation: OperationId,
    until: Instant,
) -> Option<AdminAnswer> {
    match why_out(role) {
        Some(why) => Some(refuse(role, &Refusal::KeptOut { why }, RETRY_AFTER_MS)),
        // The voter is new or was wiped, and only the others can tell which.
        None if role.view().cluster.is_none() => catch_up(role, operation, until).await,
        None => None,
    }
}

/// Commits a barrier and applies everything before it. Returns the answer if that fails.
async fn catch_up(
    role: &MetadataRole,
    operation: OperationId,
    until: Instant,
) -> Option<AdminAnswer> {
    match role.propose(Command::Noop, time_left(until)).await {
        Answer::Admitted { index, .. } if is_applied(role, index, time_left(until)).await => None,
        Answer::Admitted { .. } => Some(AdminAnswer::unknown(operation)),
        // Nothing has been proposed under this operation id, so a barrier with an unknown outcome
        // is a plain refusal.
        Answer::Unknown { .. } => Some(refuse(role, &Refusal::NoLeader, RETRY_AFTER_MS)),
        refused => Some(refused.into()),
    }
}

fn time_left(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

/// Returns the command for a change, or else the answer. This voter may not have applied the
/// creation of a named object yet. Before it answers "not found", it therefore commits a barrier
/// and applies everything before that barrier.
async fn translate(
    role: &MetadataRole,
    change: &AdminChange,
    operation: OperationId,
    until: Instant,
) -> ControlFlow<AdminAnswer, Command> {
    if let Ok(command) = change.command(&role.view()) {
        return ControlFlow::Continue(command);
    }
    if let Some(answer) = catch_up(role, operation, until).await {
        return ControlFlow::Break(answer);
    }
    let view = role.view();
    if let Some(first) = view.operation(operation) {
        return ControlFlow::Break(match &first.outcome {
            Outcome::Done(done) => admitted(first.index, operation, done, false),
            Outcome::Refused(reason) => refuse(role, reason, 0),
        });
    }
    match change.command(&view) {
        Ok(command) => ControlFlow::Continue(command),
        Err(reason) => ControlFlow::Break(refuse(role, &reason, 0)),
    }
}

async fn submit_configuration(
    role: &MetadataRole,
    mut request: ConfigureRequest,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    let operation = request.operation_id.unwrap_or_else(OperationId::random);
    if let Some(answer) = check_member(role, operation, until).await {
        return answer;
    }
    if let AdminChange::CreateStream(stream) = &request.change
        && let Some(answer) =
            first_answer(&role.view(), operation, stream).filter(|_| !request.dry_run)
    {
        return answer;
    }
    request.fill_in(&role.view());
    let command = match translate(role, &request.change, operation, until).await {
        ControlFlow::Continue(command) => command,
        ControlFlow::Break(answer) => return answer,
    };
    let is_dry_run = request.dry_run;
    match request.configuration(command) {
        Err(reason) => refuse(role, &reason, 0),
        Ok(change) if is_dry_run => dry_run(role, operation, &change),
        Ok(change) => {
            let answer = role.propose_as(operation, change, time_left(until)).await;
            if let Answer::Admitted { index, .. } = answer {
                // The caller may read the settings back from this voter at once.
                is_applied(role, index, time_left(until)).await;
            }
            answer.into()
        }
    }
}

/// Returns the answer to an earlier attempt of a creation that has succeeded. The state machine
/// would take the retry for another command if the hosts or the defaults have changed since.
fn first_answer(
    view: &View,
    operation: OperationId,
    request: &CreateStreamRequest,
) -> Option<AdminAnswer> {
    let first = view.operation(operation)?;
    let Outcome::Done(done) = &first.outcome else { return None };
    let stream = view.stream(stream_of(done)?)?;
    let is_repeat = stream.name == request.name
        && stream.partitions.len() == request.partitions as usize
        && [0, stream.replicas].contains(&request.replicas);
    is_repeat.then(|| admitted(first.index, operation, done, false))
}

/// Waits until this voter has applied an entry. Returns `false` on timeout.
async fn is_applied(role: &MetadataRole, index: u64, within: Duration) -> bool {
    let mut applied = role.applied();
    let caught_up = applied.wait_for(|applied| *applied >= index);
    matches!(timeout(within, caught_up).await, Ok(Ok(_)))
}

async fn submit_queue(
    role: &MetadataRole,
    request: CreateQueueRequest,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    let operation = request.stream.operation_id.unwrap_or_else(OperationId::random);
    let is_dry_run = request.stream.dry_run;
    if let Some(answer) = check_member(role, operation, until).await {
        return answer;
    }
    let view = role.view();
    if let Some(answer) = first_answer(&view, operation, &request.stream).filter(|_| !is_dry_run) {
        return answer;
    }
    match request.creation(&view) {
        Err(reason) => refuse(role, &reason, 0),
        Ok(change) if is_dry_run => dry_run(role, operation, &change),
        Ok(change) => role.propose_as(operation, change, time_left(until)).await.into(),
    }
}

/// Submits a command that needs no translation.
async fn submit_command(
    role: &MetadataRole,
    command: Command,
    operation: Option<OperationId>,
    is_dry_run: bool,
    deadline: Duration,
) -> AdminAnswer {
    let until = Instant::now() + deadline;
    let operation = operation.unwrap_or_else(OperationId::random);
    if let Some(answer) = check_member(role, operation, until).await {
        return answer;
    }
    if is_dry_run {
        return dry_run(role, operation, &command);
    }
    role.propose_as(operation, command, time_left(until)).await.into()
}

/// Returns the answer that a change would get. Without a majority, every change is refused.
fn dry_run(role: &MetadataRole, operation: OperationId, command: &Command) -> AdminAnswer {
    let majority = role.quorum_status().majority;
    let view = role.view();
    if !majority.held {
        let reason =
            if majority.live < majority.needed { Refusal::NoMajority } else { Refusal::NoLeader };
        return AdminAnswer::refused(&reason, &majority, RETRY_AFTER_MS);
    }
    match view.dry_run(command) {
        Outcome::Done(done) => admitted(view.index, operation, &done, true),
        Outcome::Refused(reason) => AdminAnswer::refused(&reason, &majority, 0),
    }
}

fn admitted(index: u64, operation_id: OperationId, done: &Done, dry_run: bool) -> AdminAnswer {
    let stream = stream_of(done);
    let keeps = Vec::new();
    AdminAnswer::Admitted { index, operation_id, stream, dry_run, keeps }
}

fn refuse(role: &MetadataRole, reason: &Refusal, retry_after_ms: u64) -> AdminAnswer {
    AdminAnswer::refused(reason, &role.quorum_status().majority, retry_after_ms)
}
