//! The errors of [`AdminClient`](super::AdminClient).

use super::messages::AdminAnswer;

/// Why there is no answer. Nothing is known to have changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The client was given no address.
    #[error("no admin address was given")]
    NoAddress,
    /// Not `http://HOST:PORT`.
    #[error("{url:?} is not http://HOST:PORT")]
    BadUrl {
        /// The text.
        url: String,
    },
    /// No address could be reached; nothing was sent.
    #[error("no admin address answers: {}", tried.join("; "))]
    Unreachable {
        /// Each address and why.
        tried: Vec<String>,
    },
    /// An address answered with something that is not of this API.
    #[error("{url} answered {status} with something that is not of this API: {body}")]
    NotThisApi {
        /// The address.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The beginning of the body.
        body: String,
    },
    /// What was asked for could not be shown.
    #[error("{url} refused: {}", message_of(answer))]
    Refused {
        /// The address.
        url: String,
        /// The refusal, with everything scripts rely on.
        answer: Box<AdminAnswer>,
    },
}

fn message_of(answer: &AdminAnswer) -> &str {
    match answer {
        AdminAnswer::Refused { message, .. } => message,
        _ => "",
    }
}
