//! Checks that a stream whose deletion has succeeded never acknowledges a record again
//! (`PROTOCOL.md` 38), and deletes such a stream just before the majority is lost.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use palisade_engine::{AppendOptions, RecordBatch};
use palisade_engine_format::rules::Rules;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest, CreateStreamRequest};
use palisade_sidecar::client::{ProducerClient, Record};
use palisade_sidecar::types::{OperationId, Policy};
use palisade_testkit::{Check, Cluster, Fault, Member, Report, Simulation};
use palisade_workload::batch_of;
use palisade_workload::target::{ADMIN_DEADLINE, until};
use tokio::time::{sleep, timeout};

use crate::{disasters, kafka, node};

const STREAM: &str = "doomed";
/// The faults that keep a deletion from a node, or from its disk.
const HIDING_FAULTS: [Fault; 6] = [
    Fault::Kill,
    Fault::PowerCut,
    Fault::Pause,
    Fault::Isolation,
    Fault::CutFromVoters,
    Fault::HungDisk,
];
/// A node that starts without the majority has elected itself after this many seconds.
const ELECTED_WITHIN_S: u32 = 12;
const APPEND_WAIT: Duration = Duration::from_secs(1);
/// The faults are random, and under some of them the mutation does no harm.
const SEEDS_TRIED: u64 = 32;

/// When a deletion counts as a success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Success {
    /// The voters have admitted it, so the replicas are sealed.
    Admitted,
    /// The metadata has lost the stream. This is the mutation `DeletionConfirmed`.
    Committed,
}

/// Fails the run if any node acknowledges a record for the deleted stream `id`, named `name`.
pub(crate) async fn check_not_served(cluster: &Cluster, name: &str, id: u128) {
    for node in node::all(cluster) {
        for replica in node::owned_replicas(node, id) {
            let mut batch = RecordBatch::builder();
            batch.push_record(&Record::new(b"late")).expect("the record is small");
            let append = replica.append(batch.finish(), AppendOptions::default());
            if let Ok(Ok(_)) = timeout(APPEND_WAIT, append).await {
                cluster.fail(Check::Safety, format!("{node} serves {name} after its deletion"));
            }
        }
    }
}

/// Deletes a stream while some of its nodes are faulty. The nodes then come back without the
/// majority, and finally with it. The cluster must be healthy.
pub(crate) async fn delete_before_an_outage(
    cluster: &Cluster,
    success: Success,
) -> anyhow::Result<()> {
    disasters::end_drains(cluster).await?;
    let id = create(cluster).await?;
    let mut holders = node::all(cluster);
    holders.retain(|node| node::replica(*node, STREAM).is_some());
    for node in fastrand::choose_multiple(holders.clone(), fastrand::usize(..=3)) {
        cluster.inject(HIDING_FAULTS[fastrand::usize(..HIDING_FAULTS.len())], node).await;
    }
    let change = AdminChange::DeleteStream { name: STREAM.to_owned(), expected_version: None };
    let request =
        ChangeRequest { operation_id: Some(OperationId::random()), ..ChangeRequest::new(change) };

    let answer = cluster.admin().change(&request, ADMIN_DEADLINE).await?;

    cluster.note(format!("the deletion of {STREAM} is answered with {answer:?}"));
    let is_committed = cluster.admin().stream(STREAM, ADMIN_DEADLINE).await?.is_none();
    let has_succeeded = match success {
        Success::Admitted => matches!(answer, AdminAnswer::Admitted { .. }),
        Success::Committed => is_committed,
    };
    if has_succeeded {
        check_not_served(cluster, STREAM, id).await;
    }
    restart_without_majority(cluster, &holders).await;
    for _ in 0..ELECTED_WITHIN_S {
        sleep(Duration::from_secs(1)).await;
        if has_succeeded {
            check_not_served(cluster, STREAM, id).await;
        }
    }
    cluster.heal_all();
    until(async || admit(cluster, &request).await).await?;
    check_not_served(cluster, STREAM, id).await;
    until(async || match holders.iter().find(|node| node::replica(**node, STREAM).is_some()) {
        Some(node) => bail!("{node} still has a replica of the deleted stream"),
        None => Ok(()),
    })
    .await
}

/// Creates the stream, and returns its id once it has a record.
async fn create(cluster: &Cluster) -> anyhow::Result<u128> {
    // Each has the default policy for its replicas: `self-elect`, or else `serve-settled`.
    let replicas = [1, 2, 3, 3, 3][fastrand::usize(..5)];
    let stream = CreateStreamRequest { name: STREAM.to_owned(), replicas, ..Default::default() };
    let change = AdminChange::CreateStream(stream);
    let mut request = ChangeRequest::new(change);
    let id = until(async || {
        request.operation_id.get_or_insert_with(OperationId::random);
        let answer = cluster.admin().change(&request, ADMIN_DEADLINE).await?;
        if let AdminAnswer::Admitted { stream, .. } = answer {
            return stream.context("the answer names no stream");
        }
        // A refusal is stored under its operation id.
        request.operation_id.take_if(|_| matches!(answer, AdminAnswer::Refused { .. }));
        bail!("{STREAM} was not created: {answer:?}")
    })
    .await?;
    let mut producer = ProducerClient::new(node::new_client(cluster), STREAM, 0);
    let options = palisade_sidecar::client::AppendOptions::default;
    until(async || Ok(producer.append(batch_of(["first"]), options()).await?)).await?;
    Ok(id.as_u128())
}

async fn admit(cluster: &Cluster, request: &ChangeRequest) -> anyhow::Result<()> {
    let answer = cluster.admin().change(request, ADMIN_DEADLINE).await?;
    ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "the deletion ends as {answer:?}");
    Ok(())
}

/// Some nodes also lose power, which takes whatever they have not made durable.
async fn restart_without_majority(cluster: &Cluster, nodes: &[Member]) {
    cluster.lose_majority().await;
    for node in nodes {
        if fastrand::bool() {
            cluster.inject(Fault::PowerCut, *node).await;
        }
        cluster.heal(*node);
    }
}

/// Runs the script with and without the wait for the replicas.
///
/// # Errors
///
/// Describes a mutation that was not caught, or a script that fails anyway.
pub fn mutate_deletion(first_seed: u64) -> Result<(), String> {
    for seed in (0..SEEDS_TRIED).map(|later| first_seed.wrapping_add(later)) {
        let Report { violations, events, .. } = run(Success::Admitted, seed);
        if !violations.is_empty() {
            return Err(format!(
                "with DeletionConfirmed, seed {seed}: {violations:?} after {events:#?}"
            ));
        }
        let mutated = run(Success::Committed, seed);
        if mutated.violations.iter().any(|violation| violation.check == Check::Safety) {
            return Ok(());
        }
    }
    Err(format!("without DeletionConfirmed, {SEEDS_TRIED} seeds from {first_seed} on pass"))
}

fn run(success: Success, seed: u64) -> Report {
    Simulation::new(|config| node::run(config, Rules::default()), kafka::LogClient::default)
        .stream(kafka::TOPIC, Policy::SelfElect)
        .script(async move |cluster| Ok(delete_before_an_outage(cluster, success).await?))
        .run_seed(seed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_stream_is_served_again_if_the_commit_counts_as_success() {
        assert_eq!(mutate_deletion(1), Ok(()));
    }

    #[test]
    fn stream_is_not_served_after_an_admitted_deletion() {
        for seed in 100..106 {
            let report = run(Success::Admitted, seed);

            assert_eq!(report.violations, [], "seed {seed}: {:#?}", report.events);
        }
    }
}
