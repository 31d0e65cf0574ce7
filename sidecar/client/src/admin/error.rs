//! The errors of [`AdminClient`](super::AdminClient).

use palisade_sidecar_metadata::api::AdminAnswer;

/// The reason why a request got no usable response. No change is known to have been applied.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// The client was given no address.
    #[error("no admin address was given")]
    NoAddress,
    /// An address is not of the form `http://HOST:PORT`.
    #[error("{url:?} is not http://HOST:PORT or https://HOST:PORT")]
    BadUrl {
        /// The invalid address.
        url: String,
    },
    /// An address starts with `https://`, but the client has no certificate authority to trust.
    #[error("{url} needs the cluster's certificate authority (--tls-ca)")]
    NoAuthority {
        /// The address.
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

impl AdminError {
    /// Returns whether the client's credentials are missing or not sufficient.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        match self {
            AdminError::Refused { answer, .. } => matches!(
                &**answer,
                AdminAnswer::Refused { reason, .. }
                    if ["tls_required", "unauthenticated", "denied"].contains(&reason.as_str())
            ),
            error => matches!(error, AdminError::NoAuthority { .. }),
        }
    }
}

fn message_of(answer: &AdminAnswer) -> &str {
    match answer {
        AdminAnswer::Refused { message, .. } => message,
        _ => "",
    }
}
