//! Logs in with SASL, an HTTP header and a bare token. None may succeed, because the fuzzer does
//! not know the user's token.

use std::sync::LazyLock;

use bytes::Bytes;
use palisade_kafka::messages::{SaslAuthenticateRequest, SaslHandshakeRequest, encode_request};
use palisade_sidecar::fuzzing::{access_for, http_token};
use palisade_sidecar::security::{Access, PeerIdentity, Token};

/// Separates the frames of an input.
const SEPARATOR: u8 = 0xfe;

pub(crate) fn login(input: &[u8]) {
    static ACCESS: LazyLock<Access> =
        LazyLock::new(|| access_for(&Token::generate("u").expect("the name is valid")));

    assert!(!succeeds(&ACCESS, input));
}

fn succeeds(access: &Access, input: &[u8]) -> bool {
    let frames = input.split(|byte| *byte == SEPARATOR).map(Bytes::copy_from_slice);
    let tokens = [http_token(input), String::from_utf8(input.to_vec()).ok()];
    let is_valid = |it: &String| access.authenticate(&PeerIdentity::Anonymous, Some(it)).is_ok();
    tokens.iter().flatten().any(is_valid)
        || palisade_kafka::fuzzing::logs_in(access.clone(), frames)
}

fn sasl(version: i16, mechanism: &str, messages: &[&str]) -> Vec<u8> {
    let unframed = |frame: Vec<Bytes>| frame.concat().split_off(4);
    let handshake = SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let mut frames = vec![unframed(encode_request(&handshake, version, 1))];
    for message in messages {
        let request = SaslAuthenticateRequest { auth_bytes: (*message).to_owned().into() };
        frames.push(match version {
            0 => request.auth_bytes.into(),
            _ => unframed(encode_request(&request, 1, 2)),
        });
    }
    frames.join(&SEPARATOR)
}

fn logins_with(token: &str) -> Vec<Vec<u8>> {
    let plain = |version| sasl(version, "PLAIN", &[&format!("\0u\0{token}")]);
    vec![token.into(), format!("Bearer {token}").into(), plain(0), plain(1)]
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let scram = ["n,a=u,n=u,r=nonce", "c=bixhPXUs,r=nonce,p=AAAA"];
    let mut seeds = logins_with(&format!("u.{:064}", 0));
    seeds.extend([sasl(0, "SCRAM-SHA-256", &scram), sasl(1, "SCRAM-SHA-512", &scram)]);
    seeds.push(format!("Basic dTp1LjAw{}MDA=", "MDAw".repeat(20)).into());
    seeds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn right_token_would_be_noticed() {
        let token = Token::generate("u").unwrap();
        let access = access_for(&token);

        assert!(logins_with(token.expose()).iter().all(|input| succeeds(&access, input)));
    }
}
