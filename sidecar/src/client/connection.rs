//! One connection to a node: requests go out in order, many are in flight, answers find them by number.
//!
//! A node whose machine is gone, or that stands still, closes nothing: while requests wait, silence is noticed.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

use super::error::ClientError;
use super::heard::Heard;
use super::node_list::NodeList;
use crate::wire::data::{Request, Response, head, split};
use crate::wire::discovery::{FromClient, ToClient};
use crate::wire::frame::{DATA_FRAME_BYTES_MAX, read_frame, within, write_frame};
use crate::wire::hello::{Hello, HelloAnswer};
use crate::wire::session::PartitionKey;
use crate::wire::version::VERSION_10;
use crate::wire::{WireError, decode_as, encode_as};

const READ_BUFFER_BYTES: usize = 256 << 10;
const WRITE_BUFFER_BYTES: usize = 64 << 10;
/// In-flight bytes are counted in units of this, so that their number fits a semaphore.
const UNIT_BYTES: usize = 1024;
/// How many reads may wait for records on one connection; the node allows a few more in all.
const READS_WAITING_MAX: usize = 48;

/// After so long without a word, a node is asked something that it answers at once.
const ASK_AFTER: Duration = Duration::from_millis(500);
/// A node that has said nothing for so long although it was asked is silent: another may serve by now.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// After so long a silence the connection is given up; the next request makes another.
const GIVE_UP_AFTER: Duration = Duration::from_secs(5);
/// The number of requests whose answer nobody waits for.
const NOBODY: u64 = 0;

/// What one connection may have in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) requests_max: usize,
    pub(super) bytes_max: usize,
}

/// An open connection, shared by everybody who uses it. Dropping the last one closes it.
#[derive(Debug)]
pub(super) struct Connection {
    address: String,
    outgoing: mpsc::Sender<Vec<Bytes>>,
    waiting: Arc<Waiting>,
    requests: Arc<Semaphore>,
    units: Arc<Semaphore>,
    units_max: u32,
    reads_waiting: Arc<Semaphore>,
    next_request: AtomicU64,
    _tasks: JoinSet<()>,
}

/// An answer and the payload behind it.
pub(super) type Answer = (Response, Bytes);

/// A request that has been handed to the connection.
#[derive(Debug)]
pub(super) struct Submitted {
    number: u64,
    answer: oneshot::Receiver<Answer>,
    address: String,
    waiting: Arc<Waiting>,
}

/// Who waits for an answer, and what the request takes until that comes or nobody waits any more.
#[derive(Debug)]
struct Asked {
    sender: oneshot::Sender<Answer>,
    permits: Option<Permits>,
    /// The node keeps a place for a read that waits, whoever has given it up.
    read: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
struct Permits {
    _request: OwnedSemaphorePermit,
    _units: OwnedSemaphorePermit,
}

/// What is in flight; `None` once the connection is over.
#[derive(Debug)]
pub(super) struct Waiting(Mutex<Option<InFlight>>);

#[derive(Debug)]
struct InFlight {
    /// Who waits for which answer.
    asked: HashMap<u64, Asked>,
    /// When the node last gave a sign of life, or was asked after a time without requests.
    heard: Instant,
}

impl Connection {
    /// Connects and says hello. With `listed`, the node is asked to keep that list up to date.
    pub(super) async fn open(
        address: &str,
        hello: Hello,
        limits: Limits,
        patience: Duration,
        listed: Option<NodeList>,
    ) -> Result<Connection, ClientError> {
        let in_flight = InFlight { asked: HashMap::new(), heard: Instant::now() };
        let waiting = Arc::new(Waiting(Mutex::new(Some(in_flight))));
        let opening = async {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let (reader, writer) = stream.into_split();
            let reader = Heard::new(reader, waiting.clone());
            let writer = Heard::new(writer, waiting.clone());
            let mut reader = BufReader::with_capacity(READ_BUFFER_BYTES, reader);
            let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
            let answer = greet(&mut reader, &mut writer, hello).await?;
            let may_watch =
                matches!(&answer, HelloAnswer::Welcome(welcome) if welcome.speaks_v10());
            if may_watch && listed.is_some() {
                let watch = encode_as(VERSION_10, &FromClient::WatchNodes);
                write_frame(&mut writer, &[watch.into()]).await?;
                writer.flush().await?;
            }
            Ok((reader, writer, answer))
        };
        let (reader, writer) = match within(patience, opening).await {
            Ok((reader, writer, HelloAnswer::Welcome(_))) => (reader, writer),
            Ok((_, _, HelloAnswer::Refused(refusal))) => {
                return Err(ClientError::Refused { address: address.to_owned(), refusal });
            }
            Err(last) => return Err(ClientError::Unreachable { last: Arc::new(last) }),
        };
        let units_max = u32::try_from(limits.bytes_max / UNIT_BYTES).unwrap_or(u32::MAX).max(1);
        // One more than requests: the question of who watches for silence.
        let (outgoing, queue) = mpsc::channel(limits.requests_max.max(1) + 1);
        let mut tasks = JoinSet::new();
        tasks.spawn(write_requests(writer, queue, waiting.clone()));
        tasks.spawn(read_answers(reader, waiting.clone(), listed));
        tasks.spawn(watch_for_silence(outgoing.clone(), waiting.clone()));
        Ok(Connection {
            address: address.to_owned(),
            outgoing,
            waiting,
            requests: Arc::new(Semaphore::new(limits.requests_max.max(1))),
            units: Arc::new(Semaphore::new(units_max as usize)),
            units_max,
            reads_waiting: Arc::new(Semaphore::new(READS_WAITING_MAX)),
            next_request: AtomicU64::new(NOBODY + 1),
            _tasks: tasks,
        })
    }

