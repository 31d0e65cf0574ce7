//! Repeats a request that fails or makes no progress, unless the server has clearly refused it.

use std::error::Error;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

pub(crate) type Cause = Box<dyn Error + Send + Sync>;

/// An upload gets a further second for this many bytes at its first attempt.
const USUAL_BYTES_PER_S: u64 = 1 << 20;
/// The deadline leaves an upload the time that it needs at this rate.
const SLOWEST_BYTES_PER_S: u64 = 32 << 10;
/// The pause before an attempt is up to this long at first, and its limit then doubles.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// S3's error codes for a passing fault of the server, or for an upload that was damaged on its
/// way. They can come with a status that otherwise means a refusal.
const TEMPORARY_CODES: [&str; 9] = [
    "BadDigest",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "XAmzContentSHA256Mismatch",
];

/// Limits how long one attempt waits for its next step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience(Duration);

impl Patience {
    pub(crate) async fn wait<T>(self, step: impl Future<Output = T>) -> Result<T, Cause> {
        let silent = |_elapsed| format!("the server did not answer for {:.0?}", self.0).into();
        timeout(self.0, step).await.map_err(silent)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Retry {
    pub(crate) deadline: Duration,
}

impl Retry {
    /// Returns the first result that is not a temporary error. The limit of a step doubles each
    /// time that it is reached, so that a slow link is not mistaken for a silent one for ever.
    pub(crate) async fn run<T, F: Future<Output = Result<T, Cause>>>(
        self,
        upload_bytes: u64,
        attempt: impl Fn(Patience) -> F,
    ) -> Result<T, Cause> {
        let at_rate = |bytes_per_s: u64| Duration::from_secs(upload_bytes / bytes_per_s);
        let allowed = self.deadline.saturating_add(at_rate(SLOWEST_BYTES_PER_S));
        let mut patience = self.deadline / 4 + at_rate(USUAL_BYTES_PER_S);
        let mut pause = PAUSE_FIRST;
        let mut failing_since = None;
        loop {
            let attempted = Instant::now();
            let error = match attempt(Patience(patience)).await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            // The time in which the first attempt made progress does not count.
            let progress = attempted.elapsed().saturating_sub(patience);
            let failing = failing_since.get_or_insert(attempted + progress).elapsed();
            let was_silent = attempted.elapsed() >= patience;
            let limit = if was_silent { allowed } else { self.deadline };
            if is_refusal(&error.to_string()) || failing >= limit {
                return Err(error);
            }
            if was_silent {
                patience = patience.saturating_mul(2).min(limit - failing).max(self.deadline / 4);
            } else {
                sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0).min(limit - failing)).await;
                pause = PAUSE_MAX.min(2 * pause);
            }
        }
    }
}

/// Returns whether the server has understood a request, and would refuse it again.
///
/// The types of `object_store` that hold the status and the code are private, so both come from
/// its message. The tests in `s3.rs` notice if that message changes.
fn is_refusal(message: &str) -> bool {
    let between = |start: &str, end: char| message.split_once(start)?.1.split(end).next();
    // A deletion reports the code for its key in a response whose status is 200.
    let code = between("<Code>", '<').or_else(|| between("(code: ", ')'));
    if code.is_some_and(|code| TEMPORARY_CODES.contains(&code)) {
        return false;
    }
    match between("status code: ", ' ').and_then(|status| status.parse::<u16>().ok()) {
        Some(408 | 409 | 429 | 499) => false,
        Some(status) => status < 500 || status == 501,
        None => code.is_some() || message.contains("Received redirect"),
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const RETRY: Retry = Retry { deadline: Duration::from_secs(60) };

    /// Returns whether the request succeeds, and after how many seconds. `server` gets the seconds
    /// since the first attempt.
    async fn run<F: Future<Output = Result<(), Cause>>>(
        upload_bytes: u64,
        server: impl Fn(u64) -> F,
    ) -> (bool, u64) {
        let started = Instant::now();
        let attempt =
            async |patience: Patience| patience.wait(server(started.elapsed().as_secs())).await?;
        (RETRY.run(upload_bytes, attempt).await.is_ok(), started.elapsed().as_secs())
    }

    fn busy() -> Result<(), Cause> {
        Err("status code: 503 Service Unavailable".into())
    }

    #[tokio::test(start_paused = true)]
    async fn outage_is_waited_out_until_the_deadline() {
        let (is_done, seconds) = run(0, async |at| if at < 50 { busy() } else { Ok(()) }).await;

        assert!(is_done && (50..=52).contains(&seconds), "{seconds}");
        assert_eq!(run(16 << 20, async |_| busy()).await, (false, 60));
    }

    #[tokio::test(start_paused = true)]
    async fn silent_request_is_repeated() {
        assert_eq!(
            run(0, async |at| if at == 0 { pending().await } else { Ok(()) }).await,
            (true, 15)
        );
        assert_eq!(run(0, async |_| pending().await).await, (false, 60));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_upload_gets_its_time() {
        let slow = async |_| {
            sleep(Duration::from_secs(200)).await;
            Ok(())
        };

        assert!(run(16 << 20, slow).await.0);
    }

    #[tokio::test(start_paused = true)]
    async fn download_that_fails_after_its_deadline_is_repeated() {
        let started = Instant::now();
        let attempt = async |_: Patience| {
            if !started.elapsed().is_zero() {
                return Ok(());
            }
            sleep(2 * RETRY.deadline).await;
            busy()
        };

        RETRY.run(0, attempt).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn refusal_is_returned_at_once() {
        assert_eq!(run(0, async |_| Err("status code: 403 Forbidden".into())).await, (false, 0));
    }
}
