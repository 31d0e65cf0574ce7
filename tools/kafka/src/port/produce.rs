//! Produce: validates each batch, and appends it as it has arrived.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::AppendError;
use palisade_engine::transactions::Session;
use palisade_engine::transactions::coordinator::Joining;
use palisade_engine::{
    AppendOptions, AppendQueue, Appended, Appender, Durability, Partition, Producer, RecordBatch,
    Sequences, ShardIndex, WallTime,
};
use palisade_kafka_records::{Batch, Compression, set_append_time};
use palisade_sidecar::RoutingTable;
use palisade_sidecar::security::{Action, Caller};
use palisade_sidecar::types::Claim;

use super::connection::only_shard;
use super::leader_hints::LeaderHints;
use super::produce_rules::{ProduceRules, Refusal, invalid};
use super::shard::Shard;
use super::tickets::{Target, Tickets, joining_of};
use crate::cluster::listener::Listener;
use crate::cluster::{Cluster, Endpoint, Leader, millis, topic};
use crate::lists::each;
use crate::transactions::session_of;
use crate::wire::{ErrorCode, Failure, Records, api, messages};

// Older librdkafka compresses only if version 0 is advertised. Its message format is refused.
api! {
    Produce = 0, versions 0..=12, flexible since 9;
    ProduceRequest => ProduceResponse
}

messages! {
    ProduceRequest {
        transactional_id: Option<String>, in 3..;
        acks: i16;
        timeout_ms: i32;
        topic_data: Vec<TopicProduceData>;
    }
    TopicProduceData {
        name: String;
        partition_data: Vec<PartitionProduceData>;
    }
    PartitionProduceData {
        index: i32;
        records: Records;
    }
    ProduceResponse {
        responses: Vec<TopicProduceResponse>;
        throttle_time_ms: i32, in 1..;
        node_endpoints: Vec<Endpoint>, in 10.., tag 0;
    }
    TopicProduceResponse {
        name: String;
        partition_responses: Vec<PartitionProduceResponse>;
    }
    PartitionProduceResponse {
        index: i32;
        error_code: ErrorCode;
        base_offset: i64, or -1;
        log_append_time_ms: i64, in 2.., or -1;
        log_start_offset: i64, in 5.., or -1;
        record_errors: Vec<RecordError>, in 8..;
        error_message: Option<String>, in 8..;
        current_leader: Leader, in 10.., tag 0;
    }
    RecordError {
        batch_index: i32;
        batch_index_error_message: Option<String>;
    }
}

/// The first version that carries batches of format 2, and the first that allows zstd.
const FORMAT_2_SINCE: i16 = 3;
const ZSTD_SINCE: i16 = 7;

const NOT_LEADING: &str = "this broker does not lead such a partition";

const TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// The most bad records that one response names. A small compressed batch may have millions.
const NAMED_RECORDS_MAX: usize = 16_384;

/// The ordered writers of one connection, by topic and partition.
#[derive(Default)]
pub(super) struct Writers {
    by_partition: HashMap<(String, i32), Writer>,
    tickets: Tickets,
}

struct Writer {
    target: Target,
    appender: Appender,
}

/// What a request asks of each of its appends.
#[derive(Clone, Copy)]
struct Terms {
    version: i16,
    acks: i16,
    timeout: Duration,
}

/// A batch that is ready to be appended.
struct Checked {
    batch: RecordBatch,
    options: AppendOptions,
    log_append_time_ms: i64,
    /// The producer's session, if the batch belongs to a transaction.
    session: Option<Session>,
}

struct Submitted {
    partition: Partition,
    /// The number of batches that the request has submitted before this one.
    token: usize,
    log_append_time_ms: i64,
    is_transactional: bool,
}

type TopicAppends = (String, Vec<(i32, Result<Submitted, Refusal>)>);

/// A request whose appends are in flight.
pub(super) struct Produce {
    terms: Terms,
    topics: Vec<TopicAppends>,
    queue: AppendQueue,
    table: Arc<RoutingTable>,
}

