//! A minimal HTTP client that runs on the test's thread, inside its network namespace, and times
//! each request.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use serde_json::Value;

/// The request timeout, far above any response time that a test allows.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The response to a request, or the lack of one.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The status code, or 0 if there was no response.
    pub status: u16,
    pub text: String,
    /// The body parsed as JSON, or null if it is not JSON.
    pub json: Value,
    pub took: Duration,
}

pub fn ask(address: SocketAddr, method: &str, path: &str, body: Option<&Value>) -> Answer {
    let started = Instant::now();
    let (status, text) = exchange(address, method, path, body)
        .unwrap_or_else(|error| (0, format!("no answer: {error}")));
    let json = serde_json::from_str(&text).unwrap_or_default();
    Answer { status, text, json, took: started.elapsed() }
}

fn exchange(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    stream.set_write_timeout(Some(REQUEST_TIMEOUT))?;
    let body = body.map(Value::to_string).unwrap_or_default();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len(),
    );
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let parts = answer.split_once("\r\n\r\n");
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok());
    match (parts, status) {
        (Some((_, body)), Some(status)) => Ok((status, body.to_owned())),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "no HTTP answer")),
    }
}
