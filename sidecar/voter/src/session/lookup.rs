//! The look-up connection. Any voter answers from the metadata that it has applied, and includes
//! its metadata point. Nodes also report their health here and receive the cluster's time.

use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, NodeId, View};
use palisade_sidecar_metadata::wire::frame::{read_frame, send_encoded, within};
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::session::health::{
    HealthReport, LookupAnswerV10, LookupV10, REPORT_BYTES_MAX, from_json, to_json,
};
use palisade_sidecar_metadata::wire::session::{
    Lookup, LookupAnswer, MetadataPoint, PartitionOwner, StreamOwners,
};
use palisade_sidecar_metadata::wire::version::{
    VERSION_10, VERSION_11, VERSION_12, VERSION_13, VERSION_17, VERSION_18, Versioned,
};
use palisade_sidecar_metadata::wire::{WireError, decode_as, encode_as};

use super::server::SessionContext;

/// An idle connection is closed after this time. The node opens another for its next request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers requests until the connection ends.
pub(super) async fn serve(
    context: Arc<SessionContext>,
    mut stream: Stream,
    hello: Hello,
) -> Result<(), WireError> {
    let mut last_report = None;
    loop {
        let Err(error) = answer(&context, &mut stream, &hello, &mut last_report).await else {
            continue;
        };
        // A timeout may be the network's fault, but a closed connection is evidence about the node
        // itself.
        if let (Some(node), Some(report)) = (hello.node, &last_report)
            && !matches!(error, WireError::TimedOut { .. })
        {
            context.role.end_reports(NodeId(node), report);
        }
        return Err(error);
    }
}

async fn answer(
    context: &SessionContext,
    stream: &mut Stream,
    hello: &Hello,
    last_report: &mut Option<Arc<HealthReport>>,
) -> Result<(), WireError> {
    let frame = within(IDLE_TIMEOUT, read_frame(stream, REPORT_BYTES_MAX)).await?;
    let frame = frame.ok_or(WireError::Closed)?;
    // The node then asks another voter. A stalled voter still takes health reports.
    let is_report = frame.first() == Some(&VERSION_10);
    if context.role.halted().is_some() || (context.role.is_outdated() && !is_report) {
        return Err(WireError::Closed);
    }
    if let Some(node) = hello.node {
        context.role.record_node_contact(NodeId(node), hello.incarnation);
    }
    if frame.first() == Some(&VERSION_11) {
        return super::routes::serve(context, stream, decode_as(VERSION_11, &frame)?).await;
    }
    if frame.first() == Some(&VERSION_12) {
        let answer = super::consumers::answer(context, decode_as(VERSION_12, &frame)?).await;
        return send_encoded(stream, &encode_as(VERSION_12, &answer)).await;
    }
    if frame.first() == Some(&VERSION_13) {
        return super::users::feed(context, stream, decode_as(VERSION_13, &frame)?).await;
    }
    if frame.first() == Some(&VERSION_17) {
        let answer = super::transactions::answer(context, decode_as(VERSION_17, &frame)?).await;
        return send_encoded(stream, &encode_as(VERSION_17, &answer)).await;
    }
    if frame.first() == Some(&VERSION_18) {
        let offer = decode_as(VERSION_18, &frame)?;
        let answer = super::users::take_offer(context, &hello.name, offer).await;
        return send_encoded(stream, &encode_as(VERSION_18, &answer)).await;
    }
    let answer = match Versioned::<Lookup, LookupV10>::decode(&frame)? {
        Versioned::V9(Lookup::Stream { name }) => {
            Versioned::V9(owners_of(&context.role.view(), &name))
        }
        Versioned::V9(Lookup::Quorum) => {
            Versioned::V9(LookupAnswer::Quorum(Box::new(context.role.quorum_status())))
        }
        Versioned::V10(LookupV10::Health { wall_ms, report }) => {
            let report = Arc::clone(last_report.insert(Arc::new(from_json(&report)?)));
            let answer = context.role.record_health_report(hello, wall_ms, report);
            Versioned::V10(LookupAnswerV10::Health(to_json(&answer)))
        }
    };
    answer.send(stream).await
}

fn owners_of(view: &View, name: &str) -> LookupAnswer {
    let at = MetadataPoint { lineage: view.lineage, index: view.index };
    let Some(stream) = view.stream_by_name(name) else {
        let log = name.strip_suffix(GROUPS_SUFFIX);
        let is_in_doubt = log.is_some_and(|log| view.unclaimed().hides_groups_of(view, log));
        // Without a point, the answer does not prove that there are no groups.
        let at = if is_in_doubt { MetadataPoint::default() } else { at };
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
