//! A certificate authority in a temporary directory, and a blocking TLS client that presents any
//! certificate, valid or not. The Kafka broker's tests share this file.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use palisade_process::certificates::{Certified, Holder, now};
use palisade_sidecar::security::{Credentials, Tls, TlsFiles, TlsMode};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

const DAY: Duration = Duration::from_hours(24);

pub(crate) struct Pki {
    authority: Certified,
    directory: tempfile::TempDir,
}

impl Pki {
    pub(crate) fn new() -> Pki {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let pki = Pki { authority: Certified::authority(now() + DAY).unwrap(), directory };
        pki.save("ca", &pki.authority);
        pki
    }

    /// Returns the path of a file in the directory.
    pub(crate) fn path(&self, file: &str) -> String {
        self.directory.path().join(file).display().to_string()
    }

    /// Writes `NAME.pem` and `NAME.key`. It also writes `NAME-expired.*`, and `NAME-foreign.*` from
    /// another authority.
    pub(crate) fn issue(&self, holder: Holder<'_>) {
        let (Holder::Member(name, _) | Holder::User(name)) = holder;
        let later = now() + DAY;
        let earlier = now() - Duration::from_mins(1);
        let foreign = Certified::authority(later).unwrap().issue(holder, later).unwrap();
        self.issue_until(name, holder, later);
        self.issue_until(&format!("{name}-expired"), holder, earlier);
        self.save(&format!("{name}-foreign"), &foreign);
    }

    /// Writes `STEM.pem` and `STEM.key`.
    pub(crate) fn issue_until(&self, stem: &str, holder: Holder<'_>, end: SystemTime) {
        self.save(stem, &self.authority.issue(holder, end).unwrap());
    }

    /// Returns the flags that present the certificate `STEM.pem`.
    pub(crate) fn flags(&self, stem: &str) -> Vec<String> {
        let [certificate, key] = self.pair(stem);
        ["--tls-ca", &self.path("ca.pem"), "--tls-cert", &certificate, "--tls-key", &key]
            .map(str::to_owned)
            .into()
    }

    pub(crate) fn credentials(&self, stem: Option<&str>) -> Credentials {
        Credentials::new(self.tls(stem))
    }

    /// Connects, and presents the certificate `STEM.pem`. The handshake runs at the first write.
    pub(crate) fn connect(
        &self,
        address: &str,
        stem: Option<&str>,
    ) -> StreamOwned<ClientConnection, TcpStream> {
        let (config, name) = self.tls(None).rustls_client();
        let mut config = ClientConfig::clone(&config);
        if let Some([certificate, key]) = stem.map(|stem| self.pair(stem)) {
            let chain = vec![CertificateDer::from_pem_file(certificate).unwrap()];
            let key = PrivateKeyDer::from_pem_file(key).unwrap();
            let own = CertifiedKey::from_der(chain, key, config.crypto_provider()).unwrap();
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
        }
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        StreamOwned::new(ClientConnection::new(config.into(), name).unwrap(), socket)
    }

    fn tls(&self, stem: Option<&str>) -> Tls {
        let files = TlsFiles::new(self.path("ca.pem"));
        let files = match stem.map(|stem| self.pair(stem)) {
            Some([certificate, key]) => files.with_certificate(certificate, key),
            None => files,
        };
        Tls::load(files, TlsMode::Require).unwrap()
    }

    fn pair(&self, stem: &str) -> [String; 2] {
        ["pem", "key"].map(|extension| self.path(&format!("{stem}.{extension}")))
    }

    fn save(&self, stem: &str, certified: &Certified) {
        let [certificate, key] = self.pair(stem);
        std::fs::write(certificate, &certified.certificate).unwrap();
        std::fs::write(key, &certified.key).unwrap();
    }
}