impl Writers {
    pub(super) async fn start(
        &mut self,
        shard: &Shard,
        caller: &Caller,
        request: ProduceRequest,
        version: i16,
    ) -> Produce {
        let timeout = millis(request.timeout_ms).max(TIMEOUT_MIN);
        let terms = Terms { version, acks: request.acks, timeout };
        let cluster = &shard.port.cluster;
        let mut topics = Vec::new();
        let mut queue = AppendQueue::new();
        let table = cluster.table();
        let mut named_max = NAMED_RECORDS_MAX;
        let mut without_ticket = HashMap::new();
        if let Some((claim, partitions)) = claim_of(cluster, caller, &request, version) {
            let renewing = Box::pin(self.tickets.renew(cluster, claim, partitions));
            without_ticket = renewing.await;
        }
        for data in request.topic_data {
            let stream = topic(&table, &data.name);
            let rules = ProduceRules::of(stream, now_ms(shard));
            let mut appends = Vec::new();
            let allowed = caller.check(Action::Produce(&data.name));
            for PartitionProduceData { index, mut records } in data.partition_data {
                let submitting = async {
                    allowed
                        .as_ref()
                        .map_err(|error| ErrorCode::TOPIC_AUTHORIZATION_FAILED.because(error))?;
                    let bytes = records.0.pop().unwrap_or_default();
                    let checked = check(shard, &rules, bytes, terms, named_max).await?;
                    if checked.session.is_some() && request.transactional_id.is_none() {
                        let rule = "a transaction's batch needs a transactional id";
                        return Err(ErrorCode::INVALID_RECORD.because(rule).into());
                    }
                    let served = cluster.served(stream, index).and_then(|(partition, _)| {
                        let is_leading = !cluster.is_unconfirmed(&partition);
                        is_leading.then_some(partition).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
                    });
                    let served = served.map_err(|code| code.because(NOT_LEADING));
                    let target = served.and_then(|partition| match checked.session {
                        None => Ok(Target { partition, ticket: None }),
                        Some(session) => {
                            self.tickets.target(partition.id(), session).ok_or_else(|| {
                                // Without a reason, the leadership has changed during this request.
                                let retry =
                                    || ErrorCode::NOT_LEADER_OR_FOLLOWER.because(NOT_LEADING);
                                without_ticket.remove(&partition.id()).unwrap_or_else(retry)
                            })
                        }
                    });
                    let key = (data.name.clone(), index);
                    let submitting = self.submit(key, &mut queue, target?, checked);
                    Ok(shard.within(timeout, submitting).await.ok_or_else(timed_out)??)
                };
                let result: Result<_, Refusal> = submitting.await;
                named_max -= result.as_ref().err().map_or(0, |refusal| refusal.records.len());
                appends.push((index, result));
            }
            topics.push((data.name, appends));
        }
        Produce { terms, topics, queue, table }
    }

    async fn submit(
        &mut self,
        key: (String, i32),
        queue: &mut AppendQueue,
        target: Target,
        Checked { batch, options, log_append_time_ms, session }: Checked,
    ) -> Result<Submitted, Failure> {
        let partition = target.partition.clone();
        if options.durability == Durability::Committed && partition.lacks_quorum() {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS.because("too few replicas are reachable"));
        }
        let token = queue.len();
        let is_transactional = session.is_some();
        let submitted = Submitted { partition, token, log_append_time_ms, is_transactional };
        let writers = &mut self.by_partition;
        if let Some(Writer { target: known, appender }) = writers.get_mut(&key)
            && (known.partition.id(), known.ticket) == (target.partition.id(), target.ticket)
            && queue.append_in_order(token as u64, appender, batch.clone(), options).await.is_ok()
        {
            return Ok(submitted);
        }
        // An appender ends with its first failure. The log then decides which batch is next.
        let mut appender =
            target.partition.clone().with_sequences(Sequences::CountRecords).appender();
        let appending = queue.append_in_order(token as u64, &mut appender, batch, options);
        appending.await.map_err(append_failed)?;
        if writers.len() == writers.capacity() && !writers.contains_key(&key) {
            writers.retain(|_, writer| !writer.target.partition.is_closed());
        }
        writers.insert(key, Writer { target, appender });
        Ok(submitted)
    }
}

fn now_ms(shard: &Shard) -> i64 {
    (shard.port.cluster.engine.clock().wall().0 / 1000).cast_signed()
}

