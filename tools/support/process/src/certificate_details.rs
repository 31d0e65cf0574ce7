//! Reads what `palisade cert` needs to know about an existing certificate. It verifies nothing.

use std::io::Cursor;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use palisade_sidecar::security::MEMBER_UNIT;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

/// One certificate of a PEM file.
#[derive(Debug)]
pub struct CertificateDetails {
    /// Its subject, such as `CN=n1`.
    pub subject: String,
    pub is_member: bool,
    /// Its host names and IP addresses.
    pub hosts: Vec<String>,
    pub expires: SystemTime,
    /// The encoded names, which peers compare byte by byte.
    pub(crate) subject_der: Vec<u8>,
    pub(crate) issuer_der: Vec<u8>,
    pub(crate) public_key: Vec<u8>,
    pub(crate) der: Vec<u8>,
}

impl CertificateDetails {
    /// Returns the well-formed certificates of a PEM file, in their order.
    pub fn all_in(pem: &[u8]) -> impl Iterator<Item = CertificateDetails> {
        // The parser does not skip the byte order mark of a Windows editor.
        let text = String::from_utf8_lossy(pem).replace('\u{feff}', "");
        let blocks = Pem::iter_from_reader(Cursor::new(text));
        blocks.map_while(Result::ok).filter_map(CertificateDetails::of)
    }

    fn of(block: Pem) -> Option<CertificateDetails> {
        let parsed = block.parse_x509().ok()?;
        let names = parsed.subject_alternative_name().ok()?;
        let hosts = names.iter().flat_map(|it| &it.value.general_names).filter_map(host).collect();
        let is_member =
            parsed.subject().iter_organizational_unit().any(|it| it.as_str() == Ok(MEMBER_UNIT));
        let expires_s = parsed.validity().not_after.timestamp().try_into().ok()?;
        let expires = SystemTime::UNIX_EPOCH + Duration::from_secs(expires_s);
        Some(CertificateDetails {
            subject: parsed.subject().to_string(),
            is_member,
            hosts,
            expires,
            subject_der: parsed.subject().as_raw().to_vec(),
            issuer_der: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            der: block.contents,
        })
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            address.ok().map(|it| it.to_string())
        }
        _ => None,
    }
}
