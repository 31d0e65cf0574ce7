//! Tokens, and the hashes of them that the cluster stores. Neither prints its secret.
//!
//! A token has 256 random bits, so a fast hash is enough: it cannot be guessed from a dictionary.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::scram::{ScramHash, ScramKeys};
use super::users::is_user_name;

const SECRET_BYTES: usize = 32;

/// The secret of a user: its name, a dot, and 64 hexadecimal digits. It is also the password for
/// HTTP Basic and SASL.
#[derive(Clone)]
pub struct Token(String);

/// Why there is no token. It never quotes the input.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The text is not a token.
    #[error("a token is a user's name, a dot, and 64 hexadecimal digits")]
    Malformed,
    /// The name is not allowed.
    #[error("a user's name has 1 to 64 letters, digits or `._@-`")]
    BadName,
}

/// What the cluster stores of a token. It verifies the token, but does not reveal it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verifier {
    sha256: [u8; 32],
    scram_sha256: ScramKeys,
    scram_sha512: ScramKeys,
}

impl Token {
    /// Creates a random token for a user.
    ///
    /// # Errors
    ///
    /// [`TokenError::BadName`].
    pub fn generate(user: &str) -> Result<Token, TokenError> {
        let token = || Token(format!("{user}.{}", random_hex::<SECRET_BYTES>()));
        is_user_name(user).then(token).ok_or(TokenError::BadName)
    }

    /// Returns the name of the token's user.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.0[..self.0.len() - 1 - 2 * SECRET_BYTES]
    }

    /// Returns the secret text.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Computes what the cluster stores. This takes a few milliseconds.
    #[must_use]
    pub fn verifier(&self) -> Verifier {
        Verifier {
            sha256: Sha256::digest(&self.0).into(),
            scram_sha256: ScramKeys::derive(ScramHash::Sha256, &self.0),
            scram_sha512: ScramKeys::derive(ScramHash::Sha512, &self.0),
        }
    }
}

impl FromStr for Token {
    type Err = TokenError;

    /// Ignores white space and a byte order mark around the token, as a file may have them.
    fn from_str(text: &str) -> Result<Token, TokenError> {
        let text = text.trim_start_matches('\u{feff}').trim();
        let (user, secret) = text.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let is_secret =
            secret.len() == 2 * SECRET_BYTES && secret.bytes().all(|it| it.is_ascii_hexdigit());
        (is_user_name(user) && is_secret)
            .then(|| Token(text.to_owned()))
            .ok_or(TokenError::Malformed)
    }
}

impl Verifier {
    pub(super) fn accepts(&self, token: &Token) -> bool {
        Sha256::digest(&token.0).as_slice().ct_eq(&self.sha256).into()
    }

    pub(super) fn scram(&self, hash: ScramHash) -> &ScramKeys {
        match hash {
            ScramHash::Sha256 => &self.scram_sha256,
            ScramHash::Sha512 => &self.scram_sha512,
        }
    }

    pub(super) fn is_well_formed(&self) -> bool {
        [ScramHash::Sha256, ScramHash::Sha512].into_iter().all(|hash| self.scram(hash).fits(hash))
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").field("user", &self.user()).finish_non_exhaustive()
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

pub(super) fn random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes).expect("getrandom(2) does not fail on a kernel with io_uring");
    bytes
}

pub(super) fn random_hex<const BYTES: usize>() -> String {
    random::<BYTES>().map(|byte| format!("{byte:02x}")).concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifier_accepts_only_its_token_and_neither_prints_a_secret() {
        let [token, other] = ["a.b", "a.b"].map(|user| Token::generate(user).unwrap());
        let verifier = token.verifier();

        let from_file: Token = format!("\u{feff}{}\r\n", token.expose()).parse().unwrap();

        assert!(verifier.accepts(&from_file) && !verifier.accepts(&other));
        assert_eq!(
            format!("{token:?} {verifier:?}"),
            r#"Token { user: "a.b", .. } Verifier { .. }"#
        );
    }

    #[test]
    fn malformed_tokens_are_refused() {
        let secret = "0".repeat(64);
        for bad in ["", "a.", "a.00", &secret, &format!(".{secret}"), &format!("a b.{secret}")] {
            assert_eq!(bad.parse::<Token>().unwrap_err(), TokenError::Malformed, "{bad}");
        }
    }
}
