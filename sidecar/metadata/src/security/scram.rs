//! The server's side of SCRAM, without channel binding. No I/O. Source: RFC 5802 and RFC 7677.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256, Sha512};
use subtle::ConstantTimeEq;

use super::access::{Access, AccessError};
use super::caller::Caller;
use super::token::{Verifier, random, random_hex};

/// The least that Kafka's clients accept. More would add nothing to a random token.
const ITERATIONS: u32 = 4096;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScramHash {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

/// What a server stores of a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ScramKeys {
    salt: [u8; 16],
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

/// An authentication that waits for the client's final message.
pub struct ScramExchange {
    access: Access,
    hash: ScramHash,
    user: String,
    verifier: Verifier,
    /// The header of the client's first message, which its final one repeats in Base64.
    binding: String,
    nonce: String,
    /// The first two messages, which the proof covers.
    transcript: String,
}

impl ScramExchange {
    /// Takes the client's first message, and also returns the server's.
    ///
    /// # Errors
    ///
    /// [`AccessError::BadCredentials`]: the message is malformed, or names no user with a token.
    pub fn start(
        access: &Access,
        hash: ScramHash,
        client_first: &str,
    ) -> Result<(ScramExchange, String), AccessError> {
        Self::start_with_nonce(access, hash, client_first, &random_hex::<16>())
            .ok_or(AccessError::BadCredentials)
    }

    fn start_with_nonce(
        access: &Access,
        hash: ScramHash,
        client_first: &str,
        own_nonce: &str,
    ) -> Option<(ScramExchange, String)> {
        let (acting_as, bare) =
            client_first.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
        let mut fields = bare.split(',');
        let user = fields.next()?.strip_prefix("n=")?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        if !acting_as.is_empty() && acting_as.strip_prefix("a=") != Some(user) {
            return None;
        }
        let verifier = access.verifier_of(user)?;
        let nonce = format!("{nonce}{own_nonce}");
        let salt = verifier.scram(hash).salt;
        let reply = format!("r={nonce},s={},i={ITERATIONS}", BASE64_STANDARD.encode(salt));
        let exchange = ScramExchange {
            access: access.clone(),
            hash,
            user: user.to_owned(),
            verifier,
            binding: BASE64_STANDARD.encode(&client_first[..client_first.len() - bare.len()]),
            nonce,
            transcript: format!("{bare},{reply}"),
        };
        Some((exchange, reply))
    }

    /// Takes the client's final message, and returns the user with the server's final message.
    ///
    /// # Errors
    ///
    /// [`AccessError::BadCredentials`]: the message is malformed, or the password is wrong.
    pub fn finish(self, client_final: &str) -> Result<(Caller, String), AccessError> {
        let reply = self.verify(client_final).ok_or(AccessError::BadCredentials)?;
        Ok((self.access.caller(&self.user, Some(self.verifier)), reply))
    }

    fn verify(&self, client_final: &str) -> Option<String> {
        let (unsigned, proof) = client_final.rsplit_once(",p=")?;
        let mut fields = unsigned.split(',');
        let binding = fields.next()?.strip_prefix("c=")?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        // librdkafka before 2.6.1 puts its own nonce before the combined one.
        if binding != self.binding || !nonce.ends_with(&self.nonce) {
            return None;
        }
        let hash = self.hash;
        let keys = self.verifier.scram(self.hash);
        let signed = format!("{},{unsigned}", self.transcript);
        let proof = BASE64_STANDARD.decode(proof).ok()?;
        let signature = hash.mac(&keys.stored_key, &signed);
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let is_proved: bool = hash.digest(&client_key).ct_eq(&keys.stored_key).into();
        (is_proved && proof.len() == signature.len())
            .then(|| format!("v={}", BASE64_STANDARD.encode(hash.mac(&keys.server_key, &signed))))
    }
}

impl fmt::Debug for ScramExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramExchange").field("user", &self.user).finish_non_exhaustive()
    }
}

impl ScramKeys {
    pub(super) fn derive(hash: ScramHash, password: &str) -> ScramKeys {
        ScramKeys::with_salt(hash, password, random())
    }

    fn with_salt(hash: ScramHash, password: &str, salt: [u8; 16]) -> ScramKeys {
        let password = password.as_bytes();
        let mut salted = hash.digest(&[]);
        match hash {
            ScramHash::Sha256 => {
                pbkdf2::pbkdf2_hmac::<Sha256>(password, &salt, ITERATIONS, &mut salted)
            }
            ScramHash::Sha512 => {
                pbkdf2::pbkdf2_hmac::<Sha512>(password, &salt, ITERATIONS, &mut salted)
            }
        }
        let stored_key = hash.digest(&hash.mac(&salted, "Client Key"));
        ScramKeys { salt, stored_key, server_key: hash.mac(&salted, "Server Key") }
    }

    pub(super) fn fits(&self, hash: ScramHash) -> bool {
        [self.stored_key.len(), self.server_key.len()] == [hash.digest(&[]).len(); 2]
    }
}

impl ScramHash {
    fn digest(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            ScramHash::Sha256 => Sha256::digest(bytes).to_vec(),
            ScramHash::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    fn mac(self, key: &[u8], text: &str) -> Vec<u8> {
        fn mac<M: KeyInit + Mac>(key: &[u8], text: &str) -> Vec<u8> {
            let mac = M::new_from_slice(key).expect("HMAC takes a key of any length");
            mac.chain_update(text).finalize().into_bytes().to_vec()
        }
        match self {
            ScramHash::Sha256 => mac::<Hmac<Sha256>>(key, text),
            ScramHash::Sha512 => mac::<Hmac<Sha512>>(key, text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::{Rights, RightsRules, Security, User, UserChange, Users};

    /// The values of the example in RFC 7677, section 3.
    const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                         p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    fn access() -> Access {
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap().try_into().unwrap();
        let verifier = serde_json::from_value(serde_json::json!({
            "sha256": vec![0; 32],
            "scram_sha256": ScramKeys::with_salt(ScramHash::Sha256, "pencil", salt),
            "scram_sha512": ScramKeys::with_salt(ScramHash::Sha512, "pencil", salt),
        }));
        let user = User::new("user", Rights::default(), Some(verifier.unwrap()));
        let rules = RightsRules::NamesAndPrefixes;
        let users = Users::default().changed(&UserChange::Create(user), 1, rules).unwrap();
        Access::fixed(Security::default(), users.into())
    }

    fn exchange(access: &Access, first: &str, nonce: &str, last: &str) -> Option<String> {
        let (exchange, _) =
            ScramExchange::start_with_nonce(access, ScramHash::Sha256, first, nonce)?;
        exchange.finish(last).ok().map(|(_, reply)| reply)
    }

    #[test]
    fn example_of_the_standard_is_accepted_and_every_change_of_it_is_not() {
        let access = access();
        let changed = |text: &str, at: usize| format!("{}#{}", &text[..at], &text[at + 1..]);

        let reply = exchange(&access, FIRST, NONCE, FINAL);

        assert_eq!(reply.unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(exchange(&access, FIRST, "a replay meets another nonce", FINAL), None);
        for at in 0..FIRST.len() {
            assert_eq!(exchange(&access, &changed(FIRST, at), NONCE, FINAL), None, "{at}");
        }
        for at in 0..FINAL.len() {
            assert_eq!(exchange(&access, FIRST, NONCE, &changed(FINAL, at)), None, "{at}");
        }
    }
}
