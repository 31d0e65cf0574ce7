//! Faults that are aimed at the owners of the probes' logs, and elections that no agent would hold.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_sidecar::Timings;
use palisade_testkit::{Cluster, Fault, Member};
use tokio::time::{sleep, timeout};

use super::recorder::{Recorder, Replica, TIMEOUT};
use crate::invariants::history::{Event, Log};
use crate::node;

const DISTURBANCES: usize = 4;

/// Half of the drift that the leases allow for.
const DRIFT_PPM_MAX: i32 = 5_000;
const STOPPED_PPM: i32 = -1_000_000;

/// One in this many checks mistakes a serving owner for gone.
const MISTAKEN_ONE_OF: u32 = 12;

/// Disturbs one owner at a time, and heals the cluster after each.
pub(super) async fn disturb(cluster: &Cluster, recorder: &Recorder<'_>, logs: &[Log]) {
    let lease = Timings::default().lease;
    for _ in 0..DISTURBANCES {
        sleep(lease.mul_f64(fastrand::f64())).await;
        let log = logs[fastrand::usize(..logs.len())];
        let Some(Replica { node, .. }) = recorder.choose(log) else { continue };
        let duration = lease.mul_f64(0.5 + 1.5 * fastrand::f64());
        match fastrand::u8(..4) {
            0 => {
                cluster.fail_disk(node, fastrand::u64(..20));
                sleep(duration).await;
                cluster.inject(Fault::Kill, node).await;
            }
            1 => {
                skew_clocks(cluster, recorder, node, duration + 2 * lease);
                cluster.inject(Fault::CutFromVoters, node).await;
                sleep(duration).await;
            }
            _ => {
                cluster.lose_majority().await;
                sleep(lease / 2).await;
                let faults = [Fault::Kill, Fault::PowerCut, Fault::Pause, Fault::CutFromNodes];
                cluster.inject(faults[fastrand::usize(..faults.len())], node).await;
                sleep(duration).await;
            }
        }
        cluster.heal_all();
    }
}

/// Lets the lease clocks drift, or stops one or both. Only both excuse a lease that overruns.
fn skew_clocks(cluster: &Cluster, recorder: &Recorder<'_>, node: Member, excused: Duration) {
    let drift_ppm = fastrand::i32(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX);
    let [boottime_ppm, monotonic_ppm] =
        [(); 2].map(|()| if fastrand::bool() { STOPPED_PPM } else { drift_ppm });
    if [boottime_ppm, monotonic_ppm] == [STOPPED_PPM; 2] {
        let until = recorder.now() + excused;
        recorder.note(Event::ClocksStopped { node: node::number(node), until });
    }
    cluster.drift_clocks(node, boottime_ppm, monotonic_ppm);
}

/// Makes nodes without the majority elect themselves, until it is dropped.
///
/// They act sooner than the agent, ignore the order of the successors, and are sometimes wrong
/// about the owner. Safety must depend on none of these (`docs/PROTOCOL.md`, rule 23).
pub(super) async fn elect_recklessly(recorder: &Recorder<'_>) {
    loop {
        sleep(Duration::from_millis(fastrand::u64(50..700))).await;
        let mut elections = Vec::new();
        for log in recorder.logs() {
            let replicas = recorder.sample(log);
            let is_served = replicas.iter().any(|replica| replica.partition.epoch().is_some());
            let stands = |replica: &Replica| {
                replica.partition.epoch().is_none()
                    && node::lacks_majority(replica.node)
                    && fastrand::u32(..if is_served { MISTAKEN_ONE_OF } else { 2 }) == 0
            };
            elections.extend(replicas.into_iter().filter(stands).map(|replica| (log, replica)));
        }
        join_all(elections.into_iter().map(|(log, replica)| elect(recorder, log, replica))).await;
    }
}

async fn elect(recorder: &Recorder<'_>, log: Log, Replica { node, run, partition }: Replica) {
    let Some(gate) = node::engine(node).map(|(_, engine)| engine.gate()) else { return };
    // The engine refuses under any other policy than `self-elect`.
    if let Ok(Ok(taken)) = timeout(TIMEOUT, gate.self_elect(partition.id())).await {
        recorder.note_text(format!("{run} elects itself for {log} in {}", taken.epoch));
    }
}
