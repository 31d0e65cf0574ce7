//! A ring operation, together with the memory that the kernel may access until it completes.
//!
//! Buffers are never borrowed. The operation owns them, even after its future is dropped.

use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use io_uring::{cqueue, opcode, squeue, types};
use tokio::sync::oneshot;
use tokio_uring::{InFlightOneshot, OneshotOutputTransform, UnsubmittedOneshot};

use super::submission_queue::{self, EntryNumber};
use crate::in_flight::{InFlight, Ticket};

/// An operation in flight. It resolves to the kernel's result and the buffers. If it is dropped
/// first, the ring keeps the buffers until the completion arrives.
pub(super) enum Operation<B: 'static> {
    Pushed(Pushed<B>),
    /// The entry waits for room in the submission queue.
    Waiting(oneshot::Receiver<Pushed<B>>),
}

type Pushed<B> = InFlightOneshot<Owned<B>, ToResult<B>>;

impl<B: Unpin + 'static> Future for Operation<B> {
    type Output = (io::Result<usize>, B);

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        loop {
            match &mut *self {
                Operation::Pushed(pushed) => return Pin::new(pushed).poll(context),
                Operation::Waiting(waiting) => {
                    let pushed = ready!(Pin::new(waiting).poll(context));
                    *self = Operation::Pushed(pushed.expect("the ring outlives its tasks"));
                }
            }
        }
    }
}

/// The resources that an operation owns.
pub(super) struct Owned<B> {
    buffers: B,
    /// Declared after `buffers`, so that they are dropped before the in-flight count falls.
    _ticket: Ticket,
}

/// Converts a completion into the operation's result.
pub(super) struct ToResult<B> {
    number: EntryNumber,
    _buffers: PhantomData<B>,
}

impl<B: 'static> OneshotOutputTransform for ToResult<B> {
    type Output = (io::Result<usize>, B);
    type StoredData = Owned<B>;

    fn transform_oneshot_output(self, owned: Owned<B>, completion: cqueue::Entry) -> Self::Output {
        self.number.confirm();
        let result = completion.result();
        #[cfg(test)]
        let result = super::retries::tests::unless_refused(result);
        let answer = usize::try_from(result).map_err(|_negative| errno(result));
        (answer, owned.buffers)
    }
}

/// A negative result is a negated errno. Source: io_uring_enter(2).
fn errno(result: i32) -> io::Error {
    io::Error::from_raw_os_error(result.wrapping_neg())
}

/// Queues `entry` on this thread's ring, as soon as that has room. Entries keep their order, and
/// are submitted to the kernel when the runtime parks.
///
/// # Safety
///
/// Until `buffers` is dropped or returned, every address and file descriptor in `entry` must stay
/// valid. Memory that the kernel reads must have no other writer, and memory that the kernel writes
/// must have no other user.
///
/// # Panics
///
/// If called outside a ring's runtime.
pub(super) unsafe fn submit<B: Unpin + 'static>(
    in_flight: &InFlight,
    buffers: B,
    entry: squeue::Entry,
) -> Operation<B> {
    let owned = Owned { buffers, _ticket: in_flight.ticket() };
    if submission_queue::may_push() {
        Operation::Pushed(push(owned, entry))
    } else {
        push_later(owned, entry)
    }
}

fn push<B: 'static>(owned: Owned<B>, entry: squeue::Entry) -> Pushed<B> {
    let to_result = ToResult { number: EntryNumber::next(), _buffers: PhantomData };
    UnsubmittedOneshot::new(owned, to_result, entry).submit()
}

#[cold]
fn push_later<B: 'static>(owned: Owned<B>, entry: squeue::Entry) -> Operation<B> {
    let (sender, receiver) = oneshot::channel();
    // An operation runs even if its future was dropped.
    let push_entry = move || drop(sender.send(push(owned, entry)));
    submission_queue::push_later(Box::new(push_entry), push_no_op);
    Operation::Waiting(receiver)
}

