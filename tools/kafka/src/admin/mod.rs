//! Topics and their configs. Each change goes through the node's admin API to the voters.

mod cleanup;
pub(crate) mod configs;
pub(crate) mod definitions;
mod refusal_code;
pub(crate) mod topic_config;
pub(crate) mod topics;

use std::time::Duration;

use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminError, ChangeRequest, ConfigureRequest, StreamHealth,
};
use tokio::time::sleep;

use self::definitions::invalid;
use self::refusal_code::RefusalCode;
use crate::cluster::Cluster;
use crate::lists::in_parallel;
use crate::wire::{ErrorCode, Failure};

/// How long a change may take. Without a majority, it is refused at once.
pub(crate) const DEADLINE: Duration = Duration::from_secs(10);

/// How long a response waits until this broker's routing table shows the change.
pub(crate) const VISIBLE_WAIT: Duration = Duration::from_secs(3);

/// The most changes that one request has in flight. The voters commit them together.
pub(crate) const CHANGES_AT_ONCE: usize = 48;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Proposes a change.
pub(crate) async fn propose(
    cluster: &Cluster,
    change: AdminChange,
    dry_run: bool,
) -> Result<(), Failure> {
    let request = ChangeRequest { dry_run, ..ChangeRequest::new(change) };
    submit(cluster, || cluster.admin.change(&request, DEADLINE)).await
}

/// Creates or alters a topic together with its labels.
pub(crate) async fn configure(
    cluster: &Cluster,
    request: &ConfigureRequest,
) -> Result<(), Failure> {
    submit(cluster, || cluster.admin.configure(request, DEADLINE)).await
}

/// Configures each topic, with few requests to the voters. None is sent after `deadline`.
pub(crate) async fn configure_all(
    cluster: &Cluster,
    requests: &[ConfigureRequest],
    deadline: Option<Duration>,
) -> Vec<Result<(), Failure>> {
    let mut results = Vec::new();
    let check_deadline = || {
        if deadline.is_some_and(|deadline| cluster.now() > deadline) {
            Err(unavailable("the request has timed out, and this topic was not created"))
        } else {
            Ok(())
        }
    };
    while let rest @ [_, ..] = &requests[results.len()..] {
        let send = async {
            check_deadline()?;
            cluster.admin.configure_many(rest, DEADLINE).await.map_err(unavailable)
        };
        let answers: Vec<_> = match send.await {
            Ok(answers) => (results.len()..).zip(answers).collect(),
            Err(failure) => {
                results.resize(requests.len(), Err(failure));
                break;
            }
        };
        let settled = in_parallel(&answers, CHANGES_AT_ONCE, |(at, answer)| async move {
            if !is_transient(answer) {
                return outcome(answer);
            }
            // A single request waits for a leader.
            check_deadline()?;
            configure(cluster, &requests[*at]).await
        });
        results.extend(settled.await);
    }
    results
}

async fn stream_entry(cluster: &Cluster, name: &str) -> Result<StreamHealth, Failure> {
    let entry = cluster.admin.stream_health(name, DEADLINE).await.map_err(unavailable)?;
    entry.ok_or_else(|| unknown_topic(name))
}

/// Sends a change, and retries while the voters elect a leader.
async fn submit<F>(cluster: &Cluster, send: impl Fn() -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<AdminAnswer, AdminError>>,
{
    let deadline = cluster.now() + DEADLINE;
    loop {
        let answer = send().await.map_err(unavailable)?;
        if !is_transient(&answer) || cluster.now() >= deadline {
            return outcome(&answer);
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn is_transient(answer: &AdminAnswer) -> bool {
    matches!(answer, AdminAnswer::Refused { reason, live, needed, .. }
        if RefusalCode::of(reason).error_code() == ErrorCode::REQUEST_TIMED_OUT
            && (live >= needed || RefusalCode::of(reason) != RefusalCode::NoMajority))
}

fn outcome(answer: &AdminAnswer) -> Result<(), Failure> {
    match answer {
        AdminAnswer::Admitted { .. } => Ok(()),
        AdminAnswer::Unknown { unconfirmed, .. } if !unconfirmed.is_empty() => {
            Err(unavailable(format!(
                "the topic's name is free, but the brokers {} have not deleted their replicas, and \
                 could still serve the topic until they reach the voters",
                unconfirmed.join(", ")
            )))
        }
        AdminAnswer::Unknown { operation_id, .. } => Err(unavailable(format!(
            "the outcome is unknown; `palisade op show {operation_id}` looks it up"
        ))),
        AdminAnswer::Refused { reason, live, needed, missing, .. }
            if live < needed && RefusalCode::of(reason) == RefusalCode::NoMajority =>
        {
            Err(unavailable(format!(
                "the metadata majority is lost, so nothing was changed (voters: {live} live, \
                 {needed} needed; missing: {})",
                missing.join(", ")
            )))
        }
        AdminAnswer::Refused { reason, message, .. } => Err(match RefusalCode::of(reason) {
            RefusalCode::BadAckQuorum | RefusalCode::BadMinReplicas => {
                invalid("min.insync.replicas", message)
            }
            RefusalCode::SelfElectNotAllowed => invalid(
                "palisade.majority.policy",
                format!("expected fail-closed or serve-settled, because {message}"),
            ),
            code => code.error_code().because(message),
        }),
    }
}

pub(crate) fn unavailable(reason: impl ToString) -> Failure {
    ErrorCode::REQUEST_TIMED_OUT.because(reason)
}

pub(crate) fn unknown_topic(name: &str) -> Failure {
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.because(format!("there is no topic {name:?}"))
}
