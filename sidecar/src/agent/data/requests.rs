//! Receives and starts the requests of one client connection.
//!
//! Appends are submitted in the order in which they arrive. The payload of a large one goes from
//! the socket straight into the shard's arena.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine::error::BatchError;
use palisade_engine::id::PartitionId;
use palisade_engine::io::ByteStream;
use palisade_engine::io::runtime::LocalFuture;
use palisade_engine::io::transport::{Connection, FRAME_BYTES_MAX};
use palisade_engine::{BATCH_BYTES_MAX, Encoding, Partition, RecordBatch};
use palisade_sidecar_metadata::net::connection_limit::ConnectionSlot;
use palisade_sidecar_metadata::security::{AUDIT_TARGET, Action, Caller};
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, StreamRole, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::consumers::{ConsumerCall, ConsumerRequest, QueueCall};
use palisade_sidecar_metadata::wire::data::{
    AppendRequest, DataError, Durability, PREFIX_BYTES, READ_BYTES_MAX, ReadRequest, Request,
    Response, number_of, split,
};
use palisade_sidecar_metadata::wire::reads::{Guarantee, Origin, SharedRead, Transfer};
use palisade_sidecar_metadata::wire::transactions::{
    Claim, CoordinatorCall, ParticipantCall, TransactionRequest,
};
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore};

use super::convert::{batch_refused, options_of};
use super::outbox::Batches;
use super::responses::{Pending, REQUESTS_IN_FLIGHT_MAX, Responses};
use super::server::ConnectionError;
use super::shard_port::ShardPort;
use super::shared_reads::SharedReads;
use super::transaction_calls::TransactionServer;
use super::{consumer_calls, transfers};

/// The most reads in flight on one connection. Further reads are rejected as busy.
pub(crate) const READS_IN_FLIGHT_MAX: usize = 64;

/// The bytes that the reads of one connection may ask for before their responses are sent. Further
/// reads wait.
const READ_BUDGET_BYTES: usize = 8 * READ_BYTES_MAX;

/// From this size on, a frame's head is received before its payload.
const LARGE_FRAME_BYTES_MIN: usize = 64 << 10;

/// Why a connection has no more requests.
pub(super) enum RequestsEnd {
    Closed,
    /// The client has asked for a shard, in the request with this number.
    Attach {
        shard: usize,
        number: u64,
    },
}

/// The receiving side of a client connection.
pub(super) struct Requests<'a, C> {
    stream: &'a mut ByteStream<C>,
    port: &'a Rc<ShardPort>,
    caller: &'a Caller,
    responses: &'a Responses<'a>,
    reads: Arc<Semaphore>,
    read_budget: Arc<Semaphore>,
    shared_reads: Arc<Mutex<SharedReads>>,
    transactions: Rc<TransactionServer>,
}

