//! DescribeCluster: the cluster's id and its brokers, as in Metadata. It needs no right either.

use crate::api::{Call, Handler};
use crate::cluster::Endpoint;
use crate::wire::{ErrorCode, Failure, api, messages};

/// The types of endpoints.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

api! {
    DescribeCluster = 60, versions 0..=2, flexible since 0;
    DescribeClusterRequest => DescribeClusterResponse
}

messages! {
    DescribeClusterRequest {
        include_cluster_authorized_operations: bool;
        endpoint_type: i8, in 1.., or BROKERS;
        include_fenced_brokers: bool, in 2..;
    }
    DescribeClusterResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        endpoint_type: i8, in 1.., or BROKERS;
        cluster_id: String;
        controller_id: i32, or -1;
        brokers: Vec<DescribedBroker>;
        cluster_authorized_operations: i32, or i32::MIN;
    }
    DescribedBroker {
        broker_id: i32;
        host: String;
        port: i32;
        rack: Option<String>;
        is_fenced: bool, in 2..;
    }
}

impl Handler for DescribeClusterRequest {
    fn authorize(&self, _: &Call<'_>) -> Result<(), ErrorCode> {
        Ok(())
    }

    fn refuse(&self, failure: &Failure) -> DescribeClusterResponse {
        DescribeClusterResponse {
            error_code: failure.code,
            error_message: failure.text(),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeClusterResponse, Failure> {
        match self.endpoint_type {
            BROKERS => {}
            CONTROLLERS => {
                return Err(
                    ErrorCode::MISMATCHED_ENDPOINT_TYPE.because("the voters have no Kafka port")
                );
            }
            _ => return Err(ErrorCode::UNSUPPORTED_ENDPOINT_TYPE.into()),
        }
        let cluster = call.cluster;
        let table = call.cluster.table();
        let describe = |node| {
            let Endpoint { node_id, host, port, rack } =
                cluster.endpoint(node, &call.peer.listener)?;
            Some(DescribedBroker {
                broker_id: node_id,
                host,
                port,
                rack,
                is_fenced: !cluster.is_live(node),
            })
        };
        let brokers = table.nodes().filter_map(describe);
        Ok(DescribeClusterResponse {
            cluster_id: cluster.cluster_id.clone().unwrap_or_default(),
            controller_id: cluster.controller(&table, &call.peer.listener),
            brokers: brokers.filter(|it| self.include_fenced_brokers || !it.is_fenced).collect(),
            ..Default::default()
        })
    }
}