fn push_no_op() -> Pushed<()> {
    let owned = Owned { buffers: (), _ticket: InFlight::default().ticket() };
    push(owned, opcode::Nop::new().build())
}

/// A yield, implemented as a no-op that passes through the ring.
pub(crate) struct RingTurn(Operation<()>);

impl RingTurn {
    pub(super) fn begin(in_flight: &InFlight) -> RingTurn {
        // SAFETY: a no-op refers to no memory and no file.
        RingTurn(unsafe { submit(in_flight, (), opcode::Nop::new().build()) })
    }
}

impl Future for RingTurn {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        // Only the completion matters, not its result.
        Pin::new(&mut self.0).poll(context).map(drop)
    }
}

/// Starts a ring timeout, which the kernel arms once. It does not count as in flight, because
/// shutdown cancels it.
pub(super) fn begin_timer(duration: Duration) -> Operation<Box<types::Timespec>> {
    let length = types::Timespec::new().sec(duration.as_secs()).nsec(duration.subsec_nanos());
    let length = Box::new(length);
    let entry = opcode::Timeout::new(&raw const *length).build();
    // SAFETY: the entry's address is that of the boxed `length`, which the operation owns and never
    // changes.
    unsafe { submit(&InFlight::default(), length, entry) }
}

/// The maximum number of cancellation rounds. A task may react to a cancellation by starting
/// another operation.
const ROUNDS_MAX: usize = 16;

