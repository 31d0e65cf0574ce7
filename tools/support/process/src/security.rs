//! Turns the TLS flags of a member or a client into the libraries' settings.

use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, ValueEnum};
use palisade_sidecar::security::{Credentials, Security, Tls, TlsError, TlsFiles, TlsMode, Token};
use serde::Deserialize;

use crate::outcome::UsageError;

/// The variable that holds a token. No flag takes one, because other users can see a command line.
pub const TOKEN_VARIABLE: &str = "PALISADE_TOKEN";

/// Far more than a token has.
const TOKEN_FILE_BYTES_MAX: u64 = 4 << 10;

/// How strictly a member uses TLS.
#[derive(Clone, Copy, Debug, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// Accept TLS and plaintext, and connect in plaintext.
    Accept,
    /// Accept TLS and plaintext, and connect with TLS.
    Prefer,
    /// Use only TLS. Clients must authenticate, unless --allow-anonymous is given.
    Require,
}

/// The TLS settings of a voter or a node.
#[derive(Debug)]
pub(crate) struct MemberSettings<'a> {
    /// The authorities, the certificate and the key.
    pub(crate) files: [&'a Option<PathBuf>; 3],
    pub(crate) mode: Option<Mode>,
    pub(crate) allows_anonymous: bool,
}

impl MemberSettings<'_> {
    pub(crate) fn load(&self) -> anyhow::Result<Security> {
        let security = self.load_tls()?.map(Security::new).unwrap_or_default();
        Ok(if self.allows_anonymous { security.allow_anonymous() } else { security })
    }

    fn load_tls(&self) -> anyhow::Result<Option<Tls>> {
        let files = match self.files {
            [Some(ca), Some(cert), Some(key)] => TlsFiles::new(ca).with_certificate(cert, key),
            [None, None, None] if self.mode.is_none() => return Ok(None),
            _ => {
                let what = "TLS needs all of --tls-ca, --tls-cert and --tls-key, but a flag, a \
                            PALISADE_ variable or the configuration file sets only a part of it";
                return Err(UsageError(what.to_owned()).into());
            }
        };
        let mode = match self.mode {
            Some(Mode::Accept) => TlsMode::Accept,
            Some(Mode::Prefer) => TlsMode::Prefer,
            Some(Mode::Require) | None => TlsMode::Require,
        };
        match Tls::load(files, mode) {
            Ok(tls) => Ok(Some(tls)),
            // A certificate agent may write the files later, so a supervisor should try again.
            Err(error @ TlsError::Read { .. }) => Err(error.into()),
            Err(error) => Err(UsageError(error.to_string()).into()),
        }
    }
}

/// The flags with which a client authenticates.
#[derive(Clone, Debug, Args)]
pub struct CredentialArgs {
    /// Use TLS, and trust the certificate authorities in this PEM file.
    #[arg(long, env = "PALISADE_TLS_CA", value_name = "FILE")]
    #[arg(help_heading = "Security")]
    tls_ca: Option<PathBuf>,
    /// Authenticate with this certificate.
    #[arg(long, env = "PALISADE_TLS_CERT", value_name = "FILE")]
    #[arg(requires_all = ["tls_ca", "tls_key"], help_heading = "Security")]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert.
    #[arg(long, env = "PALISADE_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    #[arg(help_heading = "Security")]
    tls_key: Option<PathBuf>,
    /// Authenticate with the token in this file. The variable PALISADE_TOKEN can hold the token
    /// itself.
    #[arg(long, env = "PALISADE_TOKEN_FILE", value_name = "FILE")]
    // Someone may set the variable to the token itself.
    #[arg(hide_env_values = true, help_heading = "Security")]
    token_file: Option<PathBuf>,
}

impl CredentialArgs {
    /// Returns whether another [`load`](Self::load) can find a new token.
    #[must_use]
    pub fn has_token_file(&self) -> bool {
        // A pipe can be read only once.
        self.token_file.as_deref().is_some_and(Path::is_file)
    }

    pub fn load(&self) -> anyhow::Result<Credentials> {
        let variable = std::env::var(TOKEN_VARIABLE).ok().filter(|text| !text.is_empty());
        // With a precedence, a forgotten variable would make a command act as someone else.
        let given = [self.token_file.is_some(), variable.is_some(), self.tls_cert.is_some()];
        if given.into_iter().filter(|is_given| *is_given).count() > 1 {
            let what = "use only one of --token-file, --tls-cert and PALISADE_TOKEN; the variables \
                        PALISADE_TOKEN_FILE and PALISADE_TLS_CERT count as those flags";
            return Err(UsageError(what.to_owned()).into());
        }
        let token = match (&self.token_file, variable) {
            (Some(path), _) => Some(read_token(path)?),
            (None, text) => text.map(|text| parse_token(&text, TOKEN_VARIABLE)).transpose()?,
        };
        let files = match (&self.tls_ca, self.tls_cert.as_ref().zip(self.tls_key.as_ref())) {
            (Some(ca), Some((cert, key))) => TlsFiles::new(ca).with_certificate(cert, key),
            (Some(ca), None) => TlsFiles::new(ca),
            (None, _) if token.is_none() => return Ok(Credentials::default()),
            (None, _) => {
                return Err(
                    UsageError("a token is sent only over TLS; pass --tls-ca".into()).into()
                );
            }
        };
        let tls = Tls::load(files, TlsMode::Require);
        let credentials = Credentials::new(tls.map_err(|error| UsageError(error.to_string()))?);
        Ok(token.into_iter().fold(credentials, Credentials::with_token))
    }
}

/// Reads a file that holds one token.
fn read_token(path: &Path) -> anyhow::Result<Token> {
    // Someone may pass the token itself, which must not appear in an error.
    if path.to_str().is_some_and(|text| text.parse::<Token>().is_ok()) {
        let what = format!("pass a file that holds the token, or set {TOKEN_VARIABLE}");
        return Err(UsageError(what).into());
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(TOKEN_FILE_BYTES_MAX).read_to_end(&mut bytes))
        .with_context(|| format!("reading {}", path.display()))?;
    Ok(parse_token(&String::from_utf8_lossy(&bytes), &path.display().to_string())?)
}

fn parse_token(text: &str, source: &str) -> Result<Token, UsageError> {
    text.parse().map_err(|error| UsageError(format!("{source}: {error}")))
}

/// Returns the URL of a member's admin API.
pub(crate) fn admin_url(address: SocketAddr, security: &Security) -> String {
    format!("{}://{address}", security.tls().map_or("http", |_| "https"))
}
