//! The first requests of a connection, up to the end of SASL.
//!
//! A client with a certificate needs no SASL, and neither does any client of a broker that requires
//! no credentials. SASL is offered only over TLS.

use bytes::{BufMut, Bytes, BytesMut};
use palisade_sidecar::security::{
    Access, AccessError, Caller, PeerIdentity, ScramExchange, ScramHash, Token,
};

use crate::api::{SERVED, api_versions};
use crate::wire::{API_VERSIONS_KEY, DecodeError, ErrorCode, Header, api, messages};

api! {
    SaslHandshake = 17, versions 0..=1;
    SaslHandshakeRequest => SaslHandshakeResponse
}
api! {
    SaslAuthenticate = 36, versions 0..=2, flexible since 2;
    SaslAuthenticateRequest => SaslAuthenticateResponse
}

messages! {
    SaslHandshakeRequest {
        mechanism: String;
    }
    SaslHandshakeResponse {
        error_code: ErrorCode;
        mechanisms: Vec<String>;
    }
    SaslAuthenticateRequest {
        auth_bytes: Bytes;
    }
    SaslAuthenticateResponse {
        error_code: ErrorCode;
        error_message: Option<String>;
        auth_bytes: Bytes;
        session_lifetime_ms: i64, in 1..;
    }
}

const MECHANISMS: [(&str, Mechanism); 3] = [
    ("PLAIN", Mechanism::Plain),
    ("SCRAM-SHA-256", Mechanism::Scram(ScramHash::Sha256)),
    ("SCRAM-SHA-512", Mechanism::Scram(ScramHash::Sha512)),
];

#[derive(Clone, Copy, Debug)]
enum Mechanism {
    Plain,
    Scram(ScramHash),
}

#[derive(Debug)]
pub(crate) struct Login {
    access: Access,
    peer: PeerIdentity,
    stage: Stage,
    /// After version 0 of the handshake, SASL's messages have no Kafka header.
    is_raw: bool,
}

#[derive(Debug)]
enum Stage {
    Start,
    Chosen(Mechanism),
    Challenged(Box<ScramExchange>),
}

/// What follows from one request.
#[derive(Debug)]
pub(crate) enum Step {
    /// Send this, and pass on the next request.
    Continue(Vec<Bytes>),
    /// Send this, and then serve the client or close the connection.
    Finish(Vec<Bytes>, Result<Caller, LoginError>),
    /// The request is not about SASL. Call [`Login::without_sasl`].
    Other,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error("SASL needs TLS, and one of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512")]
    Mechanism,
    #[error("the requests of SASL are out of order")]
    OutOfOrder,
}

impl Login {
    pub(crate) fn new(access: Access, peer: PeerIdentity) -> Login {
        Login { access, peer, stage: Stage::Start, is_raw: false }
    }

    /// Identifies a client that goes on to other requests.
    pub(crate) fn without_sasl(&self) -> Result<Caller, LoginError> {
        match self.stage {
            Stage::Start => Ok(self.access.authenticate(&self.peer, None)?),
            _ => Err(LoginError::OutOfOrder),
        }
    }

    /// Takes the next frame, without its length.
    pub(crate) fn step(&mut self, frame: Bytes) -> Result<Step, DecodeError> {
        if self.is_raw {
            return Ok(
                self.authenticate(&frame, |reply| reply.map(raw_frame).into_iter().collect())
            );
        }
        let (header, mut body) = Header::split(frame, SERVED)?;
        Ok(match self.stage {
            _ if header.key == API_VERSIONS_KEY => {
                Step::Continue(api_versions::answer(&header).parts)
            }
            Stage::Start if header.is::<SaslHandshakeRequest>() => {
                self.choose(&header, &body.read()?)
            }
            _ if header.is::<SaslAuthenticateRequest>() => {
                let SaslAuthenticateRequest { auth_bytes } = body.read()?;
                self.authenticate(&auth_bytes, |reply| header.respond(&response_of(reply)).parts)
            }
            _ => Step::Other,
        })
    }

    fn choose(&mut self, header: &Header, request: &SaslHandshakeRequest) -> Step {
        let offered = || MECHANISMS.into_iter().filter(|_| self.peer != PeerIdentity::Plaintext);
        let chosen = offered().find(|(name, _)| *name == request.mechanism);
        let reply = header.respond(&SaslHandshakeResponse {
            error_code: ErrorCode::of(&chosen.ok_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM)),
            mechanisms: offered().map(|(name, _)| name.to_owned()).collect(),
        });
        let Some((_, mechanism)) = chosen else {
            return Step::Finish(reply.parts, Err(LoginError::Mechanism));
        };
        (self.stage, self.is_raw) = (Stage::Chosen(mechanism), header.version == 0);
        Step::Continue(reply.parts)
    }

    fn authenticate(
        &mut self,
        message: &[u8],
        respond: impl FnOnce(Result<&str, &LoginError>) -> Vec<Bytes>,
    ) -> Step {
        let message = str::from_utf8(message).unwrap_or_default();
        let finished = match std::mem::replace(&mut self.stage, Stage::Start) {
            Stage::Start => Err(LoginError::OutOfOrder),
            Stage::Chosen(Mechanism::Plain) => self.plain(message).map(|it| (it, String::new())),
            Stage::Chosen(Mechanism::Scram(hash)) => {
                match ScramExchange::start(&self.access, hash, message) {
                    Ok((exchange, challenge)) => {
                        self.stage = Stage::Challenged(Box::new(exchange));
                        return Step::Continue(respond(Ok(&challenge)));
                    }
                    Err(error) => Err(error.into()),
                }
            }
            Stage::Challenged(exchange) => exchange.finish(message).map_err(LoginError::from),
        };
        let reply = respond(finished.as_ref().map(|(_, reply)| reply.as_str()));
        Step::Finish(reply, finished.map(|(caller, _)| caller))
    }

    /// Source: RFC 4616.
    fn plain(&self, message: &str) -> Result<Caller, LoginError> {
        match message.split('\0').collect::<Vec<_>>()[..] {
            [acting_as, user, password]
                if ["", user].contains(&acting_as)
                    && password.parse::<Token>().is_ok_and(|token| token.user() == user) =>
            {
                Ok(self.access.authenticate(&self.peer, Some(password))?)
            }
            _ => Err(AccessError::BadCredentials.into()),
        }
    }
}

fn response_of(reply: Result<&str, &LoginError>) -> SaslAuthenticateResponse {
    let (error_code, error) = match reply {
        Ok(reply) => {
            return SaslAuthenticateResponse {
                auth_bytes: reply.to_owned().into(),
                ..Default::default()
            };
        }
        Err(error @ LoginError::OutOfOrder) => (ErrorCode::ILLEGAL_SASL_STATE, error),
        Err(error) => (ErrorCode::SASL_AUTHENTICATION_FAILED, error),
    };
    SaslAuthenticateResponse {
        error_code,
        error_message: Some(error.to_string()),
        ..Default::default()
    }
}

fn raw_frame(reply: &str) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u32(u32::try_from(reply.len()).expect("a reply is about as short as its request"));
    frame.put_slice(reply.as_bytes());
    frame.freeze()
}