/// How long to wait for operations that cannot be cancelled.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Cancels every operation on the ring, including those that an application task started directly
/// through tokio-uring. Returns whether none is left.
pub(super) async fn cancel_all(in_flight: &InFlight) -> bool {
    for _ in 0..ROUNDS_MAX {
        let any = opcode::AsyncCancel2::new(types::CancelBuilder::any()).build();
        // SAFETY: a cancellation refers to no memory and no file.
        let cancel = unsafe { submit(in_flight, (), any) };
        // This no-op starts after every earlier operation has completed. Source: io_uring_enter(2),
        // IOSQE_IO_DRAIN.
        let last = opcode::Nop::new().build().flags(squeue::Flags::IO_DRAIN);
        // SAFETY: a no-op refers to no memory and no file.
        let last = unsafe { submit(in_flight, (), last) };
        if tokio::time::timeout(DRAIN_TIMEOUT, last).await.is_err() {
            return false;
        }
        // Kernels before 5.19 reject this cancellation. In that case the drain above shows that
        // every operation completed without it.
        if cancel.await.0.unwrap_or(0) == 0 {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::any::Any;
    use std::io::{PipeReader, Write};
    use std::os::fd::AsRawFd;
    use std::sync::mpsc::{Receiver, Sender, channel};

    use rustix::io::Errno;

    use super::*;
    use crate::disk::Disk;
    use crate::environment::{Environment, ShardMain, ThreadOptions};
    use crate::ring::{RingDisk, RingRuntime};
    use crate::transport::Transport;

    /// A buffer that signals when it is freed.
    struct Watched {
        bytes: Box<[u8; 8]>,
        freed: Sender<()>,
    }

    impl Drop for Watched {
        fn drop(&mut self) {
            self.freed.send(()).unwrap();
        }
    }

    /// Starts to read a pipe into a watched buffer, then exits. The operation is either held by a
    /// task or dropped.
    struct ExitReading {
        pipe: PipeReader,
        freed: Sender<()>,
        holds: bool,
    }

    impl ShardMain for ExitReading {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let disk: &dyn Any = &environment.disk;
            let disk = disk.downcast_ref::<RingDisk>().unwrap();
            let mut buffer = Watched { bytes: Box::default(), freed: self.freed };
            let fd = types::Fd(self.pipe.as_raw_fd());
            let entry =
                opcode::Read::new(fd, buffer.bytes.as_mut_ptr(), 8).offset(u64::MAX).build();
            // SAFETY: the entry's address is in the box of `buffer`, and its descriptor is that of
            // the pipe. The operation owns both exclusively.
            let read = unsafe { submit(disk.in_flight(), (buffer, self.pipe), entry) };
            if self.holds {
                environment.runtime.spawn(Box::pin(async move {
                    drop(read.await);
                }));
            } else {
                drop(read);
            }
            environment.runtime.turn().await;
        }
    }

    /// Completes the read after a delay, and returns whether its buffer was freed too early.
    fn end_the_read(mut pipe: impl Write, freed: &Receiver<()>) -> bool {
        let is_freed = freed.recv_timeout(Duration::from_millis(200)).is_ok();
        pipe.write_all(b"late").unwrap();
        is_freed
    }

    #[test]
    fn buffer_is_not_freed_before_its_operation_completes() {
        if !crate::conformance::has_ring() {
            return;
        }
        for holds in [true, false] {
            let (reader, writer) = std::io::pipe().unwrap();
            let (freed, is_freed) = channel();
            let ender = std::thread::spawn(move || {
                let too_early = end_the_read(writer, &is_freed);
                (too_early, is_freed.recv().is_ok())
            });

            let options = ThreadOptions::new(4096);
            RingRuntime::run(options, ExitReading { pipe: reader, freed, holds }).unwrap();

            let (too_early, freed_later) = ender.join().unwrap();
            assert!(!too_early, "the kernel may still write into a freed buffer");
            assert!(freed_later);
        }
    }
    /// Exits while a task that was spawned directly on tokio-uring is reading from its own socket.
    struct ExitWithSocket {
        socket: std::net::TcpStream,
        ended: Sender<io::Result<usize>>,
    }

    impl ShardMain for ExitWithSocket {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let socket = tokio_uring::net::TcpStream::from_std(self.socket);
            tokio_uring::spawn(async move {
                let (read, _buffer) = socket.read(vec![0; 8]).await;
                self.ended.send(read).unwrap();
            });
            environment.runtime.turn().await;
        }
    }

    #[test]
    fn foreign_operations_are_cancelled_before_the_ring_is_dropped() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let socket = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (ended, end) = channel();

        let options = ThreadOptions::new(4096);
        RingRuntime::run(options, ExitWithSocket { socket, ended }).unwrap();

        let error = end.recv().expect("the read has ended, not only its task").unwrap_err();
        assert_eq!(Errno::from_io_error(&error), Some(Errno::CANCELED));
    }

    /// Starts more operations at once than the queue holds. Most never complete or are dropped, so
    /// they confirm no entry.
    struct Burst;

    impl ShardMain for Burst {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let burst = 0..3 * submission_queue::ENTRIES;
            let timers: Vec<_> =
                burst.clone().map(|_| begin_timer(Duration::from_secs(3600))).collect();
            burst.for_each(|_| drop(environment.runtime.busy_turn()));
            assert!(matches!(timers.last(), Some(Operation::Waiting(_))));

            environment.runtime.busy_turn().await;

            assert!(submission_queue::may_push());
        }
    }

    #[test]
    fn operations_beyond_the_queue_wait_for_room() {
        if crate::conformance::has_ring() {
            RingRuntime::run(ThreadOptions::new(4096), Burst).unwrap();
        }
    }

    /// Cancels all ring operations while a timer is pending.
    struct EndTimer {
        ended: Sender<bool>,
    }

    impl ShardMain for EndTimer {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let timer = begin_timer(Duration::from_secs(3600));

            let is_quiet = cancel_all(&InFlight::default()).await;

            let (answer, _length) = timer.await;
            let error = answer.expect_err("the timer was cancelled");
            assert_eq!(Errno::from_io_error(&error), Some(Errno::CANCELED));
            drop(environment);
            self.ended.send(is_quiet).unwrap();
        }
    }

    #[test]
    fn timer_ends_with_its_ring() {
        if !crate::conformance::has_ring() {
            return;
        }
        let (ended, end) = channel();

        let options = ThreadOptions::new(4096);
        RingRuntime::run(options, EndTimer { ended }).unwrap();

        assert!(end.recv().unwrap());
    }
}