async fn check(
    shard: &Shard,
    rules: &ProduceRules,
    mut bytes: Bytes,
    terms: Terms,
    named_max: usize,
) -> Result<Checked, Refusal> {
    let durability = match terms.acks {
        0 | 1 => Durability::Local,
        -1 => Durability::Committed,
        _ => Err(ErrorCode::INVALID_REQUIRED_ACKS.because("acks must be 0, 1 or all"))?,
    };
    if terms.version < FORMAT_2_SINCE {
        return Err(ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT
            .because("the client is too old")
            .into());
    }
    if bytes.len() > rules.batch_bytes_max {
        let bytes = bytes.len();
        let bytes_max = rules.batch_bytes_max;
        return Err(append_failed(AppendError::BatchTooLarge { bytes, bytes_max }).into());
    }
    let batch = Batch::parse(&bytes).map_err(invalid)?;
    let count = batch.count();
    let producer = producer_of(&batch)?;
    let session = transactional_session(&batch)?;
    if session.is_some() && durability != Durability::Committed {
        return Err(ErrorCode::INVALID_REQUIRED_ACKS
            .because("a transaction needs acks=all")
            .into());
    }
    let mut timestamp = match batch.compression() {
        Compression::None => rules.validate(&batch, named_max)?,
        Compression::Zstd if terms.version < ZSTD_SINCE => {
            let failure = ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.because("zstd needs version 7");
            return Err(failure.into());
        }
        _ => {
            let bytes = bytes.clone();
            let rules = rules.clone();
            let validate =
                move || rules.validate(&Batch::parse(&bytes).map_err(invalid)?, named_max);
            let validated = shard.port.control.decompressor.run(validate).await;
            validated.ok_or_else(|| append_failed(AppendError::Closed))??
        }
    };
    let mut log_append_time_ms = -1;
    if rules.sets_append_time {
        timestamp = now_ms(shard);
        let mut copy = bytes.to_vec();
        set_append_time(&mut copy, timestamp);
        (bytes, log_append_time_ms) = (copy.into(), timestamp);
    }
    let client_time = WallTime(timestamp.max(0).unsigned_abs().saturating_mul(1000));
    let options = AppendOptions { durability, producer, client_time, ..AppendOptions::default() };
    let batch = RecordBatch::opaque(bytes, count);
    let batch = batch.map_err(|error| ErrorCode::MESSAGE_TOO_LARGE.because(error))?;
    Ok(Checked { batch, options, log_append_time_ms, session })
}

/// Returns the transaction of a request, and the partitions that need a ticket for it.
fn claim_of(
    cluster: &Cluster,
    caller: &Caller,
    request: &ProduceRequest,
    version: i16,
) -> Option<(Claim, Vec<Partition>)> {
    let name = request.transactional_id.clone()?;
    let table = cluster.table();
    let mut session = None;
    let mut partitions = Vec::new();
    let allowed = |data: &&TopicProduceData| caller.check(Action::Produce(&data.name)).is_ok();
    for data in request.topic_data.iter().filter(allowed) {
        for PartitionProduceData { index, records } in &data.partition_data {
            // A batch that is skipped here is refused later.
            if let Some(Ok(batch)) = records.0.last().map(|bytes| Batch::parse(bytes))
                && let Ok(Some(own)) = transactional_session(&batch)
                && *session.get_or_insert(own) == own
                && let Ok((partition, _)) = cluster.served(topic(&table, &data.name), *index)
            {
                partitions.push(partition);
            }
        }
    }
    let user = caller.permissions().transactional_user();
    Some((Claim::new(name, user, session?, joining_of(version)), partitions))
}

fn transactional_session(batch: &Batch<'_>) -> Result<Option<Session>, Failure> {
    let invalid = |rule| ErrorCode::INVALID_RECORD.because(rule);
    if batch.is_control() {
        return Err(invalid("only a broker writes control batches"));
    }
    let producer = batch.producer();
    let session = batch.is_transactional().then(|| session_of(producer.id, producer.epoch));
    session.transpose().or(Err(invalid("a transaction's batch needs a producer id and epoch")))
}

fn producer_of(batch: &Batch<'_>) -> Result<Producer, Failure> {
    let producer = batch.producer();
    let Ok(id) = u64::try_from(producer.id) else { return Ok(Producer::default()) };
    match (u32::try_from(producer.epoch), u64::try_from(producer.sequence)) {
        // Kafka's ids start at 0, which means no producer to the engine.
        (Ok(epoch), Ok(sequence)) => Ok(Producer { id: id + 1, epoch, sequence }),
        _ => Err(ErrorCode::INVALID_RECORD.because("the producer's epoch or sequence is negative")),
    }
}

impl Produce {
    pub(super) fn only_shard(&self) -> Option<ShardIndex> {
        let appends = self.topics.iter().flat_map(|(_, appends)| appends);
        only_shard(appends.filter_map(|(_, it)| Some(it.as_ref().ok()?.partition.shard())))
    }

    /// Waits for the appends. With `acks=0` there is no response, and a failure returns `None`.
    pub(super) async fn finish(
        mut self,
        shard: &Shard,
        listener: &Listener,
    ) -> Option<Option<ProduceResponse>> {
        let mut results = vec![None; self.queue.len()];
        // The appends that have no result by then have timed out.
        shard.within(self.terms.timeout, self.queue.wait_for_all()).await;
        for (token, result) in self.queue.take() {
            results[usize::try_from(token).expect("it was a count")] = Some(result);
        }
        let version = self.terms.version;
        let respond = |(name, appends): TopicAppends| {
            let is_recreated = || self.table.had_predecessor(&name);
            let respond = |(index, submitted): (i32, Result<Submitted, Refusal>)| {
                let result = submitted.and_then(|batch| {
                    Ok(batch.response(results[batch.token].take(), version, is_recreated)?)
                });
                PartitionProduceResponse { index, ..result.unwrap_or_else(refused) }
            };
            let partition_responses = appends.into_iter().map(respond).collect();
            TopicProduceResponse { name, partition_responses }
        };
        let mut responses: Vec<_> = self.topics.into_iter().map(respond).collect();
        if self.terms.acks != 0 {
            let mut hints = LeaderHints::new(&shard.port.cluster, listener);
            for TopicProduceResponse { name, partition_responses } in &mut responses {
                for it in partition_responses {
                    let leader = hints.leader(it.error_code, |table| topic(table, name), it.index);
                    it.current_leader = leader.unwrap_or_default();
                }
            }
            let node_endpoints = hints.into_endpoints();
            return Some(Some(ProduceResponse { responses, node_endpoints, ..Default::default() }));
        }
        let mut partitions = responses.iter().flat_map(|topic| &topic.partition_responses);
        partitions.all(|it| it.error_code == ErrorCode::NONE).then_some(None)
    }
}

