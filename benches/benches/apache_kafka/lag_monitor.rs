//! A lag monitor, which lists the groups and then all offsets of each. Each group has offsets in
//! one of many topics.

use palisade_kafka::messages::{
    CommitPartition, CommitTopic, CreatableTopic, CreateTopicsRequest, ErrorCode,
    FindCoordinatorRequest, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
};

use crate::brokers::Brokers;
use crate::connection::{Connection, wait_until};

const TIMEOUT_MS: i32 = 120_000;

pub(crate) struct LagMonitor {
    connection: Connection,
    groups: u64,
    /// The offset that every group has committed.
    offset: i64,
}

impl LagMonitor {
    /// Creates the topics and the groups on a single broker.
    pub(crate) fn new(broker: &Brokers, topics: u64, groups: u64) -> LagMonitor {
        let mut connection = Connection::to(broker.addresses()[0]);
        let topic = |number| CreatableTopic {
            name: format!("t{number}"),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let topics = (0..topics).map(topic).collect();
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        wait_until("the broker has a coordinator", || {
            let request =
                FindCoordinatorRequest { key: "g0".into(), key_type: 0, ..Default::default() };
            (connection.call(&request).error_code == ErrorCode::NONE).then_some(())
        });
        for created in connection.call(&request).topics {
            assert_eq!(created.error_code, ErrorCode::NONE, "{:?}", created.error_message);
        }
        LagMonitor { connection, groups, offset: 0 }
    }

    /// Lets every group commit its next offset.
    pub(crate) fn commit(&mut self) {
        self.offset += 1;
        for number in 0..self.groups {
            let partition = CommitPartition { committed_offset: self.offset, ..Default::default() };
            let topics =
                vec![CommitTopic { name: format!("t{number}"), partitions: vec![partition] }];
            let group_id = format!("g{number}");
            let request = OffsetCommitRequest { group_id, topics, ..Default::default() };
            wait_until("the commit is accepted", || {
                let code = self.connection.call(&request).topics[0].partitions[0].error_code;
                (code == ErrorCode::NONE).then_some(())
            });
        }
    }

    pub(crate) fn scrape(&mut self) {
        let groups = self.connection.call(&ListGroupsRequest::default()).groups;
        assert_eq!(groups.len() as u64, self.groups);
        for group in groups {
            let request = OffsetFetchRequest { group_id: group.group_id, ..Default::default() };
            let topics = self.connection.call(&request).topics;
            assert_eq!((topics.len(), topics[0].partitions[0].committed_offset), (1, self.offset));
        }
    }
}
