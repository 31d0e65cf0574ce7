//! The responses of one client connection: it awaits the requests in flight on the connection's own
//! task, and sends all responses that are ready in one write.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_engine::io::runtime::LocalFuture;
use palisade_engine::io::transport::Connection;
use palisade_engine::{Append, AppendOptions, AppendQueue, Partition, RecordBatch};
use palisade_sidecar_metadata::net::connection_limit::ConnectionSlot;
use palisade_sidecar_metadata::wire::data::Response;
use tokio::sync::Notify;
use tokio::task::unconstrained;

use super::convert::{append_failed, appended};
use super::outbox::{Batches, Outbox};
use super::server::ConnectionError;
use super::shard_port::ShardPort;

/// The most requests in flight on one connection. At this limit the node stops reading from the
/// connection.
pub(crate) const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;

/// While the writes of a shard hold more bytes of batches than this, a client that has not taken
/// its batches after `STALLED_AFTER` is disconnected.
const UNSENT_BYTES_MAX: usize = 128 << 20;
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// A request in flight, with its number.
pub(super) enum Pending {
    /// An append from a reservation.
    Append(u64, Append),
    Other(u64, LocalFuture<(Response, Batches)>),
}

impl Future for Pending {
    type Output = (u64, Response, Batches);

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(match &mut *self {
            Pending::Append(number, append) => {
                let answer = ready!(Pin::new(append).poll(context));
                (*number, answer.map_or_else(append_failed, appended), Batches::default())
            }
            Pending::Other(number, work) => {
                let (response, batches) = ready!(work.as_mut().poll(context));
                (*number, response, batches)
            }
        })
    }
}

/// The requests of a connection, from their arrival until their responses are sent.
///
/// Nothing wakes [`send`](Self::send) for a new request, so one task must poll it after the futures
/// that add requests.
pub(super) struct Responses<'a> {
    admitted: &'a ConnectionSlot,
    pending: RefCell<FuturesUnordered<Pending>>,
    /// A token is a request's number.
    appends: RefCell<AppendQueue>,
    outbox: RefCell<Outbox>,
    in_flight: Cell<usize>,
    sent: Notify,
}

impl<'a> Responses<'a> {
    pub(super) fn new(admitted: &'a ConnectionSlot) -> Responses<'a> {
        let (pending, appends, outbox, in_flight, sent) = Default::default();
        Responses { admitted, pending, appends, outbox, in_flight, sent }
    }

    /// Submits a batch, and responds when it has its result.
    pub(super) fn append(
        &self,
        number: u64,
        partition: &Partition,
        batch: RecordBatch,
        options: AppendOptions,
    ) {
        self.begin();
        self.appends.borrow_mut().try_append(number, partition, batch, options);
    }

    pub(super) fn await_later(&self, pending: Pending) {
        self.begin();
        self.pending.borrow_mut().push(pending);
    }

    pub(super) fn respond(&self, number: u64, response: Response) {
        self.begin();
        self.outbox.borrow_mut().push(number, &response, Batches::default());
    }

    fn begin(&self) {
        if self.in_flight.replace(self.in_flight.get() + 1) == 0 {
            self.admitted.set_busy(true);
        }
    }

    /// Waits until fewer than `limit` requests are in flight.
    pub(super) async fn wait_below(&self, limit: usize) {
        while self.in_flight.get() >= limit {
            self.sent.notified().await;
        }
    }

    /// Sends the responses as they become ready, until the connection fails.
    pub(super) async fn send(
        &self,
        connection: &impl Connection,
        port: &Rc<ShardPort>,
    ) -> Result<Infallible, ConnectionError> {
        loop {
            poll_fn(|context| self.collect(context)).await;
            let mut outbox = self.outbox.take();
            let mut writing = pin!(write(connection, port, &mut outbox));
            // Keep collecting, so that a finished long poll gives up its batches if the client has
            // stopped reading.
            let frames = poll_fn(|context| {
                _ = self.collect(context);
                writing.as_mut().poll(context)
            });
            let frames = frames.await?;
            self.in_flight.set(self.in_flight.get() - frames);
            self.admitted.set_busy(self.in_flight.get() > 0);
            self.sent.notify_waiters();
        }
    }

    /// Moves the finished requests to the outbox. It is ready if the outbox has any.
    fn collect(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut pending = self.pending.borrow_mut();
        let mut outbox = self.outbox.borrow_mut();
        // Tokio's budget would split the acknowledgements of one group over several writes.
        while let Poll::Ready(Some((number, response, batches))) =
            pin!(unconstrained(pending.next())).poll(context)
        {
            outbox.push(number, &response, batches);
        }
        let mut appends = self.appends.borrow_mut();
        while let Poll::Ready(results) = pin!(unconstrained(appends.next())).poll(context)
            && !results.is_empty()
        {
            for (number, result) in results {
                let response = result.map_or_else(append_failed, appended);
                outbox.push(number, &response, Batches::default());
            }
        }
        if outbox.frames() > 0 { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Writes an outbox, and returns its number of frames.
async fn write(
    connection: &impl Connection,
    port: &ShardPort,
    outbox: &mut Outbox,
) -> Result<usize, ConnectionError> {
    let mut sending = pin!(connection.send_bytes(outbox.take_parts()));
    if outbox.payload_bytes() == 0 {
        return Ok(sending.await.map(|()| outbox.frames())?);
    }
    let _unsent = Unsent::count(&port.unsent_bytes, outbox.payload_bytes());
    loop {
        tokio::select! {
            biased;
            sent = &mut sending => return Ok(sent.map(|()| outbox.frames())?),
            () = port.runtime.sleep(STALLED_AFTER) => {}
        }
        if port.unsent_bytes.get() > UNSENT_BYTES_MAX {
            return Err(ConnectionError::NotReading);
        }
    }
}

/// Counts bytes in a shard's total until it is dropped.
struct Unsent<'a>(&'a Cell<usize>, usize);

impl<'a> Unsent<'a> {
    fn count(total: &'a Cell<usize>, bytes: usize) -> Unsent<'a> {
        total.set(total.get() + bytes);
        Unsent(total, bytes)
    }
}

impl Drop for Unsent<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - self.1);
    }
}
