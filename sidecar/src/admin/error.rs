//! The errors of [`AdminClient`](super::AdminClient).

use super::messages::AdminAnswer;

/// The reason why a request got no usable response. No change is known to have been applied.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The client was given no address.
    #[error("no admin address was given")]
    NoAddress,
    /// An address is not of the form `http://HOST:PORT`.
    #[error("{url:?} is not http://HOST:PORT")]
    BadUrl {
        /// The invalid address.
        url: String,
    },
    /// No address could be reached; nothing was sent.
    #[error("no admin address answers: {}", tried.join("; "))]
    Unreachable {
        /// Each address with its error.
        tried: Vec<String>,
    },
    /// The response did not come from the admin API.
    #[error("{url} answered {status} with something that is not the admin API: {body}")]
    NotThisApi {
        /// The address.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The beginning of the body.
        body: String,
    },
    /// The server refused a query.
    #[error("{url} refused: {}", message_of(answer))]
    Refused {
        /// The address.
        url: String,
        /// The refusal, with its machine-readable reason.
        answer: Box<AdminAnswer>,
    },
}

fn message_of(answer: &AdminAnswer) -> &str {
    match answer {
        AdminAnswer::Refused { message, .. } => message,
        _ => "",
    }
}
