//! Keeps the nodes' reports of failed replicas until the metadata agrees with them.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{CopiesTold, PartitionId, ReplicaFault, View};

use super::lease_table::Run;

/// The number of replicas plus nodes in one command, which is limited to 256 KiB.
const REPORTED_MAX: usize = 4096;

/// The latest report of each node.
#[derive(Debug, Default)]
pub(crate) struct ReplicaHealth {
    reports: BTreeMap<NodeId, NodeReport>,
}

#[derive(Debug)]
struct NodeReport {
    incarnation: u64,
    failed: BTreeMap<PartitionId, ReplicaFault>,
    /// Whether the metadata may still differ from this report.
    is_pending: bool,
}

impl ReplicaHealth {
    /// Records the complete list of failed replicas of one node incarnation.
    pub(crate) fn record(&mut self, run: Run, failed: BTreeMap<PartitionId, ReplicaFault>) {
        let report = NodeReport { incarnation: run.incarnation, failed, is_pending: true };
        self.reports.insert(run.node, report);
    }

    /// Returns the changes to propose now. A change that is not committed is returned again.
    pub(crate) fn pending_changes(&mut self, view: &View) -> Vec<CopiesTold> {
        let mut changes = Vec::new();
        let mut count = 0;
        for (node, report) in self.reports.iter_mut().filter(|(_, report)| report.is_pending) {
            let capacity = REPORTED_MAX.saturating_sub(count);
            if capacity == 0 {
                break;
            }
            let known = view.node(*node).map_or(0, |known| known.incarnation);
            if known < report.incarnation {
                // The node's registration will be applied shortly.
                continue;
            }
            let change =
                change_of(view, *node, report, capacity).filter(|_| known == report.incarnation);
            let Some(change) = change else {
                report.is_pending = false;
                continue;
            };
            count += 1 + change.failed.len() + change.well.len();
            changes.push(change);
        }
        changes
    }
}

/// Returns the difference between a node's report and the metadata, limited to `capacity` replicas.
fn change_of(
    view: &View,
    node: NodeId,
    report: &NodeReport,
    capacity: usize,
) -> Option<CopiesTold> {
    let known = view.node(node)?;
    // Ignore the replicas of deleted streams.
    let counts = |id: &PartitionId| view.partition(*id).is_some();
    let noted: BTreeMap<_, _> = view
        .failed_copies()
        .filter(|(of, ..)| *of == node)
        .map(|(_, partition, fault)| (partition, fault))
        .collect();
    let failed =
        report.failed.iter().filter(|(id, fault)| counts(id) && noted.get(id) != Some(fault));
    let failed: Vec<_> = failed.map(|(id, fault)| (*id, *fault)).take(capacity).collect();
    let well = noted.keys().filter(|id| !counts(id) || !report.failed.contains_key(id));
    let well: Vec<_> = well.copied().take(capacity - failed.len()).collect();
    let is_same = failed.is_empty() && well.is_empty() && known.opened == report.incarnation;
    let incarnation = report.incarnation;
    (!is_same).then_some(CopiesTold { node, incarnation, failed, well })
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::StorageId;
    use palisade_sidecar_metadata::state::{
        Command, CreateStream, Done, OperationId, Outcome, Policy, Proposal, RegisterNode,
        StreamKind, StreamSettings,
    };
    use uuid::Uuid;

    use super::*;

    fn apply(view: &mut View, command: Command) -> Done {
        let operation = OperationId(Uuid::from_u128(u128::from(view.index) + 1));
        match view.apply(view.index + 1, &[Proposal { operation, command }]).remove(0) {
            Outcome::Done(done) => done,
            Outcome::Refused(refusal) => panic!("{refusal}"),
        }
    }

    fn register(incarnation: u64) -> Command {
        Command::RegisterNode(RegisterNode {
            name: "n1".into(),
            rack: String::new(),
            incarnation,
            storage: StorageId(1),
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        })
    }

    #[test]
    fn failure_report_holds_until_the_node_changes_it_or_restarts() {
        let mut view = View::default();
        apply(&mut view, Command::FormCluster { cluster: Uuid::from_u128(7), voters: vec![] });
        apply(&mut view, register(1));
        let create = Command::CreateStream(CreateStream {
            name: "s".into(),
            kind: StreamKind::Log,
            partitions: 2,
            replicas: 1,
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
        });
        let Done::StreamCreated { stream } = apply(&mut view, create) else { panic!() };
        let [faulty, well] = [0, 1].map(|index| PartitionId { stream, index });
        let deleted = PartitionId { stream: Uuid::from_u128(3), index: 0 };
        let node = NodeId::of(1);
        let run = Run { node: NodeId::of(1), incarnation: 1 };
        assert!(!view.serves(node, well), "its replicas are not open yet");
        let mut health = ReplicaHealth::default();

        let stopped = ReplicaFault::Stopped;
        health.record(run, BTreeMap::from([(faulty, stopped), (deleted, stopped)]));
        let report = health.pending_changes(&view);
        assert_eq!(report[0].failed, [(faulty, stopped)]);
        assert_eq!(health.pending_changes(&view), report, "it was not admitted yet");
        apply(&mut view, Command::NoteCopies(report));
        assert!(health.pending_changes(&view).is_empty());
        assert!(view.serves(node, well) && !view.serves(node, faulty));

        health.record(run, BTreeMap::new());
        let report = health.pending_changes(&view);
        apply(&mut view, Command::NoteCopies(report));
        assert!(view.serves(node, faulty));

        apply(&mut view, register(2));
        assert!(!view.serves(node, well), "a new incarnation must report again");
        health.record(Run { incarnation: 2, ..run }, BTreeMap::new());
        let report = health.pending_changes(&view);
        apply(&mut view, Command::NoteCopies(report));
        assert!(view.serves(node, well));
    }
}
