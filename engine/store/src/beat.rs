//! One timer for a shard's periodic jobs, so that an idle shard wakes once a second for all of them.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_io::runtime::Runtime;

use crate::signal::Signal;

const PERIOD: Duration = Duration::from_secs(1);

/// Beats once a second, from the first wait until its last handle is dropped.
#[derive(Debug)]
pub struct Beat {
    runtime: Rc<dyn Runtime>,
    is_started: Cell<bool>,
    signal: Signal,
}

impl Beat {
    pub(crate) fn new(runtime: Rc<dyn Runtime>) -> Rc<Beat> {
        Rc::new(Beat { runtime, is_started: Cell::new(false), signal: Signal::default() })
    }

    /// Waits for `count` beats. The first one comes within a second.
    pub async fn wait(self: &Rc<Self>, count: u32) {
        if !self.is_started.replace(true) {
            self.start();
        }
        for _ in 0..count {
            self.signal.notified().await;
        }
    }

    fn start(self: &Rc<Self>) {
        let weak = Rc::downgrade(self);
        let runtime = self.runtime.clone();
        self.runtime.spawn(Box::pin(async move {
            loop {
                runtime.rest(PERIOD).await;
                let Some(beat) = weak.upgrade() else { return };
                beat.signal.notify_waiters();
            }
        }));
    }
}
