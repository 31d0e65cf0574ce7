//! The look-up lane: any voter, leader or not, answers from the state it has applied and says which.
//! Nodes also report their health on it, and are told the cluster's time.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;

use super::server::Shared;
use crate::state::{NodeId, View};
use crate::wire::WireError;
use crate::wire::frame::within;
use crate::wire::hello::Hello;
use crate::wire::session::health::{
    HealthAnswer, HealthReport, LookupAnswerV10, LookupV10, REPORT_BYTES_MAX, from_json, to_json,
};
use crate::wire::session::{Lookup, LookupAnswer, MetadataPoint, PartitionOwner, StreamOwners};
use crate::wire::version::Versioned;

/// A lane nobody asks on is closed after so long; the next question opens another.
const IDLE_WAIT: Duration = Duration::from_secs(60);

/// Answers questions until the lane ends.
pub(super) async fn serve(
    shared: Arc<Shared>,
    mut stream: TcpStream,
    hello: Hello,
) -> Result<(), WireError> {
    let mut last_report = None;
    loop {
        let Err(error) = answer(&shared, &mut stream, &hello, &mut last_report).await else {
            continue;
        };
        // Silence may be the network's. A connection that was closed is the node's own word.
        if let (Some(node), Some(report)) = (hello.node, &last_report)
            && !matches!(error, WireError::TimedOut { .. })
        {
            shared.role.end_reports(NodeId(node), report);
        }
        return Err(error);
    }
}

async fn answer(
    shared: &Shared,
    stream: &mut TcpStream,
    hello: &Hello,
    last_report: &mut Option<Arc<HealthReport>>,
) -> Result<(), WireError> {
    let question = Versioned::<Lookup, LookupV10>::receive(stream, REPORT_BYTES_MAX);
    let question = within(IDLE_WAIT, question).await?;
    // The metadata of a voter that has halted is not the cluster's.
    if shared.role.halted().is_some() {
        return Err(WireError::Closed);
    }
    if let Some(node) = hello.node {
        shared.role.hear_node(NodeId(node), hello.incarnation);
    }
    let answer = match question {
        Versioned::V9(Lookup::Stream { name }) => {
            Versioned::V9(owners_of(&shared.role.view(), &name))
        }
        Versioned::V9(Lookup::Quorum) => {
            Versioned::V9(LookupAnswer::Quorum(Box::new(shared.role.quorum_status())))
        }
        Versioned::V10(LookupV10::Health { wall_ms, report }) => {
            let report = Arc::clone(last_report.insert(Arc::new(from_json(&report)?)));
            let time_ms = shared.role.take_report(hello, wall_ms, report);
            Versioned::V10(LookupAnswerV10::Health(to_json(&HealthAnswer { time_ms })))
        }
    };
    answer.send(stream).await
}

fn owners_of(view: &View, name: &str) -> LookupAnswer {
    let at = MetadataPoint { lineage: view.lineage, index: view.index };
    let Some(stream) = view.stream_by_name(name) else {
        return LookupAnswer::UnknownStream { at };
    };
    let owners = (0u32..).zip(&stream.partitions).filter_map(|(index, partition)| {
        let node = view.node(partition.owner()?)?;
        Some(PartitionOwner {
            index,
            epoch: partition.epoch.packed(),
            node: node.id.0,
            address: node.data_address.clone(),
        })
    });
    LookupAnswer::Stream(StreamOwners {
        stream: stream.uuid.as_u128(),
        at,
        partitions: u32::try_from(stream.partitions.len()).unwrap_or(u32::MAX),
        owners: owners.collect(),
    })
}
