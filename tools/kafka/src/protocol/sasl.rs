//! The messages that authenticate a client.

use bytes::Bytes;

use super::{ErrorCode, messages};

messages! {
    pub;
    SaslHandshakeRequest { mechanism: String; }
    SaslHandshakeResponse { error_code: ErrorCode; mechanisms: Vec<String>; }

    SaslAuthenticateRequest { auth_bytes: Bytes; }
    SaslAuthenticateResponse {
        error_code: ErrorCode;
        error_message: Option<String>;
        auth_bytes: Bytes;
        session_lifetime_ms: i64, in 1..;
    }
}
