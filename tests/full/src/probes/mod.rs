//! The probes: clients that call the nodes' engines directly, as an embedding broker does.
//!
//! They see promises, epochs and replicas, which no client on the network sees. So their history is
//! checked against every invariant about order, from I1 to I12.

mod clients;
mod counter;
mod deletions;
mod disturbances;
mod recorder;
mod streams;

use anyhow::ensure;
use futures_util::future::{join_all, try_join_all};
use palisade_sidecar::types::ReplicaState;
use palisade_testkit::{Check, Cluster};
use palisade_workload::pace::Pace;
use palisade_workload::target::{ADMIN_DEADLINE, until};

use self::clients::{Deduplication, Writer};
use self::counter::Counter;
use self::recorder::Recorder;
pub(crate) use self::streams::keeps_policy;
use self::streams::{COUNTER, Streams};
use crate::invariants::content::BULK_CLIENT_FIRST;
use crate::invariants::history::{Event, Log, ReadKind};
use crate::invariants::{checkers, trace};
use crate::operator::Operator;
use crate::script::{PACE, Reached, hurry_before_faults};

/// The first violation has its trace. The later ones are often its consequences.
const VIOLATIONS_SHOWN_MAX: usize = 5;

pub(crate) async fn run(cluster: &Cluster) -> anyhow::Result<Reached> {
    let pace = Pace::new(PACE);
    let recorder = Recorder::new(cluster);
    let streams = Streams::new(cluster, &recorder, &pace);
    let logs = streams.create_first().await?;
    let counter = Counter::new(cluster);
    let operator = Operator::new(cluster).await?;
    let mut writers = Vec::new();
    for log in &logs {
        let first = if fastrand::u8(..4) == 0 { BULK_CLIENT_FIRST } else { 1 } + 2 * log.0;
        writers.push(Writer::new(&recorder, *log, first, Deduplication::Sequence));
        writers.push(Writer::new(&recorder, *log, first + 1, Deduplication::Expected));
    }

    let during_faults = async {
        tokio::join!(
            join_all(logs.iter().map(|log| clients::read(&recorder, *log, &pace))),
            join_all(logs.iter().map(|log| deletions::delete(&recorder, *log))),
            streams.change_limits(&logs),
            streams.create_more(),
            disturbances::elect_recklessly(&recorder),
            hurry_before_faults(cluster, &pace),
            operator.run(),
        )
    };
    let course = async {
        let faults = async {
            disturbances::disturb(cluster, &recorder, &logs).await;
            cluster.inject_rounds().await;
        };
        tokio::select! {
            () = faults => {}
            _ = during_faults => unreachable!("these clients do not end"),
        }
        cluster.heal_all();
        tokio::select! {
            recovered = recover(cluster, &writers, &counter) => recovered?,
            () = operator.keep_undoing() => unreachable!("the operator does not end"),
        }
        try_join_all(logs.iter().map(|log| until(async || recorder.read_replicas(*log).await)))
            .await?;
        until(async || streams.list().await).await
    };
    let working = async {
        let writing = join_all(writers.iter().map(|writer| writer.run(&pace)));
        tokio::join!(writing, counter.run(&pace), recorder.watch(), recorder.read_new_owners())
    };
    let ended = tokio::select! {
        ended = course => ended,
        _ = working => unreachable!("these clients do not end"),
    };
    if let Err(error) = ended {
        cluster.fail(Check::Liveness, format!("after all faults: {error:#}"));
    }
    Ok(Reached { changes: operator.admitted(), ..check(cluster, &recorder) })
}

/// Waits until each writer is served again, and every replica of the probes has caught up.
async fn recover(
    cluster: &Cluster,
    writers: &[Writer<'_>],
    counter: &Counter<'_>,
) -> anyhow::Result<()> {
    let acknowledged: Vec<_> = writers.iter().map(Writer::acknowledged).collect();
    let count = counter.highest();
    until(async || {
        for (writer, before) in writers.iter().zip(&acknowledged) {
            // The first acknowledgement may be of a request from before the end of the faults.
            ensure!(writer.acknowledged() > before + 1, "{writer} is not served");
        }
        ensure!(counter.highest() > count + 1, "{COUNTER} is not served");
        for partition in cluster.admin().partition_health(None, None, ADMIN_DEADLINE).await? {
            let states = &partition.replica_states;
            let is_in_sync = states.iter().all(|replica| replica.state == ReplicaState::InSync);
            ensure!(is_in_sync && partition.entry.joining.is_empty(), "unsettled: {partition:?}");
        }
        Ok(())
    })
    .await
}

fn check(cluster: &Cluster, recorder: &Recorder<'_>) -> Reached {
    let history = recorder.take_history();
    let violations = checkers::check(&history);
    if let Some(first) = violations.first() {
        if let Some((Log(number), _)) = first.place {
            cluster.note(format!("p{number} is {}", recorder.name(Log(number))));
        }
        trace::trace_of(&history, first).iter().for_each(|line| cluster.note(line));
    }
    for violation in violations.iter().take(VIOLATIONS_SHOWN_MAX) {
        cluster.fail(Check::Safety, violation);
    }
    let mut reached = Reached::default();
    for entry in history.entries() {
        match entry.event {
            Event::Acknowledged { .. } => reached.acknowledged += 1,
            Event::Owns { epoch, .. } if epoch.ballot() > 0 => reached.self_elections += 1,
            Event::Read { kind: ReadKind::Fresh, .. } => reached.fresh_reads += 1,
            Event::Sealed { .. } => reached.seals += 1,
            Event::Stopped { .. } => reached.stopped_replicas += 1,
            Event::Deleted { .. } => reached.deletions += 1,
            _ => {}
        }
    }
    reached
}
