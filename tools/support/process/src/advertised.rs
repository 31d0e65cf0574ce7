//! `--advertise` and `--advertise-admin`: the addresses that a process publishes when they differ
//! from the ones it binds.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::Deserialize;

use crate::outcome::UsageError;

/// `HOST` or `HOST:PORT`. The host is looked up by each process that connects.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Advertised {
    /// An IPv6 address is in brackets.
    host: String,
    port: Option<u16>,
}

impl Advertised {
    /// Returns `host:port`, with the port of `listen` unless one was given.
    pub fn address(&self, listen: SocketAddr) -> String {
        format!("{}:{}", self.host, self.port.unwrap_or(listen.port()))
    }
}

impl FromStr for Advertised {
    type Err = String;

    fn from_str(text: &str) -> Result<Advertised, String> {
        let malformed = || "write HOST or HOST:PORT, for example n1.example.org:7410".to_owned();
        let (host, port) = match text.rsplit_once(':') {
            Some(_) if text.parse::<Ipv6Addr>().is_ok() => (format!("[{text}]"), None),
            Some((host, port)) if !text.ends_with(']') => {
                (host.to_owned(), Some(port.parse::<u16>().ok().ok_or_else(malformed)?))
            }
            _ => (text.to_owned(), None),
        };
        let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        match in_brackets.unwrap_or(&host).parse::<IpAddr>() {
            Ok(ip) if ip.is_unspecified() => Err(format!(
                "other processes cannot connect to {host}; give the host name or address that they \
                 use for this machine"
            )),
            Ok(ip) if ip.is_ipv6() == in_brackets.is_some() => Ok(Advertised { host, port }),
            Err(_) if !host.is_empty() && host.bytes().all(is_name) => {
                Ok(Advertised { host, port })
            }
            _ => Err(malformed()),
        }
    }
}

impl TryFrom<String> for Advertised {
    type Error = String;

    fn try_from(text: String) -> Result<Advertised, String> {
        text.parse()
    }
}

/// Returns the `host:port` to publish instead of `--listen`, or `None` to publish `--listen`
/// itself.
pub(crate) fn advertised(
    listen: SocketAddr,
    advertise: Option<&Advertised>,
) -> Result<Option<String>, UsageError> {
    match advertise {
        Some(advertise) => Ok(Some(advertise.address(listen))),
        None if listen.ip().is_unspecified() => Err(unreachable("listen", listen, "advertise")),
        None => Ok(None),
    }
}

/// Like [`advertised`], for `--admin-listen`. An admin API that binds all interfaces is published
/// with the host of `--advertise`, unless `--advertise-admin` is given.
pub(crate) fn advertised_admin(
    listen: SocketAddr,
    advertise_admin: Option<&Advertised>,
    advertise: Option<&Advertised>,
) -> Result<Option<String>, UsageError> {
    match (advertise_admin, advertise) {
        (Some(admin), _) => Ok(Some(admin.address(listen))),
        (None, _) if !listen.ip().is_unspecified() => Ok(None),
        (None, Some(data)) => Ok(Some(format!("{}:{}", data.host, listen.port()))),
        (None, None) => Err(unreachable("admin-listen", listen, "advertise-admin")),
    }
}

fn unreachable(listen_flag: &str, listen: SocketAddr, advertise_flag: &str) -> UsageError {
    UsageError(format!(
        "--{listen_flag} {listen} is not an address that other processes can connect to: set \
         --{advertise_flag} to the host name or address that they use for this machine"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_defaults_to_the_one_that_is_bound() {
        let listen = "0.0.0.0:7410".parse().unwrap();
        for (written, published) in [
            ("n1.example.org", "n1.example.org:7410"),
            ("n1:9000", "n1:9000"),
            ("10.0.0.1", "10.0.0.1:7410"),
            ("fd00::1", "[fd00::1]:7410"),
            ("[fd00::1]", "[fd00::1]:7410"),
            ("[fd00::1]:9000", "[fd00::1]:9000"),
        ] {
            assert_eq!(written.parse::<Advertised>().unwrap().address(listen), published);
        }
    }

    #[test]
    fn unreachable_address_is_refused() {
        for bad in ["", ":1", "n1:", "n1:http", "0.0.0.0:1", "::", "[::]:1", "http://n1:1", "a b"] {
            assert!(bad.parse::<Advertised>().is_err(), "{bad:?}");
        }
        let error = advertised("0.0.0.0:7410".parse().unwrap(), None).unwrap_err();
        assert!(error.0.contains("--advertise "), "{error}");
    }

    #[test]
    fn admin_api_on_every_address_takes_the_advertised_host() {
        let data: Advertised = "n1:9000".parse().unwrap();
        let published = |listen: &str| advertised_admin(listen.parse().unwrap(), None, Some(&data));

        assert_eq!(published("0.0.0.0:7411").unwrap().as_deref(), Some("n1:7411"));
        assert_eq!(published("127.0.0.1:7411").unwrap(), None);
    }
}
