//! The look-up connection. Any voter answers from the metadata that it has applied, and includes
//! its metadata point. Nodes also report their health here and receive the cluster's time.

use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, View};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{receive, send, within};
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::routes::UnclaimedNames;
use palisade_sidecar_metadata::wire::session::health::{
    HealthReport, REPORT_BYTES_MAX, from_json, to_json,
};
use palisade_sidecar_metadata::wire::session::{MetadataPoint, PartitionOwner, StreamOwners};

use super::server::SessionContext;
use super::{consumers, routes, transactions, users};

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
            context.role.end_reports(node, report);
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
    let request = within(IDLE_TIMEOUT, receive(stream, REPORT_BYTES_MAX)).await?;
    // The node then asks another voter. A stalled voter still takes health reports.
    let is_report = matches!(request, Lookup::Health { .. });
    if context.role.halted().is_some() || (context.role.is_outdated() && !is_report) {
        return Err(WireError::Closed);
    }
    if let Some(node) = hello.node {
        context.role.record_node_contact(node, hello.incarnation);
    }
    let answer = match request {
        Lookup::Stream { name } => owners_of(&context.role.view(), &name),
        Lookup::Quorum => LookupAnswer::Quorum(Box::new(context.role.quorum_status())),
        Lookup::Health { wall_ms, report } => {
            let report = Arc::clone(last_report.insert(Arc::new(from_json(&report)?)));
            let answer = context.role.record_health_report(hello, wall_ms, report);
            LookupAnswer::Health(to_json(&answer))
        }
        Lookup::WatchRoutes => return routes::feed(context, stream, None).await,
        Lookup::WatchRoutesAndUnclaimed => {
            return routes::feed(context, stream, Some(UnclaimedNames::default())).await;
        }
        Lookup::SetLabels(change) => {
            LookupAnswer::Labels(routes::set_labels(context, change).await)
        }
        Lookup::WatchUsers { known } => return users::feed(context, stream, known).await,
        Lookup::OfferUsers(offer) => {
            LookupAnswer::Offer(users::take_offer(context, &hello.name, offer).await)
        }
        Lookup::QueueConfig { stream } => consumers::queue_config(context, stream),
        Lookup::CreateGroups { of } => consumers::create_groups(context, of).await,
        Lookup::CreateCoordinators => transactions::create_coordinators(context).await,
        Lookup::IsDeleted { stream } => transactions::confirm_deletion(context, stream),
    };
    send(stream, &answer).await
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
            node: node.id.get(),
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
