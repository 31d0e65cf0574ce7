//! DescribeLogDirs: the size of each replica in this node's data directory.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::topic;
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DescribeLogDirs = 35, versions 1..=3, flexible since 2;
    DescribeLogDirsRequest => DescribeLogDirsResponse
}

messages! {
    DescribeLogDirsRequest {
        topics: Option<Vec<LogDirTopic>>;
    }
    LogDirTopic {
        topic: String;
        partitions: Vec<i32>;
    }
    DescribeLogDirsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, in 3..;
        results: Vec<LogDir>;
    }
    LogDir {
        error_code: ErrorCode;
        log_dir: String;
        topics: Vec<StoredTopic>;
    }
    StoredTopic {
        name: String;
        partitions: Vec<StoredPartition>;
    }
    StoredPartition {
        partition_index: i32;
        partition_size: i64;
        offset_lag: i64;
        is_future_key: bool;
    }
}

impl Handler for DescribeLogDirsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::ViewStatus)
    }

    fn refuse(&self, failure: &Failure) -> DescribeLogDirsResponse {
        DescribeLogDirsResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeLogDirsResponse, Failure> {
        let node = &call.cluster.node;
        let table = call.cluster.table();
        let mut wanted = BTreeSet::new();
        for asked in self.topics.iter().flatten() {
            wanted.extend(asked.partitions.iter().map(|index| (asked.topic.as_str(), *index)));
        }
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for replica in node.status().partitions {
            if let Some((name, index)) = replica.name.rsplit_once('/')
                && let Ok(partition_index) = index.parse()
                && topic(&table, name)
                    .is_some_and(|it| u128::from_str_radix(&replica.stream, 16) == Ok(it.id))
                && (self.topics.is_none() || wanted.contains(&(name, partition_index)))
            {
                let partition_size = replica.segment_bytes.cast_signed();
                topics.entry(name.to_owned()).or_default().push(StoredPartition {
                    partition_index,
                    partition_size,
                    ..Default::default()
                });
            }
        }
        let path = std::path::absolute(node.data_directory())
            .unwrap_or_else(|_| node.data_directory().into());
        let directory = LogDir {
            error_code: ErrorCode::NONE,
            log_dir: path.display().to_string(),
            topics: each(topics, |(name, partitions)| StoredTopic { name, partitions }),
        };
        Ok(DescribeLogDirsResponse { results: vec![directory], ..Default::default() })
    }
}