impl<'a, C: Connection> Requests<'a, C> {
    pub(super) fn new(
        stream: &'a mut ByteStream<C>,
        port: &'a Rc<ShardPort>,
        caller: &'a Caller,
        responses: &'a Responses<'a>,
    ) -> Requests<'a, C> {
        let [reads, read_budget] =
            [READS_IN_FLIGHT_MAX, READ_BUDGET_BYTES].map(Semaphore::new).map(Arc::new);
        Requests {
            stream,
            port,
            caller,
            responses,
            reads,
            read_budget,
            shared_reads: Arc::default(),
            transactions: Rc::new(TransactionServer::new(port.clone())),
        }
    }

    /// Starts requests until the client closes the connection. `may_attach` says whether its first
    /// request is still to come.
    pub(super) async fn receive(
        mut self,
        admitted: &ConnectionSlot,
        watch_nodes: &Notify,
        mut may_attach: bool,
    ) -> Result<RequestsEnd, ConnectionError> {
        loop {
            self.responses.wait_below(REQUESTS_IN_FLIGHT_MAX).await;
            let Some(length) = self.stream.read_exact(size_of::<u32>()).await? else {
                return Ok(RequestsEnd::Closed);
            };
            let (frame, unread_bytes) = self.read_frame(length_of(&length)).await?;
            if self.stream.buffered_bytes() == 0 {
                admitted.touch();
            }
            let is_first = std::mem::take(&mut may_attach);
            let (number, request, payload) = match split(frame.clone()) {
                Err(error @ WireError::UnknownMessage { .. })
                    if let Some(number) = number_of(&frame) =>
                {
                    self.discard(unread_bytes).await?;
                    let refusal = DataError::Malformed { reason: error.to_string() };
                    self.responses.respond(number, Response::Rejected(refusal));
                    continue;
                }
                request => request?,
            };
            let started = match request {
                Request::Attach { shard } if is_first && unread_bytes == 0 => {
                    return Ok(RequestsEnd::Attach { shard: shard as usize, number });
                }
                Request::Append(request) if unread_bytes > 0 => {
                    Box::pin(self.receive_append(number, &request, unread_bytes)).await?
                }
                Request::Transfer { .. } | Request::Transaction(_) if unread_bytes > 0 => {
                    let payload = self.read(unread_bytes).await?;
                    self.start(number, request, payload, watch_nodes)
                }
                request => {
                    self.discard(unread_bytes).await?;
                    self.start(number, request, payload, watch_nodes)
                }
            };
            if let Err(error) = started {
                self.responses.respond(number, Response::Failed(error));
            }
        }
    }

    /// Reads a frame of `bytes`, or only the head of a large one. Also returns the bytes left
    /// unread.
    async fn read_frame(&mut self, bytes: usize) -> Result<(Bytes, usize), ConnectionError> {
        if bytes > FRAME_BYTES_MAX {
            let found = bytes as u64;
            let limit = FRAME_BYTES_MAX as u64;
            return Err(WireError::TooLarge { what: "a frame", found, limit }.into());
        }
        if bytes < LARGE_FRAME_BYTES_MIN || bytes <= self.stream.buffered_bytes() {
            return Ok((self.read(bytes).await?, 0));
        }
        let prefix = self.read(PREFIX_BYTES).await?;
        let head = self.read(length_of(&prefix[1..]).min(bytes - PREFIX_BYTES)).await?;
        Ok(([&prefix[..], &head].concat().into(), bytes - PREFIX_BYTES - head.len()))
    }

    async fn read(&mut self, bytes: usize) -> Result<Bytes, ConnectionError> {
        Ok(self.stream.read_exact(bytes).await?.ok_or(WireError::Closed)?)
    }

    async fn discard(&mut self, mut bytes: usize) -> Result<(), ConnectionError> {
        while bytes > 0 {
            bytes -= self.read(bytes.min(LARGE_FRAME_BYTES_MIN)).await?.len();
        }
        Ok(())
    }

    /// Receives the payload of a large append, and submits it.
    async fn receive_append(
        &mut self,
        number: u64,
        request: &AppendRequest,
        payload_bytes: usize,
    ) -> Result<Result<(), DataError>, ConnectionError> {
        let checked = self.check_append(request, payload_bytes).and_then(|checked| {
            let bytes = payload_bytes;
            let bytes_max = BATCH_BYTES_MAX;
            let too_large = batch_refused(BatchError::BatchTooLarge { bytes, bytes_max });
            if bytes > bytes_max { Err(too_large) } else { Ok(checked) }
        });
        let (partition, encoding) = match checked {
            Ok(checked) => checked,
            Err(error) => return self.discard(payload_bytes).await.map(|()| Err(error)),
        };
        // A reservation on another shard would wait for that shard, and delay the other requests.
        let reservation = if partition.shard() == self.port.index {
            partition.reserve(payload_bytes).await.ok()
        } else {
            None
        };
        let Some(reservation) = reservation else {
            // The append reports any error that has refused the reservation.
            let payload = self.read(payload_bytes).await?;
            return Ok(self.append(number, &partition, request, encoding, payload));
        };
        let reservation = self.stream.read_into(reservation).await?;
        let AppendRequest { records, payload_crc, .. } = *request;
        let append =
            reservation.commit_encoded(encoding, records, payload_crc, options_of(request));
        let append = append.map_err(batch_refused);
        Ok(append.map(|append| self.responses.await_later(Pending::Append(number, append))))
    }

    fn check_append(
        &self,
        request: &AppendRequest,
        payload_bytes: usize,
    ) -> Result<(Rc<Partition>, Encoding), DataError> {
        self.check_access(request.partition, |stream| Action::Produce(stream))?;
        let partition = self.port.find_to_append(request.partition)?;
        // The jobs of a queue are restored by appends, and other jobs among them do no harm.
        if StreamRole::of(request.partition.stream.0) == StreamRole::Log {
            self.check_open(request.partition)?;
        }
        if request.durability == Durability::Committed && partition.lacks_quorum() {
            let reason = "the owner reaches too few replicas, so nothing was appended".to_owned();
            return Err(DataError::Unavailable { reason });
        }
        let encoding = Encoding::from_byte(request.encoding).map_err(batch_refused)?;
        self.port.check_role(&partition, encoding, payload_bytes)?;
        Ok((partition, encoding))
    }

    /// Checks that the client may do `action` with the stream of a partition.
    fn check_access(
        &self,
        key: PartitionId,
        action: impl FnOnce(&str) -> Action<'_>,
    ) -> Result<(), DataError> {
        if self.port.service.context.config().refuses_clients {
            return Err(DataError::ClientsRefused);
        }
        if self.caller.is_unrestricted() {
            return Ok(());
        }
        self.check_right(self.port.lookup(key)?.name().stream.as_str(), action)
    }

    fn check_open(&self, key: PartitionId) -> Result<(), DataError> {
        self.port.service.assignments.restoring.check_open(key.stream.0)
    }

    /// The rights on a stream's consumer groups are those on the stream.
    fn check_right(
        &self,
        stream: &str,
        action: impl FnOnce(&str) -> Action<'_>,
    ) -> Result<(), DataError> {
        self.caller
            .check(action(stream.strip_suffix(GROUPS_SUFFIX).unwrap_or(stream)))
            .map_err(|error| DataError::Denied { reason: error.to_string() })
    }

    fn append(
        &self,
        number: u64,
        partition: &Partition,
        request: &AppendRequest,
        encoding: Encoding,
        payload: Bytes,
    ) -> Result<(), DataError> {
        let AppendRequest { records, payload_crc, .. } = *request;
        let batch = RecordBatch::from_encoded(encoding, payload, records, payload_crc);
        self.responses.append(
            number,
            partition,
            batch.map_err(batch_refused)?,
            options_of(request),
        );
        Ok(())
    }

    /// Starts one request. When this returns, an append's position in the log order is fixed.
    fn start(
        &self,
        number: u64,
        request: Request,
        payload: Bytes,
        watch_nodes: &Notify,
    ) -> Result<(), DataError> {
        match request {
            Request::Append(request) => {
                let (partition, encoding) = self.check_append(&request, payload.len())?;
                self.append(number, &partition, &request, encoding, payload)
            }
            Request::Read { request, guarantee } => self.start_read(number, request, guarantee),
            Request::ReadShared(request) => self.start_shared_read(number, request),
            Request::Bounds { partition, is_stale } => {
                self.start_bounds(number, partition, is_stale)
            }
            Request::Owners { stream } => self.start_owner_lookup(number, stream),
            Request::Consumer(request) => {
                self.start_consumer_call(number, request, Origin::default())
            }
            Request::ConsumerWithOrigin { origin, request } => {
                self.start_consumer_call(number, request, origin)
            }
            Request::Transfer { partition, transfer } => {
                self.start_transfer(number, partition, transfer, payload)
            }
            Request::Transaction(request) => self.start_transaction_call(number, *request, payload),
            Request::WatchNodes => {
                watch_nodes.notify_one();
                Ok(())
            }
            Request::Ping => {
                self.responses.respond(number, Response::Rejected(DataError::NotOwner));
                Ok(())
            }
            Request::Hello(_) | Request::Attach { .. } => {
                let reason = "this request may only open a connection".to_owned();
                Err(DataError::Malformed { reason })
            }
        }
    }

    /// Other nodes ask this during a self-election, so it is served even if clients are not.
    fn start_owner_lookup(&self, number: u64, stream: String) -> Result<(), DataError> {
        self.check_right(&stream, right_to_look_up)?;
        let lookups = self.port.service.lookups.clone();
        let work = async move {
            let owners = lookups.ask(stream).await;
            (owners.map_or_else(Response::Failed, Response::Owners), Batches::default())
        };
        self.responses.await_later(Pending::Other(number, Box::pin(work)));
        Ok(())
    }

    #[inline(never)]
    fn start_transaction_call(
        &self,
        number: u64,
        request: TransactionRequest,
        payload: Bytes,
    ) -> Result<(), DataError> {
        let server = self.transactions.clone();
        let user = self.caller.permissions().transactional_user();
        let as_user = |claim: Claim| Claim { user: user.clone().or(claim.user), ..claim };
        let work: LocalFuture<_> = match request {
            TransactionRequest::CreateCoordinators => {
                if self.port.service.context.config().refuses_clients {
                    return Err(DataError::ClientsRefused);
                }
                self.check_right(TRANSACTIONS_STREAM, |_| Action::Transact)?;
                Box::pin(async move { server.create_coordinators().await })
            }
            TransactionRequest::Coordinator(key, call) => {
                self.check_access(key, |_| match call {
                    CoordinatorCall::Start { .. }
                    | CoordinatorCall::End { .. }
                    | CoordinatorCall::Abort { .. } => Action::Transact,
                    CoordinatorCall::Join { .. } | CoordinatorCall::Assign { .. } => {
                        Action::Administer
                    }
                    CoordinatorCall::List { .. } => Action::ViewStatus,
                })?;
                let owner = self.caller.permissions().transactional_owner();
                Box::pin(async move { server.coordinate(key, call, user, owner).await })
            }
            TransactionRequest::Append { claim, request } => {
                let (partition, encoding) = self.check_append(&request, payload.len())?;
                check_transactional(&claim, &request)?;
                let batch = RecordBatch::from_encoded(
                    encoding,
                    payload,
                    request.records,
                    request.payload_crc,
                );
                server.append(
                    as_user(claim),
                    partition,
                    batch.map_err(batch_refused)?,
                    options_of(&request),
                )
            }
            TransactionRequest::Participant(key, mut call) => {
                self.check_access(key, |stream| match call {
                    ParticipantCall::Store { .. } | ParticipantCall::Pending { .. } => {
                        Action::Consume(stream)
                    }
                    ParticipantCall::Open => Action::Describe(stream),
                    ParticipantCall::End { .. } => Action::Administer,
                })?;
                if let ParticipantCall::Store { claim, .. } = &mut call {
                    *claim = as_user(claim.clone());
                }
                Box::pin(async move { server.participate(key, call).await })
            }
        };
        let respond =
            async move { (work.await.unwrap_or_else(Response::Failed), Batches::default()) };
        self.responses.await_later(Pending::Other(number, Box::pin(respond)));
        Ok(())
    }

    fn start_transfer(
        &self,
        number: u64,
        key: PartitionId,
        transfer: Transfer,
        payload: Bytes,
    ) -> Result<(), DataError> {
        self.check_access(key, |stream| match transfer {
            Transfer::Export { .. } | Transfer::ExportRaw { .. } | Transfer::StableOffset => {
                Action::Consume(stream)
            }
            Transfer::HoldCommits { .. } => Action::HoldCommits,
            Transfer::Import { .. } => Action::Administer,
        })?;
        let work =
            transfers::serve(self.port.clone(), (key, transfer, payload), self.read_budget.clone());
        self.responses.await_later(Pending::Other(number, work));
        Ok(())
    }

    fn start_bounds(&self, number: u64, key: PartitionId, is_stale: bool) -> Result<(), DataError> {
        self.check_access(key, |stream| Action::Describe(stream))?;
        let port = self.port.clone();
        let work = async move {
            let bounds = port.bounds(key, is_stale).await;
            (bounds.map_or_else(Response::Failed, Response::Bounds), Batches::default())
        };
        self.responses.await_later(Pending::Other(number, Box::pin(work)));
        Ok(())
    }

    fn start_consumer_call(
        &self,
        number: u64,
        request: ConsumerRequest,
        origin: Origin,
    ) -> Result<(), DataError> {
        self.check_access(request.partition, |stream| match request.call {
            ConsumerCall::Queue(QueueCall::Status) | ConsumerCall::IsKafkaTopic => {
                Action::Describe(stream)
            }
            _ => Action::Consume(stream),
        })?;
        if matches!(request.call, ConsumerCall::Queue(QueueCall::Receive { .. })) {
            self.check_open(request.partition)?;
        }
        if request.call == ConsumerCall::CreateGroups
            && self.port.service.access.security().tls().is_some()
        {
            let stream = self.port.lookup(request.partition)?.name().stream.to_string();
            let permissions = self.caller.permissions();
            let who = permissions.who();
            tracing::info!(target: AUDIT_TARGET, who, stream, "consumer groups were requested");
        }
        let is_long_poll =
            matches!(request.call, ConsumerCall::Queue(QueueCall::WaitReady { wait_ms: 1.. }));
        let slot = is_long_poll.then(|| self.read_slot()).transpose()?;
        let port = self.port.clone();
        let budget = self.read_budget.clone();
        let work = async move {
            let _slot = slot;
            match consumer_calls::serve(&port, request, origin, budget).await {
                Ok((response, batches)) => (Response::Consumer(response), batches),
                Err(error) => (Response::Failed(error), Batches::default()),
            }
        };
        self.responses.await_later(Pending::Other(number, Box::pin(work)));
        Ok(())
    }

    fn start_shared_read(&self, number: u64, request: SharedRead) -> Result<(), DataError> {
        self.check_access(request.partition, |stream| Action::Consume(stream))?;
        self.check_open(request.partition)?;
        let reads = self.shared_reads.clone().try_lock_owned();
        let mut reads = reads.ok().ok_or(DataError::Busy { retry_after_ms: 10 })?;
        let port = self.port.clone();
        let budget = self.read_budget.clone();
        let work = async move {
            // The size of the response is not known yet, so the last one must have been sent.
            let permits = u32::try_from(READ_BUDGET_BYTES).expect("the budget is small");
            let permit = budget.acquire_many_owned(permits).await.ok();
            match reads.serve(&port, request).await {
                Ok((parts, payloads)) => (Response::Shared(parts), Batches { payloads, permit }),
                Err(error) => (Response::Failed(error), Batches::default()),
            }
        };
        self.responses.await_later(Pending::Other(number, Box::pin(work)));
        Ok(())
    }

    fn read_slot(&self) -> Result<OwnedSemaphorePermit, DataError> {
        self.reads.clone().try_acquire_owned().ok().ok_or(DataError::Busy { retry_after_ms: 10 })
    }

    fn start_read(
        &self,
        number: u64,
        request: ReadRequest,
        guarantee: Guarantee,
    ) -> Result<(), DataError> {
        self.check_access(request.partition, |stream| Action::Consume(stream))?;
        self.check_open(request.partition)?;
        let slot = self.read_slot()?;
        let port = self.port.clone();
        let budget = self.read_budget.clone();
        let work = async move {
            let answer = port.read(request, guarantee, budget).await;
            drop(slot);
            answer.unwrap_or_else(|error| (Response::Failed(error), Batches::default()))
        };
        self.responses.await_later(Pending::Other(number, Box::pin(work)));
        Ok(())
    }
}

/// Whoever may use the cluster at all may find the transaction coordinators.
fn right_to_look_up(stream: &str) -> Action<'_> {
    if stream == TRANSACTIONS_STREAM { Action::FindNodes } else { Action::Describe(stream) }
}

fn check_transactional(claim: &Claim, request: &AppendRequest) -> Result<(), DataError> {
    if StreamRole::of(request.partition.stream.0) != StreamRole::Log {
        return Err(DataError::Invalid { reason: "a queue takes no part in transactions".into() });
    }
    let producer = request.producer.map(|producer| (producer.id, producer.epoch));
    if producer != Some((claim.producer, claim.epoch.into()))
        || request.durability != Durability::Committed
    {
        let reason =
            "a transaction's batch names its producer, and waits for the ack quorum".into();
        return Err(DataError::Invalid { reason });
    }
    Ok(())
}

fn length_of(bytes: &[u8]) -> usize {
    u32::from_le_bytes(*bytes.first_chunk().expect("four bytes were read")) as usize
}
