//! Request coalescing: concurrent callers share one attempt and its outcome.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::ClientError;

/// The last outcome and its time. The lock is held while an attempt runs.
#[derive(Debug)]
pub(crate) struct SharedAttempt<T>(tokio::sync::Mutex<Option<Last<T>>>);

#[derive(Debug)]
struct Last<T> {
    ended: Instant,
    took: Duration,
    outcome: Result<T, ClientError>,
}

impl<T> Default for SharedAttempt<T> {
    fn default() -> SharedAttempt<T> {
        SharedAttempt(tokio::sync::Mutex::new(None))
    }
}

impl<T: Clone> SharedAttempt<T> {
    /// Returns an earlier result if `is_reusable` accepts it and no attempt is running.
    pub(crate) fn current(&self, is_reusable: impl Fn(&T) -> bool) -> Option<T> {
        let last = self.0.try_lock().ok()?;
        last.as_ref()?.outcome.as_ref().ok().filter(|found| is_reusable(found)).cloned()
    }

    /// Returns an earlier result if `is_reusable` accepts it, or the outcome of an attempt that
    /// ended after this call began. Otherwise runs `attempt`. A queue of callers therefore waits
    /// for one attempt, not for one each.
    ///
    /// Before a new attempt it pauses three times as long as the last one took, up to `pause_max`.
    /// Repeated attempts thus use only a small share of the server's time.
    pub(crate) async fn join(
        &self,
        pause_max: Duration,
        is_reusable: impl Fn(&T) -> bool,
        attempt: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let called = Instant::now();
        let mut last = self.0.lock().await;
        match last.as_ref() {
            Some(Last { outcome: Ok(found), .. }) if is_reusable(found) => {
                return Ok(found.clone());
            }
            Some(Last { ended, outcome, .. }) if *ended > called => return outcome.clone(),
            Some(Last { ended, took, .. }) => {
                sleep(pause_max.min(3 * *took).saturating_sub(ended.elapsed())).await;
            }
            None => {}
        }
        let began = Instant::now();
        let outcome = attempt.await;
        *last =
            Some(Last { ended: Instant::now(), took: began.elapsed(), outcome: outcome.clone() });
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_queue_of_callers_waits_for_one_attempt() {
        let shared = SharedAttempt::default();
        let made = AtomicU32::new(0);
        let attempt = || async {
            // Let all other callers arrive.
            tokio::task::yield_now().await;
            let number = made.fetch_add(1, Ordering::Relaxed);
            if number == 0 { Err(ClientError::Unknown { address: "a".into() }) } else { Ok(number) }
        };

        let first =
            join_all((0..48).map(|_| shared.join(Duration::ZERO, |_| true, attempt()))).await;
        assert!(first.iter().all(Result::is_err));
        assert_eq!(made.load(Ordering::Relaxed), 1);

        assert_eq!(shared.join(Duration::ZERO, |_| true, attempt()).await.unwrap(), 1);
        assert_eq!(
            shared.join(Duration::ZERO, |_| true, attempt()).await.unwrap(),
            1,
            "a usable result is reused"
        );
        assert_eq!(shared.join(Duration::ZERO, |_| false, attempt()).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn next_attempt_waits_three_times_as_long_as_the_last_one_took() {
        let shared = SharedAttempt::default();
        let attempt = async || {
            let attempt = async {
                let began = Instant::now();
                sleep(Duration::from_millis(5)).await;
                Ok((began, Instant::now()))
            };
            shared.join(Duration::MAX, |_| false, attempt).await.unwrap()
        };

        let first = attempt().await;
        let second = attempt().await;

        assert!(second.0 >= first.1 + 3 * (first.1 - first.0));
    }
}
