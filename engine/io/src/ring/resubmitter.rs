//! Wakes the runtime now and then, so that it repeats a submission that failed with `EAGAIN`.
//!
//! tokio-uring submits when its thread parks, and ignores a rejected submission. If the shard's own
//! timer was among the rejected entries, nothing else would wake the thread to submit again.

use std::io;
use std::os::fd::OwnedFd;

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::submission_queue::{Progress, progress};

const BUSY_PAUSE: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// An idle shard's own timer is usually in the kernel already, and wakes it within a second.
const IDLE_PAUSE: Timespec = Timespec { tv_sec: 4, tv_nsec: 0 };

/// The most entries that an idle shard pushes during a pause.
const IDLE_ENTRIES_MAX: u64 = 32;

/// Returns the task, which runs for as long as the runtime lives. It uses a timerfd, because a
/// tokio timer would add work to every park.
pub(super) fn resubmitter() -> io::Result<impl Future<Output = ()>> {
    let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
    let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
    // SAFETY: `timer` owns its descriptor, which stays open and the same until the `AsyncFd` drops
    // it.
    let timer = unsafe { AsyncFd::register_with_interest(timer, Interest::READABLE) }?;
    // The first submission may be rejected before the task has run.
    start(&timer, BUSY_PAUSE)?;
    Ok(async move {
        let Err(error) = tick(&timer).await;
        tracing::error!(%error, "timer failed; rejected submissions are not retried");
    })
}

async fn tick(timer: &AsyncFd<OwnedFd>) -> io::Result<std::convert::Infallible> {
    loop {
        let before = progress();
        let read = |timer: &_| Ok(rustix::io::read(timer, &mut [0_u8; 8])?);
        timer.async_io(Interest::READABLE, read).await?;
        start(timer, if is_idle(before, progress()) { IDLE_PAUSE } else { BUSY_PAUSE })?;
    }
}

fn start(timer: &AsyncFd<OwnedFd>, pause: Timespec) -> io::Result<()> {
    let once = Itimerspec { it_interval: Timespec::default(), it_value: pause };
    timerfd_settime(timer, TimerfdTimerFlags::empty(), &once)?;
    Ok(())
}

/// Returns whether the shard has pushed little during a pause, and the kernel takes its entries.
fn is_idle(before: Progress, after: Progress) -> bool {
    let is_taking = after.confirmed > before.confirmed || after.confirmed == after.pushed;
    is_taking && after.pushed - before.pushed <= IDLE_ENTRIES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_is_not_idle_while_it_is_busy_or_its_entries_may_be_rejected() {
        let before = Progress { pushed: 11, confirmed: 10 };
        let is_idle_at = |pushed, confirmed| is_idle(before, Progress { pushed, confirmed });

        assert!(is_idle_at(11, 11), "nothing is pending");
        assert!(is_idle_at(19, 18), "only the shard's timer is pending");
        assert!(!is_idle_at(11, 10), "the pending entry may have been rejected");
        assert!(!is_idle_at(1_000, 1_000));
    }
}