    /// Tells whether the connection can still be used.
    pub(super) fn is_open(&self) -> bool {
        self.waiting.lock().is_some()
    }

    /// A place for a read that waits for records; `None`: as many wait here as may.
    pub(super) fn place_to_wait(&self) -> Option<OwnedSemaphorePermit> {
        self.reads_waiting.clone().try_acquire_owned().ok()
    }

    /// Waits for room in flight, then hands the request over. Requests leave in the order in which this
    /// resolves. `None`: the connection is over and nothing was sent.
    pub(super) async fn submit(
        &self,
        request: &Request,
        payload: Bytes,
        place_to_wait: Option<OwnedSemaphorePermit>,
    ) -> Option<Submitted> {
        let units = u32::try_from(payload.len().div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX);
        let units = units.clamp(1, self.units_max);
        let permits = Permits {
            _request: self.requests.clone().acquire_owned().await.ok()?,
            _units: self.units.clone().acquire_many_owned(units).await.ok()?,
        };
        let number = self.next_request.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.waiting
            .lock()
            .as_mut()?
            .add(number, Asked { sender, permits: Some(permits), read: place_to_wait });
        // From here on it gives its place back, also if this future is dropped.
        let (address, waiting) = (self.address.clone(), self.waiting.clone());
        let submitted = Submitted { number, answer, address, waiting };
        let parts = vec![head(number, request), payload];
        // Requests that were given up may still stand in the queue.
        if self.outgoing.send(parts).await.is_err() {
            self.waiting.end();
            return None;
        }
        Some(submitted)
    }
}

impl Drop for Submitted {
    fn drop(&mut self) {
        self.waiting.give_up(self.number);
    }
}

impl Submitted {
    /// Where it was sent.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Waits for the answer. May be called again after it was dropped in between.
    pub(super) async fn answer(&mut self) -> Result<Answer, ClientError> {
        let answer = (&mut self.answer).await;
        answer.map_err(|_closed: oneshot::error::RecvError| self.unknown())
    }

    /// The outcome of a request that is given up.
    pub(super) fn unknown(&self) -> ClientError {
        ClientError::Unknown { address: self.address.clone() }
    }

    /// Whether the node says nothing at all, to nobody.
    pub(super) fn is_node_silent(&self) -> bool {
        self.waiting.silence().is_none_or(|silence| silence >= SILENT_AFTER)
    }
}

impl InFlight {
    fn add(&mut self, number: u64, asked: Asked) {
        if self.asked.is_empty() {
            self.heard = Instant::now();
        }
        self.asked.insert(number, asked);
    }
}

impl Waiting {
    fn lock(&self) -> MutexGuard<'_, Option<InFlight>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// For how long answers have been due and nothing came; `None` once the connection is over.
    pub(super) fn silence(&self) -> Option<Duration> {
        let in_flight = self.lock();
        let in_flight = in_flight.as_ref()?;
        Some(if in_flight.asked.is_empty() { Duration::ZERO } else { in_flight.heard.elapsed() })
    }

