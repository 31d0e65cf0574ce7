//! Everything that names rustls: its configurations, and its buffered calls. No I/O.

use std::io::{self, BufRead, IoSlice, Write};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CipherSuite, ClientConfig, ClientConnection, CommonState, DigitallySignedStruct, RootCertStore,
    ServerConfig, ServerConnection, SignatureScheme,
};

use super::files::{Contents, PemFile, TlsError};
use super::{MEMBER_UNIT, MemberError, PeerIdentity, Tls};

const EXPIRY_NOTICE_MAX: Duration = Duration::from_hours(30 * 24);

const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";

/// The configurations for one content of the files.
#[derive(Clone, Debug)]
pub(super) struct Configs {
    client: Arc<ClientConfig>,
    /// `None` without an own certificate.
    server: Option<Arc<ServerConfig>>,
    identity: PeerIdentity,
    /// When the own certificate and each issuer are valid, in seconds since the Unix epoch.
    validities_s: Vec<Range<u64>>,
}

impl Configs {
    pub(super) fn new(contents: &Contents) -> Result<Configs, TlsError> {
        let provider = provider();
        let roots = Arc::new(roots(&contents.authorities)?);
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Arc::new(MemberVerifier { roots: roots.clone(), algorithms });
        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let Some([chain_file, key_file]) = &contents.own else {
            let client = without_resumption(client.with_no_client_auth());
            return Ok(Configs {
                client,
                server: None,
                identity: PeerIdentity::Anonymous,
                validities_s: Vec::new(),
            });
        };
        let chain = certificates(chain_file)?;
        // The parser's error may quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(&key_file.bytes)
            .or(Err(key_file.invalid("has no unencrypted private key in PEM format")))?;
        let unfit = |error| match error {
            rustls::Error::InvalidCertificate(error) => chain_file.invalid(format!(
                "is not a usable X.509 version 3 certificate (OpenSSL makes version 1 unless it \
                 is given an extension): {error}"
            )),
            error => key_file
                .invalid(format!("is not the key of {}: {error}", chain_file.path.display())),
        };
        let client = client.with_client_auth_cert(chain.clone(), key.clone_key()).map_err(unfit)?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
            .allow_unauthenticated()
            .build()
            .map_err(|error| contents.authorities.invalid(format!("is unusable: {error}")))?;
        let identity = identity_of(&chain[0]);
        let validities_s = validities_s(&chain, &certificates(&contents.authorities)?);
        if matches!(identity, PeerIdentity::Member(_)) {
            // Every peer would refuse such a certificate, and only their logs would say why.
            let own = &chain[0];
            let rest = &chain[1..];
            let now = UnixTime::now();
            let as_server = verifier.verify_server_cert(own, rest, &any_server(), &[], now);
            as_server.map(drop).and(clients.verify_client_cert(own, rest, now)).map_err(
                |error| {
                    let authorities = contents.authorities.path.display();
                    chain_file.invalid(format!("cannot be verified with {authorities}: {error}"))
                },
            )?;
        }
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports its default versions")
            .with_client_cert_verifier(clients)
            .with_single_cert(chain, key)
            .map_err(unfit)?;
        (server.session_storage, server.send_tls13_tickets) =
            (Arc::new(NoServerSessionStorage {}), 0);
        Ok(Configs {
            client: without_resumption(client),
            server: Some(server.into()),
            identity,
            validities_s,
        })
    }

    pub(super) fn identity(&self) -> PeerIdentity {
        self.identity.clone()
    }

    pub(super) fn valid_for(&self) -> Option<Duration> {
        let expires_s = self.validities_s.iter().map(|it| it.end).min()?;
        Some(Duration::from_secs(expires_s.saturating_sub(UnixTime::now().as_secs())))
    }

    pub(super) fn is_renewal_overdue(&self) -> bool {
        self.validities_s.iter().any(|Range { start, end }| {
            let notice_s = (end.saturating_sub(*start) / 4).min(EXPIRY_NOTICE_MAX.as_secs());
            UnixTime::now().as_secs() + notice_s > *end
        })
    }

    pub(super) fn connect(&self) -> io::Result<Session> {
        let client = ClientConnection::new(self.client.clone(), any_server());
        Ok(Session::new(client.map_err(failed)?.into()))
    }

    pub(super) fn accept(&self) -> io::Result<Session> {
        Ok(Session::new(ServerConnection::new(self.server()?).map_err(failed)?.into()))
    }

    fn server(&self) -> io::Result<Arc<ServerConfig>> {
        self.server.clone().ok_or_else(|| io::Error::other("this process has no certificate"))
    }
}

/// For the sidecar, which runs rustls on tokio's sockets. These signatures follow rustls.
#[doc(hidden)]
impl Tls {
    #[must_use]
    pub fn rustls_client(&self) -> (Arc<ClientConfig>, ServerName<'static>) {
        (self.configs().client, any_server())
    }

    /// # Errors
    ///
    /// The process has no certificate of its own.
    pub fn rustls_server(&self) -> io::Result<Arc<ServerConfig>> {
        self.configs().server()
    }

    #[must_use]
    pub fn rustls_peer(session: &CommonState) -> PeerIdentity {
        session
            .peer_certificates()
            .and_then(<[_]>::first)
            .map_or(PeerIdentity::Anonymous, identity_of)
    }
}

/// The state of one TLS connection.
#[derive(Debug)]
pub(super) struct Session(rustls::Connection);

