//! Repeats a request that fails or makes no progress, until a deadline.

use std::error::Error;
use std::time::Duration;

use tokio::time::{Instant, timeout};

type Cause = Box<dyn Error + Send + Sync>;

/// An upload gets a further second for this many bytes at its first attempt.
const USUAL_BYTES_PER_S: u64 = 1 << 20;
/// The deadline leaves an upload the time that it needs at this rate.
const SLOWEST_BYTES_PER_S: u64 = 32 << 10;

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
    /// The time for which the S3 client repeats a request by itself. Only the client can tell
    /// which errors are temporary, and it returns the others sooner than this.
    pub(crate) fn client_period(self) -> Duration {
        self.deadline / 8
    }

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
        let started = Instant::now();
        loop {
            let attempted = Instant::now();
            let error = match attempt(Patience(patience)).await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            let was_silent = attempted.elapsed() >= patience;
            let limit = if was_silent { allowed } else { self.deadline };
            if attempted.elapsed() < self.client_period() || started.elapsed() >= limit {
                return Err(error);
            }
            if was_silent {
                let left = allowed.saturating_sub(started.elapsed());
                patience = patience.saturating_mul(2).min(left).max(self.deadline / 4);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    const RETRY: Retry = Retry { deadline: Duration::from_secs(60) };

    /// Returns whether the request succeeds, and after how many seconds. `server` gets the seconds
    /// since the first attempt.
    async fn run<F: Future<Output = Result<(), Cause>>>(
        upload_bytes: u64,
        server: impl Fn(u64) -> F,
    ) -> (bool, u64) {
        let started = Instant::now();
        let attempt = async |it: Patience| it.wait(server(started.elapsed().as_secs())).await?;
        (RETRY.run(upload_bytes, attempt).await.is_ok(), started.elapsed().as_secs())
    }

    async fn busy() -> Result<(), Cause> {
        sleep(RETRY.client_period()).await;
        Err("503".into())
    }

    #[tokio::test(start_paused = true)]
    async fn outage_is_waited_out_until_the_deadline() {
        assert_eq!(
            run(0, async |at| if at < 50 { busy().await } else { Ok(()) }).await,
            (true, 52)
        );
        assert_eq!(run(16 << 20, async |_| busy().await).await, (false, 60));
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
    async fn refusal_is_returned_at_once() {
        assert_eq!(run(0, async |_| Err("403".into())).await, (false, 0));
    }
}
