//! A notification among the tasks of one shard that costs nothing while no task listens.

use std::cell::OnceCell;

use tokio::sync::Notify;

use crate::gauge::Gauge;

/// Wakes all tasks that are listening. `Notify` alone takes a lock for every notification, and a
/// partition sends two for each acknowledgement.
#[derive(Debug, Default)]
pub struct Signal {
    listeners: Gauge,
    notify: OnceCell<Box<Notify>>,
}

impl Signal {
    /// Resolves at the first notification after this call, even if it has not been polled by then.
    pub fn notified(&self) -> impl Future<Output = ()> {
        let listener = self.listeners.enter();
        let notified = self.notify.get_or_init(Box::default).notified();
        async move {
            notified.await;
            drop(listener);
        }
    }

    #[inline]
    pub fn notify_waiters(&self) {
        if let Some(notify) = self.notify.get().filter(|_| self.listeners.get() > 0) {
            notify.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn listener_gets_only_the_notifications_after_it_began() {
        let signal = Signal::default();
        let early = signal.notified();

        signal.notify_waiters();
        let late = signal.notified();

        assert_eq!([early.now_or_never(), late.now_or_never()], [Some(()), None]);
        assert_eq!(signal.listeners.get(), 0);
    }
}
