//! Topics and their configs. Each change goes through the node's admin API to the voters.

mod cleanup;
pub(crate) mod configs;
pub(crate) mod definitions;
pub(crate) mod topic_config;
pub(crate) mod topics;

use std::time::Duration;

use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminError, ChangeRequest, ConfigureRequest, StreamHealth,
};
use tokio::time::sleep;

use self::definitions::invalid;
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

/// Creates or alters the topic `name` together with its labels.
pub(crate) async fn configure(
    cluster: &Cluster,
    name: &str,
    request: &ConfigureRequest,
) -> Result<(), Failure> {
    match submit(cluster, || cluster.admin.configure(request, DEADLINE)).await {
        Err(failure) if failure.code == ErrorCode::UNSUPPORTED_VERSION => {
            configure_in_two_steps(cluster, name, request).await
        }
        done => done,
    }
}

/// Configures each named topic, with few requests to the voters. None is sent after `deadline`.
pub(crate) async fn configure_all(
    cluster: &Cluster,
    topics: Vec<(&str, ConfigureRequest)>,
    deadline: Option<Duration>,
) -> Vec<Result<(), Failure>> {
    let (names, requests): (Vec<_>, Vec<_>) = topics.into_iter().unzip();
    let names = &names;
    let requests = &requests;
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
            match outcome(answer) {
                // A single request waits for a leader, and works with old voters.
                Err(failure)
                    if is_transient(answer) || failure.code == ErrorCode::UNSUPPORTED_VERSION =>
                {
                    check_deadline()?;
                    configure(cluster, names[*at], &requests[*at]).await
                }
                done => done,
            }
        });
        results.extend(settled.await);
    }
    results
}

/// Keeps topics manageable during a rolling upgrade, while a voter lacks the atomic change.
async fn configure_in_two_steps(
    cluster: &Cluster,
    name: &str,
    request: &ConfigureRequest,
) -> Result<(), Failure> {
    if let Some(ack_quorum) = request.ack_quorum
        && (request.min_replicas.is_some()
            || ack_quorum != stream_entry(cluster, name).await?.entry.ack_quorum)
    {
        let rule = "min.insync.replicas can be changed once every voter is upgraded and running";
        return Err(ErrorCode::INVALID_CONFIG.because(rule));
    }
    if request.compaction.is_some() {
        let rule = "topics can be compacted once every voter is upgraded and running";
        return Err(ErrorCode::INVALID_CONFIG.because(rule));
    }
    propose(cluster, request.change.clone(), request.dry_run).await?;
    if request.dry_run || request.labels.is_empty() {
        return Ok(());
    }
    let labels: Vec<_> =
        request.labels.iter().map(|(key, it)| (key.as_str(), it.as_deref())).collect();
    cluster.node.set_stream_labels(name, &labels, DEADLINE).await.map_err(unavailable)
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
        if code_of(reason) == ErrorCode::REQUEST_TIMED_OUT
            && (live >= needed || reason != "no_majority"))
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
            if live < needed && reason == "no_majority" =>
        {
            Err(unavailable(format!(
                "the metadata majority is lost, so nothing was changed (voters: {live} live, \
                 {needed} needed; missing: {})",
                missing.join(", ")
            )))
        }
        AdminAnswer::Refused { reason, message, .. } => Err(match reason.as_str() {
            "bad_ack_quorum" | "bad_min_replicas" => invalid("min.insync.replicas", message),
            "self_elect_not_allowed" => invalid(
                "palisade.majority.policy",
                format!("expected fail-closed or serve-settled, because {message}"),
            ),
            _ => code_of(reason).because(message),
        }),
    }
}

fn code_of(reason: &str) -> ErrorCode {
    match reason {
        "no_majority" | "no_leader" | "busy" | "stopping" | "change_under_way" => {
            ErrorCode::REQUEST_TIMED_OUT
        }
        // An old voter does not know the route.
        "voters_too_old" | "not_found" => ErrorCode::UNSUPPORTED_VERSION,
        "stream_exists" => ErrorCode::TOPIC_ALREADY_EXISTS,
        "stream_not_found" => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        "bad_name" => ErrorCode::INVALID_TOPIC_EXCEPTION,
        "bad_partition_count" | "partitions_only_grow" => ErrorCode::INVALID_PARTITIONS,
        "too_few_nodes" | "too_few_hosts" | "replicas_not_served" => {
            ErrorCode::INVALID_REPLICATION_FACTOR
        }
        "bad_replicas" | "shared_host" | "node_not_found" => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        "bad_compaction" | "node_too_old" | "out_of_bounds" => ErrorCode::INVALID_CONFIG,
        _ => ErrorCode::POLICY_VIOLATION,
    }
}

pub(crate) fn unavailable(reason: impl ToString) -> Failure {
    ErrorCode::REQUEST_TIMED_OUT.because(reason)
}

pub(crate) fn unknown_topic(name: &str) -> Failure {
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.because(format!("there is no topic {name:?}"))
}