impl Session {
    fn new(mut connection: rustls::Connection) -> Session {
        // The caller bounds what it encrypts at a time.
        connection.set_buffer_limit(None);
        Session(connection)
    }

    /// Returns whether a handshake has failed because this side refused the peer's certificate.
    pub(super) fn has_refused_certificate(error: &io::Error) -> bool {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.0.is_handshaking()
    }

    pub(super) fn peer(&self) -> PeerIdentity {
        Tls::rustls_peer(&self.0)
    }

    /// Takes in received bytes, and appends their plaintext to `plain`.
    pub(super) fn decrypt(&mut self, mut wire: &[u8], plain: &mut BytesMut) -> io::Result<()> {
        while !wire.is_empty() {
            if self.0.read_tls(&mut wire)? == 0 {
                return Err(io::Error::other("the peer has sent data after the end of TLS"));
            }
            let mut left = self.0.process_new_packets().map_err(failed)?.plaintext_bytes_to_read();
            while left > 0 {
                let mut reader = self.0.reader();
                let chunk = reader.fill_buf()?;
                let bytes = chunk.len();
                plain.extend_from_slice(chunk);
                reader.consume(bytes);
                left -= bytes;
            }
        }
        Ok(())
    }

    /// Returns the bytes to send: any handshake messages and alerts, and then `parts` encrypted.
    pub(super) fn encrypt(&mut self, parts: &[IoSlice<'_>]) -> io::Result<Vec<u8>> {
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        if bytes > 0 && self.0.writer().write_vectored(parts)? < bytes {
            return Err(io::ErrorKind::WriteZero.into());
        }
        // A record of up to 16 KiB adds less than 32 bytes.
        let mut wire = Vec::with_capacity(bytes + 32 * (2 + bytes / (16 << 10)));
        while self.0.wants_write() {
            self.0.write_tls(&mut wire)?;
        }
        Ok(wire)
    }
}

/// Accepts a server whose certificate is valid and belongs to a member.
#[derive(Debug)]
struct MemberVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            algorithms,
        )?;
        match identity_of(certificate) {
            PeerIdentity::Member(_) => Ok(ServerCertVerified::assertion()),
            _ => Err(rustls::Error::General(MemberError::NotAMember.to_string())),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Prefers AES-128, which needs four rounds fewer than AES-256.
fn provider() -> Arc<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    provider.cipher_suites.sort_by_key(|it| it.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    // The first draw seeds the generator from CPU jitter, which can take 0.1 s of CPU time. That
    // must not count against the deadline of the first handshake.
    if let Err(error) = provider.secure_random.fill(&mut [0]) {
        tracing::warn!(?error, "cannot seed the random generator; TLS handshakes will fail");
    }
    Arc::new(provider)
}

/// A resumed session would skip the check of certificates that may have expired since.
fn without_resumption(mut client: ClientConfig) -> Arc<ClientConfig> {
    client.resumption = Resumption::disabled();
    Arc::new(client)
}

/// rustls requires a server name. It sends no IP address, and the verifier ignores it.
fn any_server() -> ServerName<'static> {
    ServerName::from(Ipv4Addr::UNSPECIFIED)
}

fn certificates(file: &PemFile) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    // The file may also hold a key, and the parser's error may quote a line of it.
    let found = CertificateDer::pem_slice_iter(&file.bytes).collect::<Result<Vec<_>, _>>().ok();
    let invalid = || file.invalid("has no valid certificate in PEM format");
    let found = found.filter(|found| !found.is_empty()).ok_or_else(invalid)?;
    // The parser skips a certificate whose first line has anything before it.
    let begun = file.bytes.windows(BEGIN.len()).filter(|it| *it == BEGIN).count();
    if begun == found.len() {
        Ok(found)
    } else {
        Err(file.invalid("has a certificate that does not start on a line of its own"))
    }
}

fn roots(file: &PemFile) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(file)? {
        roots.add(certificate).map_err(|error| file.invalid(format!("is unusable: {error}")))?;
    }
    Ok(roots)
}

/// rustls ignores an authority's dates, but OpenSSL does not. If the authority was renewed under
/// the same name, its latest certificate counts.
fn validities_s(
    chain: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'_>],
) -> Vec<Range<u64>> {
    let [chain, authorities] = [chain, authorities].map(|all| {
        let parsed = all.iter().filter_map(|it| x509_parser::parse_x509_certificate(it).ok());
        parsed.map(|(_, certificate)| certificate).collect::<Vec<_>>()
    });
    let issuer = chain.last().map(|it| it.issuer());
    let issuers = authorities.iter().filter(|it| Some(it.subject()) == issuer);
    let authority = issuers.max_by_key(|it| it.validity().not_after);
    let seconds = |time: x509_parser::time::ASN1Time| time.timestamp().max(0).unsigned_abs();
    let validities = chain.iter().chain(authority).map(|it| it.validity());
    validities.map(|it| seconds(it.not_before)..seconds(it.not_after)).collect()
}

fn identity_of(certificate: &CertificateDer<'_>) -> PeerIdentity {
    let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else {
        return PeerIdentity::Anonymous;
    };
    let subject = parsed.subject();
    let names: Vec<_> = subject.iter_common_name().map(|name| name.as_str().ok()).collect();
    let is_member = subject.iter_organizational_unit().any(|it| it.as_str() == Ok(MEMBER_UNIT));
    match names[..] {
        [Some(name)] if is_member => PeerIdentity::Member(name.to_owned()),
        [Some(name)] => PeerIdentity::User(name.to_owned()),
        _ => PeerIdentity::Anonymous,
    }
}

fn failed(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
