//! An attempt that many callers need at once: it is made once, and whoever waited for it takes its outcome.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::ClientError;

/// The last outcome, and when it was there. Locked while an attempt is under way.
#[derive(Debug)]
pub(super) struct SharedAttempt<T>(tokio::sync::Mutex<Option<Last<T>>>);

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
    /// Returns what an earlier attempt got if that still serves, or the outcome of one that ended after this was
    /// called. Otherwise makes an attempt. So a queue of callers waits for one attempt, not for one each.
    ///
    /// One that follows another waits three times as long as that took, and at most `rest_max`: who needs many attempts leaves whoever
    /// answers them most of the time for other things.
    pub(super) async fn join(
        &self,
        rest_max: Duration,
        still_serves: impl Fn(&T) -> bool,
        attempt: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let called = Instant::now();
        let mut last = self.0.lock().await;
        match last.as_ref() {
            Some(Last { outcome: Ok(found), .. }) if still_serves(found) => {
                return Ok(found.clone());
            }
            Some(Last { ended, outcome, .. }) if *ended > called => return outcome.clone(),
            Some(Last { ended, took, .. }) => {
                sleep(rest_max.min(3 * *took).saturating_sub(ended.elapsed())).await;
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
        let (shared, made) = (SharedAttempt::default(), AtomicU32::new(0));
        let attempt = || async {
            // All others come meanwhile.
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
            "what serves is kept"
        );
        assert_eq!(shared.join(Duration::ZERO, |_| false, attempt()).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn one_attempt_rests_three_times_as_long_as_the_one_before_took() {
        let shared = SharedAttempt::default();
        let attempt = async || {
            let attempt = async {
                let began = Instant::now();
                sleep(Duration::from_millis(5)).await;
                Ok((began, Instant::now()))
            };
            shared.join(Duration::MAX, |_| false, attempt).await.unwrap()
        };

        let (first, second) = (attempt().await, attempt().await);

        assert!(second.0 >= first.1 + 3 * (first.1 - first.0));
    }
}
