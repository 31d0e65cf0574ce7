//! Keeps the nodes' reports of failed replicas until the metadata agrees with them.

use std::collections::BTreeMap;

use super::lease_table::Run;
use crate::state::{CopiesTold, CopyFault, NodeId, PartitionId, View};

/// The number of replicas plus nodes in one command, which is limited to 256 KiB.
const TOLD_MAX: usize = 4096;

/// The latest report of each node.
#[derive(Debug, Default)]
pub(crate) struct CopyNews {
    told: BTreeMap<NodeId, Told>,
}

#[derive(Debug)]
struct Told {
    incarnation: u64,
    failed: BTreeMap<PartitionId, CopyFault>,
    /// Whether the metadata may still differ from this report.
    is_news: bool,
}

impl CopyNews {
    /// Records the complete list of failed replicas of one node incarnation.
    pub(crate) fn tell(&mut self, run: Run, failed: BTreeMap<PartitionId, CopyFault>) {
        let told = Told { incarnation: run.incarnation, failed, is_news: true };
        self.told.insert(NodeId(run.node), told);
    }

    /// Returns the changes to propose now. A change that is not committed is returned again.
    pub(crate) fn look(&mut self, view: &View) -> Vec<CopiesTold> {
        let (mut changes, mut count) = (Vec::new(), 0);
        for (node, told) in self.told.iter_mut().filter(|(_, told)| told.is_news) {
            let room = TOLD_MAX.saturating_sub(count);
            if room == 0 {
                break;
            }
            let known = view.node(*node).map_or(0, |known| known.incarnation);
            if known < told.incarnation {
                // The node's registration will be applied shortly.
                continue;
            }
            let change = change_of(view, *node, told, room).filter(|_| known == told.incarnation);
            let Some(change) = change else {
                told.is_news = false;
                continue;
            };
            count += 1 + change.failed.len() + change.well.len();
            changes.push(change);
        }
        changes
    }
}

/// Returns the difference between a node's report and the metadata, limited to `room` replicas.
fn change_of(view: &View, node: NodeId, told: &Told, room: usize) -> Option<CopiesTold> {
    let known = view.node(node)?;
    // Ignore the replicas of deleted streams.
    let counts = |id: &PartitionId| view.partition(*id).is_some();
    let noted: BTreeMap<_, _> = view
        .failed_copies()
        .filter(|(of, ..)| *of == node)
        .map(|(_, partition, fault)| (partition, fault))
        .collect();
    let failed =
        told.failed.iter().filter(|(id, fault)| counts(id) && noted.get(id) != Some(fault));
    let failed: Vec<_> = failed.map(|(id, fault)| (*id, *fault)).take(room).collect();
    let well = noted.keys().filter(|id| !counts(id) || !told.failed.contains_key(id));
    let well: Vec<_> = well.copied().take(room - failed.len()).collect();
    let is_same = failed.is_empty() && well.is_empty() && known.opened == told.incarnation;
    let incarnation = told.incarnation;
    (!is_same).then_some(CopiesTold { node, incarnation, failed, well })
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::state::{
        Command, CreateStream, Done, OperationId, Outcome, Policy, Proposal, RegisterNode,
        StorageId, StreamKind, StreamSettings,
    };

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
            storage: StorageId(Uuid::from_u128(1)),
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        })
    }

    #[test]
    fn what_a_node_told_is_noted_until_it_tells_something_else_or_begins_anew() {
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
        let [lame, well] = [0, 1].map(|index| PartitionId { stream, index });
        let deleted = PartitionId { stream: Uuid::from_u128(3), index: 0 };
        let (node, run) = (NodeId(1), Run { node: 1, incarnation: 1 });
        assert!(!view.serves(node, well), "its replicas are not open yet");
        let mut news = CopyNews::default();

        let stopped = CopyFault::Stopped;
        news.tell(run, BTreeMap::from([(lame, stopped), (deleted, stopped)]));
        let told = news.look(&view);
        assert_eq!(told[0].failed, [(lame, stopped)]);
        assert_eq!(news.look(&view), told, "it was not admitted yet");
        apply(&mut view, Command::NoteCopies(told));
        assert!(news.look(&view).is_empty());
        assert!(view.serves(node, well) && !view.serves(node, lame));

        news.tell(run, BTreeMap::new());
        let told = news.look(&view);
        apply(&mut view, Command::NoteCopies(told));
        assert!(view.serves(node, lame));

        apply(&mut view, register(2));
        assert!(!view.serves(node, well), "a new incarnation must report again");
        news.tell(Run { incarnation: 2, ..run }, BTreeMap::new());
        let told = news.look(&view);
        apply(&mut view, Command::NoteCopies(told));
        assert!(view.serves(node, well));
    }
}