impl Submitted {
    fn response(
        &self,
        result: Option<Result<Appended, AppendError>>,
        version: i16,
        is_recreated: impl Fn() -> bool,
    ) -> Result<PartitionProduceResponse, Failure> {
        // The producer's earlier batches may be in the deleted topic of the same name.
        let is_forgotten = |error: &AppendError| match error {
            AppendError::ProducerForgotten { .. } => true,
            AppendError::OutOfOrder { expected: 0, .. } => is_recreated(),
            _ => false,
        };
        let log_start_offset = self.partition.watermarks().log_start.0.cast_signed();
        match result.ok_or_else(timed_out)? {
            Ok(appended) => Ok(PartitionProduceResponse {
                base_offset: appended.base_offset.0.cast_signed(),
                log_append_time_ms: self.log_append_time_ms,
                log_start_offset,
                ..Default::default()
            }),
            Err(error) if is_forgotten(&error) => {
                // Under KIP-890 each transaction starts at 0, so an earlier batch is missing. Any
                // other producer may be in order, and librdkafka would then end with that code.
                if self.is_transactional && joining_of(version) == Joining::Begin {
                    return Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER.because(error));
                }
                // Without the log start, Java's producer would repeat the batch as it is.
                let refusal = ErrorCode::UNKNOWN_PRODUCER_ID.because(error).into();
                Ok(PartitionProduceResponse { log_start_offset, ..refused(refusal) })
            }
            Err(error) => Err(append_failed(error)),
        }
    }
}

fn timed_out() -> Failure {
    ErrorCode::REQUEST_TIMED_OUT.because("too few replicas have acknowledged the batch in time")
}

fn refused(Refusal { failure, records }: Refusal) -> PartitionProduceResponse {
    let record_errors = each(records, |(batch_index, rule)| RecordError {
        batch_index,
        batch_index_error_message: Some(rule.to_string()),
    });
    PartitionProduceResponse {
        error_code: failure.code,
        error_message: failure.text(),
        record_errors,
        ..Default::default()
    }
}

fn append_failed(error: AppendError) -> Failure {
    let code = match error {
        AppendError::BatchTooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
        AppendError::OutOfOrder { .. } | AppendError::SequenceReused { .. } => {
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        }
        AppendError::AlreadyAppended { .. } => ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
        AppendError::ProducerFenced { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        // Kafka has no such limit. Every client retries this code at the same broker.
        AppendError::TooManyProducers => ErrorCode::NOT_ENOUGH_REPLICAS,
        AppendError::DiskFull { .. }
        | AppendError::TooFewFiles { .. }
        | AppendError::Stopped { .. }
        | AppendError::OffsetsExhausted { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        // Every client retries this code after it has looked for the leader again.
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    };
    code.because(error)
}

#[cfg(test)]
mod tests {
    use palisade_engine::{Engine, IoChoice, Offset};

    use super::*;

    #[tokio::test]
    async fn forgotten_producer_gets_the_code_after_which_it_starts_a_new_epoch() {
        let directory = tempfile::tempdir_in(".").unwrap();
        let engine = Engine::builder(directory.path()).shards(1).io(IoChoice::Auto).open().unwrap();
        let log = engine.open_partition(&"t/0".parse().unwrap()).await.unwrap();
        let answer = |is_transactional, version| {
            let partition = log.clone();
            let batch = Submitted { partition, token: 0, log_append_time_ms: -1, is_transactional };
            let forgotten = AppendError::ProducerForgotten { below: Offset(1) };
            let response = batch.response(Some(Err(forgotten)), version, || false);
            let response = response.unwrap_or_else(|failure| refused(failure.into()));
            (response.error_code, response.log_start_offset)
        };

        assert_eq!(answer(false, 12), (ErrorCode::UNKNOWN_PRODUCER_ID, 0));
        assert_eq!(answer(true, 11), (ErrorCode::UNKNOWN_PRODUCER_ID, 0));
        assert_eq!(answer(true, 12), (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, -1));
        engine.close().await.unwrap();
    }
}
