//! Serves the calls on queues and consumer groups, on the shard that has received them.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::groups::{Groups, Joined, METADATA_BYTES_MAX, Position};
use palisade_engine::queue::{Delivery, Queue, QueueError, Receipt};
use palisade_engine::{Epoch, Offset, Partition};
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, QueueConfig, StreamRole};
use palisade_sidecar_metadata::wire::consumers::{
    ConsumerCall, ConsumerRequest, ConsumerResponse, DeliveryHead, Epochs, GroupCall,
    GroupPosition, LIST_MAX, QueueCall, QueueCounts, StoredOffset,
};
use palisade_sidecar_metadata::wire::data::{DataError, READ_BYTES_MAX};
use palisade_sidecar_metadata::wire::reads::Origin;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::outbox::Batches;
use super::shard_port::{READ_WAIT_MAX, ShardPort, TRANSACTION_WAIT};
use crate::StreamRoute;
use crate::agent::consumers::errors::{group_failed, queue_failed};
use crate::agent::consumers::groups::GroupService;
use crate::agent::consumers::{Hosted, voters};

/// What each requested record counts against the connection's budget for responses.
const RECORD_BUDGET_BYTES: usize = 4 << 10;

/// The positions with metadata that fit one response.
const LOADED_MAX: usize = READ_BYTES_MAX / METADATA_BYTES_MAX;

/// How long a call waits for a routing table that has its stream.
const ROUTES_WAIT: Duration = Duration::from_millis(500);

/// Serves a call. `budget` has one permit for each byte of the connection's large responses.
pub(super) async fn serve(
    port: &ShardPort,
    ConsumerRequest { partition: key, call }: ConsumerRequest,
    origin: Origin,
    budget: Arc<Semaphore>,
) -> Result<(ConsumerResponse, Batches), DataError> {
    let partition = port.find_to_read(key)?;
    let role = StreamRole::of(key.stream.0);
    match (call, role) {
        (ConsumerCall::Queue(call), StreamRole::Queue) => match hosted(port, &partition)? {
            Hosted::Queue(queue) => serve_queue(&queue, call, budget).await,
            _ => Err(DataError::NotAQueue),
        },
        (ConsumerCall::Queue(_), _) => Err(DataError::NotAQueue),
        (ConsumerCall::Groups(call), StreamRole::Groups) => match hosted(port, &partition)? {
            Hosted::Groups(service) => {
                check_kafka_members(port, &partition, &call).await?;
                Box::pin(serve_groups(port, &service, call, origin, budget)).await
            }
            _ => Err(DataError::NotALog),
        },
        (ConsumerCall::Groups(_), _) => {
            let reason = format!(
                "{} is an ordinary stream, so it cannot store consumer groups",
                partition.name().stream
            );
            Err(DataError::Invalid { reason })
        }
        (ConsumerCall::CreateGroups, StreamRole::Log) => {
            let context = port.service.context.clone();
            let name = partition.name().stream.to_string();
            let creating = async move { voters::create_groups(&context, name).await };
            port.service.consumers.off_shard(creating).await?;
            Ok((ConsumerResponse::Done, Batches::default()))
        }
        (ConsumerCall::CreateGroups, _) => Err(DataError::NotALog),
        (ConsumerCall::IsKafkaTopic, _) => {
            let is_topic = is_kafka_topic(port, key.stream.0).await?;
            Ok((ConsumerResponse::IsKafkaTopic(is_topic), Batches::default()))
        }
        (ConsumerCall::HasKafkaMembers { group, stream }, _) => {
            partition.epoch().ok_or(DataError::NotOwner)?;
            let host = port.service.consumers.clone();
            let asking = async move { host.kafka_members.answer(group, stream).await };
            let has_members = port.service.consumers.off_shard(asking).await?;
            Ok((ConsumerResponse::HasKafkaMembers(has_members), Batches::default()))
        }
    }
}

/// Refuses a call that would take a group's positions from its Kafka members.
async fn check_kafka_members(
    port: &ShardPort,
    storage: &Partition,
    call: &GroupCall,
) -> Result<(), DataError> {
    let (GroupCall::Join { group, .. }
    | GroupCall::Reset { group, .. }
    | GroupCall::Delete { group }) = call
    else {
        return Ok(());
    };
    let is_join = matches!(call, GroupCall::Join { .. });
    let group = group.clone();
    let storage = storage.name().stream.to_string();
    let host = port.service.consumers.clone();
    let context = port.service.context.clone();
    let checking = async move {
        let stream = storage.strip_suffix(GROUPS_SUFFIX).unwrap_or(&storage);
        let routes = host.routes();
        let is_topic = || routes.current().stream(stream).is_some_and(StreamRoute::is_kafka_topic);
        match host.kafka_members.check_none(&context, routes.clone(), &group, stream).await {
            // An outage of Kafka's coordinators must not stop the consumers of other streams.
            Err(DataError::Unavailable { .. }) if is_join && !is_topic() => Ok(()),
            checked => checked,
        }
    };
    port.service.consumers.off_shard(checking).await
}

