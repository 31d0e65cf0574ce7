//! Handles SIGTERM and SIGINT. The first signal starts a graceful shutdown, and the second exits
//! immediately.

use std::future::Future;
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::outcome::Outcome;

/// The default time limit for a graceful shutdown.
const STOP_WITHIN: Duration = Duration::from_secs(20);
/// Signals that arrive within this interval count as one. Tools such as `timeout` signal both the
/// process and its group, so one request can arrive twice.
const DEBOUNCE: Duration = Duration::from_millis(500);

/// Listens for both signals. Create it before starting the work, so that no signal is missed.
#[derive(Debug)]
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    last: Option<Instant>,
}

impl StopSignals {
    pub fn listen() -> anyhow::Result<StopSignals> {
        Ok(StopSignals {
            terminate: signal(SignalKind::terminate()).context("listening for SIGTERM")?,
            interrupt: signal(SignalKind::interrupt()).context("listening for SIGINT")?,
            last: None,
        })
    }

    pub async fn next(&mut self) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => {}
                _ = self.interrupt.recv() => {}
            }
            let now = Instant::now();
            if is_another(self.last, now) {
                self.last = Some(now);
                return;
            }
        }
    }

    /// Waits for the graceful shutdown `stop`. If `within` passes or a second signal arrives first,
    /// this exits the process directly, because whatever blocks the shutdown would also block a
    /// normal return. `failed` is the error that caused the shutdown, if no signal did.
    pub async fn shut_down<T>(
        &mut self,
        within: Option<Duration>,
        failed: Option<anyhow::Error>,
        stop: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<Outcome> {
        let within = within.unwrap_or(STOP_WITHIN);
        let why = tokio::select! {
            stopped = stop => {
                return match failed {
                    Some(error) => Err(error),
                    None => stopped.map(|_| Outcome::Done),
                };
            }
            () = tokio::time::sleep(within) => format!("the shutdown took over {within:?}"),
            () = self.next() => "received a second signal".to_owned(),
        };
        if let Some(error) = failed {
            print_to_stderr!("palisade: {error:#}");
        }
        print_to_stderr!(
            "palisade: {why}: exiting immediately; the next start will run crash recovery"
        );
        std::process::exit(1)
    }

    /// Returns a channel that fires on the first signal, for commands that wind down by themselves.
    /// A second signal exits the process.
    pub fn first(mut self) -> oneshot::Receiver<()> {
        let (notify, signalled) = oneshot::channel();
        tokio::spawn(async move {
            self.next().await;
            // The receiver is gone if the command is already finishing.
            let _ = notify.send(());
            self.next().await;
            print_to_stderr!("palisade: received a second signal: exiting immediately");
            std::process::exit(1);
        });
        signalled
    }
}

/// Has the kernel kill this process when its parent exits.
pub(crate) fn end_with_parent() -> anyhow::Result<()> {
    let dying =
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
    dying.context("setting the parent-death signal")
}

/// Renewal hooks send SIGHUP, which a member does not need: it reloads its TLS files by itself.
/// SIGXFSZ comes with a failed write, which is handled like any other.
pub(crate) fn ignore_harmless_signals() -> anyhow::Result<()> {
    // Tokio never removes a handler.
    let file_size = SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw());
    signal(SignalKind::hangup()).and(signal(file_size)).map(drop).context("listening for signals")
}

fn is_another(last: Option<Instant>, now: Instant) -> bool {
    last.is_none_or(|last| now.duration_since(last) > DEBOUNCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_in_quick_succession_count_as_one() {
        let first = Instant::now();

        assert!(is_another(None, first));
        assert!(!is_another(Some(first), first + Duration::from_millis(20)));
        assert!(is_another(Some(first), first + Duration::from_secs(1)));
    }
}
