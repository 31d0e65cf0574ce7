//! Keeps web pages of other sites away from the admin API.
//!
//! A browser sends such a page's POST without asking the server first, but names the page in
//! `Origin`. A page can also have its own host name resolve to this machine (DNS rebinding); then
//! `Host` carries that name. Scripts send no `Origin`.

use std::net::{IpAddr, SocketAddr};

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;

use crate::server::{Source, problem};

/// The middleware. `bound` is where the server listens.
pub(crate) async fn refuse_foreign(
    State((source, bound)): State<(Source, SocketAddr)>,
    request: Request,
    next: Next,
) -> Response {
    let is_loopback = bound.ip().to_canonical().is_loopback();
    match check(&request, is_loopback, source.advertised().as_deref()) {
        Ok(()) => next.run(request).await,
        Err(Foreign::Host) => {
            let message = "this admin API listens on loopback and does not know that host name; \
                           ask for localhost, or start the process with the name in \
                           --advertise-admin";
            problem(StatusCode::FORBIDDEN, "unknown_host", message)
        }
        Err(Foreign::Origin) => {
            let message = "the request comes from a web page of another origin";
            problem(StatusCode::FORBIDDEN, "foreign_origin", message)
        }
    }
}

/// Which header is refused.
#[derive(Debug, PartialEq, Eq)]
enum Foreign {
    Host,
    Origin,
}

fn check(request: &Request, is_loopback: bool, advertised: Option<&str>) -> Result<(), Foreign> {
    let advertised = advertised.and_then(|address| address.parse::<Authority>().ok());
    let headers = request.headers();
    let hosts = headers.get_all(header::HOST).iter();
    let hosts: Vec<_> = hosts.map(|host| Authority::try_from(host.as_bytes()).ok()).collect();
    // Any port is accepted, because a tunnel or a published port may differ from the bound one.
    let is_known = |host: &Option<Authority>| {
        host.as_ref().map(name_of).is_some_and(|name| {
            name == "localhost"
                || name.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
                || advertised.as_ref().is_some_and(|advertised| name_of(advertised) == name)
        })
    };
    if is_loopback && !hosts.iter().all(is_known) {
        return Err(Foreign::Host);
    }
    // A proxy in front may have rewritten `Host`; its page then has the advertised origin.
    let is_own = |origin: &HeaderValue| {
        hosts.iter().flatten().chain(&advertised).any(|own| is_origin_of(origin, own))
    };
    if headers.get_all(header::ORIGIN).iter().all(is_own) { Ok(()) } else { Err(Foreign::Origin) }
}

fn name_of(authority: &Authority) -> String {
    authority.host().trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

/// Whether an `Origin` has this very host and port. Another port of the same host is another
/// program.
fn is_origin_of(origin: &HeaderValue, own: &Authority) -> bool {
    let (port_default, origin) = match origin.to_str().ok().and_then(|it| it.split_once("://")) {
        Some(("http", origin)) => (80, origin),
        Some(("https", origin)) => (443, origin),
        _ => return false,
    };
    let place = |it: &Authority| (name_of(it), it.port_u16().unwrap_or(port_default));
    origin.parse().is_ok_and(|origin: Authority| place(&origin) == place(own))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn checked(is_loopback: bool, host: &str, origin: Option<&str>) -> Result<(), Foreign> {
        let mut request = Request::builder().header(header::HOST, host);
        if let Some(origin) = origin {
            request = request.header(header::ORIGIN, origin);
        }
        check(&request.body(Body::empty()).unwrap(), is_loopback, Some("admin.example:443"))
    }

    #[test]
    fn on_loopback_only_known_host_names_are_served() {
        for host in ["localhost:1", "LOCALHOST.", "127.0.0.9:1", "[::1]:1", "Admin.Example:8"] {
            assert_eq!(checked(true, host, None), Ok(()), "{host}");
        }
        for host in ["other.example:1", "localhost.other.example", "127.0.0.1.example", "", "a b"] {
            assert_eq!(checked(true, host, None), Err(Foreign::Host), "{host}");
            assert_eq!(checked(false, host, None), Ok(()), "{host}");
        }
    }

    #[test]
    fn only_the_servers_own_origin_is_accepted() {
        for is_loopback in [true, false] {
            let from = |origin| checked(is_loopback, "localhost:7401", Some(origin));

            assert_eq!(from("http://localhost:7401"), Ok(()));
            assert_eq!(from("https://admin.example"), Ok(()));
            for origin in ["http://other.example", "http://localhost:3000", "null", "", "file://"] {
                assert_eq!(from(origin), Err(Foreign::Origin), "{origin}");
            }
        }
    }
}