async fn is_kafka_topic(port: &ShardPort, stream: u128) -> Result<bool, DataError> {
    let mut routes = port.service.consumers.routes();
    let table = tokio::select! {
        biased;
        table = routes.wait_for(|table| table.stream_by_id(stream).is_some()) => table,
        () = port.runtime.sleep(ROUTES_WAIT) => None,
    };
    let is_topic = table.and_then(|table| Some(table.stream_by_id(stream)?.is_kafka_topic()));
    is_topic.ok_or_else(|| DataError::Unavailable {
        reason: "no voter has sent the stream's labels to this node".to_owned(),
    })
}

pub(super) fn hosted(port: &ShardPort, partition: &Partition) -> Result<Hosted, DataError> {
    partition.epoch().ok_or(DataError::NotOwner)?;
    // The owner is still loading the state.
    port.service
        .consumers
        .get(&partition.id())
        .unwrap_or(Err(DataError::Busy { retry_after_ms: 10 }))
}

async fn reserve(budget: Arc<Semaphore>, bytes: usize) -> Option<OwnedSemaphorePermit> {
    let permits = u32::try_from(bytes.min(READ_BYTES_MAX)).expect("it was limited");
    // The semaphore is never closed.
    budget.acquire_many_owned(permits).await.ok()
}

async fn serve_queue(
    queue: &Queue,
    call: QueueCall,
    budget: Arc<Semaphore>,
) -> Result<(ConsumerResponse, Batches), DataError> {
    let response = match call {
        QueueCall::Receive { records_max } => {
            let records_max = records_max as usize;
            let permit = reserve(budget, records_max.saturating_mul(RECORD_BUDGET_BYTES)).await;
            let deliveries =
                queue.receive(records_max, Duration::ZERO).await.map_err(queue_failed)?;
            let (response, batches) = delivered(&deliveries);
            return Ok((response, Batches { permit, ..batches }));
        }
        QueueCall::WaitReady { wait_ms } => {
            let wait = Duration::from_millis(wait_ms.into()).min(READ_WAIT_MAX);
            queue.wait_ready(wait).await.map(ConsumerResponse::IsReady)
        }
        QueueCall::Settle { receipts, .. } if receipts.len() > LIST_MAX => {
            return Err(DataError::Invalid {
                reason: format!("a request takes at most {LIST_MAX} receipts"),
            });
        }
        QueueCall::Settle { receipts, how } => {
            let receipts = receipts.into_iter().map(Receipt::from_bytes).collect();
            match queue.settle(receipts, how.settlement()).await {
                Err(QueueError::Stale { receipts }) => Ok(ConsumerResponse::Settled {
                    stale: receipts.into_iter().map(Receipt::to_bytes).collect(),
                }),
                settled => settled.map(|()| ConsumerResponse::Settled { stale: Vec::new() }),
            }
        }
        QueueCall::Status => queue.stats().await.map(|stats| ConsumerResponse::Status {
            counts: QueueCounts::of(stats),
            config: QueueConfig::of(queue.settings()),
            redriven_end: stats.redriven_end.0,
        }),
        QueueCall::Redrive => {
            queue.redrive().await.map(|records| ConsumerResponse::Redriven { records })
        }
        QueueCall::NoteRedriven { records, end } => {
            queue.note_redriven(records, Offset(end)).await.map(|()| ConsumerResponse::Done)
        }
    };
    Ok((response.map_err(queue_failed)?, Batches::default()))
}

/// The values follow the response without being copied.
fn delivered(deliveries: &[Delivery]) -> (ConsumerResponse, Batches) {
    let mut crc = crc32fast::Hasher::new();
    let mut payloads = Vec::with_capacity(deliveries.len());
    let head = |Delivery { receipt, deliveries, record, .. }: &Delivery| {
        crc.update(record.value());
        payloads.push(record.value().clone());
        DeliveryHead {
            receipt: receipt.to_bytes(),
            deliveries: *deliveries,
            append_time_us: record.append_time().0,
            timestamp_us: record.timestamp().0,
            key: record.key().map(|key| key.to_vec()),
            headers: record
                .headers()
                .map(|(name, value)| (name.to_owned(), value.to_vec()))
                .collect(),
            value_bytes: u32::try_from(record.value().len()).expect("a batch is bounded"),
        }
    };
    let records = deliveries.iter().map(head).collect();
    let response = ConsumerResponse::Deliveries { records, values_crc: crc.finalize() };
    (response, Batches { payloads, ..Batches::default() })
}

