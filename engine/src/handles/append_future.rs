//! The future that resolves to the result of an append.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use crate::partition::{Answer, AppendError, Appended};

/// A future that resolves when an append is acknowledged or rejected.
///
/// The call that returned this future has already submitted the batch. Dropping the future does not
/// cancel the append.
#[derive(Debug)]
#[must_use = "an append is acknowledged only through its future"]
pub struct Append {
    state: State,
}

#[derive(Debug)]
enum State {
    Refused(Option<AppendError>),
    Waiting(Answer<Result<Appended, AppendError>>),
}

impl Append {
    pub(super) fn refused(error: AppendError) -> Append {
        Append { state: State::Refused(Some(error)) }
    }

    pub(super) fn waiting(answer: Answer<Result<Appended, AppendError>>) -> Append {
        Append { state: State::Waiting(answer) }
    }

    /// Blocks the current thread until the append is acknowledged or rejected.
    ///
    /// Use this on threads that run no asynchronous tasks, and never on a shard.
    ///
    /// # Errors
    ///
    /// Returns the same errors as awaiting the future; see
    /// [`Partition::append`](super::Partition::append).
    ///
    /// # Panics
    ///
    /// Panics if it is called inside a Tokio runtime.
    pub fn wait(self) -> Result<Appended, AppendError> {
        match self.state {
            State::Refused(error) => Err(error.unwrap_or(AppendError::Closed)),
            State::Waiting(answer) => {
                crate::blocking::wait(answer).unwrap_or_else(|| Err(AppendError::shard_ended()))
            }
        }
    }
}

impl Future for Append {
    type Output = Result<Appended, AppendError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.state {
            State::Refused(error) => Poll::Ready(Err(error.take().unwrap_or(AppendError::Closed))),
            State::Waiting(answer) => Pin::new(answer)
                .poll(context)
                .map(|answer| answer.unwrap_or_else(|| Err(AppendError::shard_ended()))),
        }
    }
}
