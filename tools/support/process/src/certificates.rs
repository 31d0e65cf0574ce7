//! Makes a certificate authority, and the certificates of members and users. No I/O.

use std::time::{Duration, SystemTime};

use anyhow::Context;
use palisade_sidecar::security::MEMBER_UNIT;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use crate::certificate_details::CertificateDetails;

/// A certificate is valid from this long ago, because other clocks may be behind.
const BACKDATED_BY: Duration = Duration::from_hours(1);

/// A certificate and its private key, in PEM format.
#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct Certified {
    pub certificate: String,
    pub key: String,
}

/// Who gets a certificate.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    /// A voter or a node, with its host names and IP addresses.
    Member(&'a str, &'a [String]),
    User(&'a str),
}

impl Certified {
    /// Creates an authority. Its name is random too, so that one file can hold two of them.
    pub fn authority(expires: SystemTime) -> anyhow::Result<Certified> {
        let name = format!("Palisade CA {:08x}", fastrand::u32(..));
        let mut params = params(&name, &[], expires)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Ok(Certified { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
    }

    /// Returns the certificate as which this authority signs.
    pub fn details(&self) -> anyhow::Result<CertificateDetails> {
        Ok(self.signer()?.0)
    }

    /// Signs a new certificate with this authority.
    pub fn issue(&self, holder: Holder<'_>, expires: SystemTime) -> anyhow::Result<Certified> {
        let (own, own_key) = self.signer()?;
        let issuer = Issuer::from_ca_cert_der(&own.der.into(), own_key)?;
        let mut params = match holder {
            Holder::User(name) => params(name, &[], expires)?,
            Holder::Member(name, hosts) => {
                let mut params = params(name, hosts, expires)?;
                params.distinguished_name.push(DnType::OrganizationalUnitName, MEMBER_UNIT);
                params.extended_key_usages.push(ServerAuth);
                params
            }
        };
        (params.is_ca, params.use_authority_key_identifier_extension) = (IsCa::ExplicitNoCa, true);
        params.key_usages.push(KeyUsagePurpose::DigitalSignature);
        params.extended_key_usages.push(ClientAuth);
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &issuer)?.pem();
        // rcgen keeps only one value for each attribute of a name.
        let issued = CertificateDetails::all_in(certificate.as_bytes()).next();
        anyhow::ensure!(
            issued.is_some_and(|it| it.issuer_der == own.subject_der),
            "cannot sign as {:?}, probably because that name repeats an attribute; use the \
             authority's own tools",
            own.subject
        );
        Ok(Certified { certificate, key: key.serialize_pem() })
    }

    /// Returns the key and its certificate. While a cluster changes its authority, there are
    /// several certificates.
    fn signer(&self) -> anyhow::Result<(CertificateDetails, KeyPair)> {
        // `openssl ecparam -genkey` writes the curve's parameters before the key.
        let key = self.key.split_once("-----END EC PARAMETERS-----").map_or(&*self.key, |it| it.1);
        // The parser's error may quote a part of the key.
        let Ok(key) = KeyPair::from_pem(key) else {
            anyhow::bail!("the authority's key is not an unencrypted private key in PEM format");
        };
        let own = CertificateDetails::all_in(self.certificate.as_bytes())
            .filter(|it| it.public_key == key.public_key_raw())
            .max_by_key(|it| it.expires)
            .context(
                "the authority's key belongs to none of its certificates; append the certificate \
                 of that key, or put the right key back",
            )?;
        Ok((own, key))
    }
}

/// Returns the wall clock's time, by which peers check a certificate.
#[expect(clippy::disallowed_methods, reason = "no simulation makes certificates")]
pub fn now() -> SystemTime {
    SystemTime::now()
}

fn params(name: &str, hosts: &[String], expires: SystemTime) -> anyhow::Result<CertificateParams> {
    let date = |time: SystemTime| {
        time.duration_since(SystemTime::UNIX_EPOCH).map(|it| rcgen::date_time_ymd(1970, 1, 1) + it)
    };
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date(now() - BACKDATED_BY)?, date(expires)?);
    Ok(params)
}