/// Gives up if it has to wait for a transaction. The client tries again, and a request that it has
/// abandoned would fence it when the transaction ends.
async fn join(
    port: &ShardPort,
    service: &GroupService,
    group: &str,
    partitions: Vec<u32>,
) -> Result<Joined, DataError> {
    let find_transaction = async {
        loop {
            port.runtime.sleep(TRANSACTION_WAIT).await;
            let pending = service.groups.pending(group).await.map_err(group_failed)?;
            if let Some(partition) = partitions.iter().find(|it| pending.contains(it)) {
                let reason =
                    format!("an open transaction has stored the position in partition {partition}");
                return Err(DataError::Unavailable { reason });
            }
        }
    };
    tokio::select! {
        biased;
        joined = service.join(group, partitions.clone()) => joined,
        refused = find_transaction => refused,
    }
}

async fn serve_groups(
    port: &ShardPort,
    service: &GroupService,
    call: GroupCall,
    origin: Origin,
    budget: Arc<Semaphore>,
) -> Result<(ConsumerResponse, Batches), DataError> {
    let done = |()| ConsumerResponse::Done;
    let has_epochs = call.has_epochs();
    let mut permit = None;
    let response = match call {
        GroupCall::Join { group, partitions } => {
            join(port, service, &group, partitions).await.map(|joined| {
                let offsets = joined.offsets.iter().map(|offset| offset.map(|it| it.0)).collect();
                ConsumerResponse::Joined { generation: joined.generation, offsets }
            })
        }
        GroupCall::Commit { group, generation, offsets } => {
            service.commit(&service.groups, &group, generation, &offsets, origin).await.map(done)
        }
        GroupCall::Reset { group, offsets } => service.reset(&group, &offsets).await.map(done),
        GroupCall::Delete { group } => service.delete(&group).await.map(done),
        GroupCall::Positions { group, after } => {
            permit = reserve(budget, READ_BYTES_MAX).await;
            let after = after.as_ref().map(|(group, partition)| (group.as_str(), *partition));
            service.positions(group.as_deref(), after, LIST_MAX, None).await.map(|positions| {
                let convert = |it: Position| {
                    let offset = it.offset.map(|offset| offset.0);
                    GroupPosition::new(it.group, it.partition, offset, it.generation)
                };
                ConsumerResponse::Positions(positions.into_iter().map(convert).collect())
            })
        }
        GroupCall::Store { group, offsets } => {
            service.store(&service.groups, &group, offsets, origin).await.map(done)
        }
        GroupCall::StoreWithEpochs { group, offsets, epochs } => {
            let groups = with_epochs(service.groups.clone(), epochs);
            service.store(&groups, &group, offsets, origin).await.map(done)
        }
        GroupCall::Load { group, after } | GroupCall::LoadWithEpochs { group, after } => {
            permit = reserve(budget, READ_BYTES_MAX).await;
            let after = after.map(|partition| (group.as_str(), partition));
            let page = service.positions(Some(&group), after, LOADED_MAX, origin.session).await;
            page.map(|page| loaded(page, has_epochs))
        }
    };
    Ok((response?, Batches { permit, ..Batches::default() }))
}

pub(super) fn with_epochs(groups: Groups, epochs: Epochs) -> Groups {
    let unpack = |(partition, epoch)| (partition, Epoch::from_packed(epoch));
    groups.with_epochs(epochs.into_iter().map(unpack).collect())
}

fn loaded(page: Vec<Position>, has_epochs: bool) -> ConsumerResponse {
    let epoch = |position: &Position| Some((position.partition, position.epoch?.packed()));
    let epochs = page.iter().filter_map(epoch).collect();
    let after = page.get(LOADED_MAX - 1).map(|last| last.partition);
    let convert =
        |it: Position| Some((it.partition, StoredOffset::new(it.offset?.0, it.metadata.into())));
    let offsets = page.into_iter().filter_map(convert).collect();
    if has_epochs {
        ConsumerResponse::LoadedWithEpochs { offsets, after, epochs }
    } else {
        ConsumerResponse::Loaded { offsets, after }
    }
}
