//! Creates the probes' streams and changes their retention limits, through the real voters.

use std::time::Duration;

use anyhow::Context as _;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use palisade_testkit::Cluster;
use palisade_workload::pace::Pace;
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::sleep;

use super::recorder::Recorder;
use crate::invariants::history::{Event, Log};
use crate::operator::{SINGLE, destroys_data, insist};

/// The stream with the keyed state.
pub(super) const COUNTER: &str = "counter";

const FAIL_CLOSED: &str = "fail-closed";

/// Small, so that segments roll in a short run.
const SEGMENT_BYTES: u64 = 64 << 10;

/// The streams that are created during the faults.
const LATE_STREAMS: u32 = 3;

/// Returns whether the checkers rely on the stream's policy, so that the operator must leave it.
pub(crate) fn keeps_policy(stream: &str) -> bool {
    stream.ends_with(FAIL_CLOSED)
}

pub(super) struct Streams<'a> {
    cluster: &'a Cluster,
    recorder: &'a Recorder<'a>,
    pace: &'a Pace,
}

impl<'a> Streams<'a> {
    pub(super) fn new(cluster: &'a Cluster, recorder: &'a Recorder, pace: &'a Pace) -> Streams<'a> {
        Streams { cluster, recorder, pace }
    }

    /// Creates the counter's stream, and returns the new logs for the other clients.
    pub(super) async fn create_first(&self) -> anyhow::Result<Vec<Log>> {
        let single = format!("{SINGLE}-{FAIL_CLOSED}");
        let mut streams =
            vec![("self-elect", Policy::SelfElect, 3), (FAIL_CLOSED, Policy::FailClosed, 3)];
        streams.push(if destroys_data(self.cluster) || fastrand::bool() {
            ("serve-settled", Policy::ServeSettled, 3)
        } else {
            (&single, Policy::FailClosed, 1)
        });
        let counter = creation(COUNTER, Policy::SelfElect, 3);
        insist(self.cluster, self.pace, counter).await.context("the counter was refused")?;
        let mut logs = Vec::new();
        for (name, policy, replicas) in streams {
            let log = self.recorder.add(name);
            let created = insist(self.cluster, self.pace, creation(name, policy, replicas)).await;
            created.with_context(|| format!("{name} was refused"))?;
            self.recorder.note(Event::Created { log, policy });
            logs.push(log);
        }
        Ok(logs)
    }

    /// Tries once to create each of a few streams, just as a fault begins.
    pub(super) async fn create_more(&self) {
        for number in 1..=LATE_STREAMS {
            sleep(Duration::from_secs(fastrand::u64(..15))).await;
            self.cluster.before_fault().await;
            let name = format!("late{number}");
            let log = self.recorder.add(&name);
            let policy = Policy::SelfElect;
            let request = ChangeRequest::new(creation(&name, policy, 3));
            self.recorder.note(match self.cluster.admin().change(&request, ADMIN_DEADLINE).await {
                Ok(AdminAnswer::Admitted { .. }) => Event::Created { log, policy },
                Ok(AdminAnswer::Refused { .. }) => Event::CreationRefused { log },
                unknown => Event::Note(format!("{log} may have been created: {unknown:?}")),
            });
        }
    }

    /// Sets and lifts the retention limits of random logs, until it is dropped.
    pub(super) async fn change_limits(&self, logs: &[Log]) {
        while let Some(&log) = fastrand::choice(logs) {
            sleep(Duration::from_millis(fastrand::u64(..4_000))).await;
            let (bytes, ms) = match fastrand::u8(..5) {
                0 => (fastrand::u64(1..128 << 10), 0),
                1 => (0, fastrand::u64(1..5_000)),
                _ => (0, 0),
            };
            let is_limited = bytes + ms > 0;
            // A limit may apply before its answer comes, and until its end is confirmed.
            if is_limited {
                self.recorder.note(Event::RetentionSet { log, is_limited });
            }
            let change = AdminChange::AlterStream {
                name: self.recorder.name(log),
                expected_version: None,
                policy: None,
                segment_bytes: None,
                retention_bytes: Some(bytes),
                retention_ms: Some(ms),
            };
            if insist(self.cluster, self.pace, change).await.is_some() && !is_limited {
                self.recorder.note(Event::RetentionSet { log, is_limited });
            }
        }
    }

    /// Records which of the logs the metadata has.
    pub(super) async fn list(&self) -> anyhow::Result<()> {
        let mut logs = Vec::new();
        for log in self.recorder.logs() {
            let stream =
                self.cluster.admin().stream(&self.recorder.name(log), ADMIN_DEADLINE).await;
            logs.extend(stream?.map(|_| log));
        }
        self.recorder.note(Event::Listed { logs });
        Ok(())
    }
}

fn creation(name: &str, policy: Policy, replicas: u8) -> AdminChange {
    AdminChange::CreateStream(CreateStreamRequest {
        name: name.to_owned(),
        replicas,
        policy: Some(policy),
        segment_bytes: SEGMENT_BYTES,
        retention_bytes: Some(0),
        retention_ms: Some(0),
        ..Default::default()
    })
}