    /// Takes note of a sign of life.
    pub(super) fn hear(&self) {
        if let Some(in_flight) = self.lock().as_mut() {
            in_flight.heard = Instant::now();
        }
    }

    /// Who waits for an answer.
    fn take(&self, number: u64) -> Option<oneshot::Sender<Answer>> {
        Some(self.lock().as_mut()?.asked.remove(&number)?.sender)
    }

    /// Nobody waits for an answer any more.
    fn give_up(&self, number: u64) {
        let mut in_flight = self.lock();
        let Some(asked) = in_flight.as_mut().map(|in_flight| &mut in_flight.asked) else { return };
        match asked.get_mut(&number) {
            Some(read) if read.read.is_some() => drop(read.permits.take()),
            _ => drop(asked.remove(&number)),
        }
    }

    /// The connection is over: every request still waiting learns it.
    fn end(&self) {
        *self.lock() = None;
    }
}

async fn greet(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    hello: Hello,
) -> Result<HelloAnswer, WireError> {
    write_frame(writer, &[head(NOBODY, &Request::Hello(hello))]).await?;
    writer.flush().await?;
    let frame = read_frame(reader, DATA_FRAME_BYTES_MAX).await?.ok_or(WireError::Closed)?;
    match split::<Response>(frame)? {
        (_, Response::Hello(answer), _) => Ok(answer),
        _ => Err(WireError::Unexpected { expected: "an answer to hello" }),
    }
}

async fn write_requests(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Vec<Bytes>>,
    waiting: Arc<Waiting>,
) {
    let outcome = async {
        while let Some(parts) = queue.recv().await {
            write_frame(&mut writer, &parts).await?;
            if queue.is_empty() {
                writer.flush().await?;
            }
        }
        Ok::<_, WireError>(())
    };
    if let Err(error) = outcome.await {
        tracing::debug!(%error, "a data connection ended while sending");
    }
    waiting.end();
}

async fn read_answers(
    mut reader: impl AsyncRead + Unpin,
    waiting: Arc<Waiting>,
    listed: Option<NodeList>,
) {
    let outcome = async {
        while let Some(frame) = read_frame(&mut reader, DATA_FRAME_BYTES_MAX).await? {
            if let (Some(&VERSION_10), Some(listed)) = (frame.first(), &listed) {
                let ToClient::Nodes(addresses) = decode_as(VERSION_10, &frame)?;
                listed.hear(addresses);
                continue;
            }
            let (number, response, payload) = split::<Response>(frame)?;
            if let Some(sender) = waiting.take(number) {
                // Nobody waits if the caller dropped its future; the answer is of no use then.
                drop(sender.send((response, payload)));
            }
        }
        Ok::<_, WireError>(())
    };
    if let Err(error) = outcome.await {
        tracing::debug!(%error, "a data connection ended while receiving");
    }
    waiting.end();
}

/// Tells a node that has nothing to say yet, as to a read at the end of a log, from one that is not there.
async fn watch_for_silence(outgoing: mpsc::Sender<Vec<Bytes>>, waiting: Arc<Waiting>) {
    // No stream has this id: the answer is a refusal, at once.
    let question = Request::Watermarks(PartitionKey { stream: 0, index: 0 });
    let mut ticks = interval(ASK_AFTER / 2);
    let mut is_asked = false;
    while let Some(silence) = waiting.silence() {
        if silence >= GIVE_UP_AFTER {
            tracing::debug!("a data connection is given up: the node is silent");
            waiting.end();
        } else if silence < ASK_AFTER {
            is_asked = false;
        } else if !is_asked {
            // Where the queue has no room, what stands in it was not taken by the node either.
            is_asked = outgoing.try_send(vec![head(NOBODY, &question)]).is_ok();
        }
        ticks.tick().await;
    }
}

#[cfg(test)]
impl Waiting {
    /// One request that has waited for so long without a sign of life.
    pub(super) fn silent_for(silence: Duration) -> Arc<Waiting> {
        let place = || Arc::new(Semaphore::new(1)).try_acquire_owned().expect("it is free");
        let permits = Some(Permits { _request: place(), _units: place() });
        let sender = oneshot::channel().0;
        let asked = HashMap::from([(1, Asked { sender, permits, read: None })]);
        let heard = Instant::now().checked_sub(silence).expect("the machine runs for longer");
        Arc::new(Waiting(Mutex::new(Some(InFlight { asked, heard }))))
    }
}
