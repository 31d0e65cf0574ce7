//! A blocking connection to a broker, in protocol versions that both kinds speak.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{self as current, Decodable, Encodable, HeaderVersion};
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_kafka::messages::{Request, decode_response, encode_request};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);

/// Tries `attempt` until it gives a value.
pub(crate) fn wait_until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let clock = Stopwatch::start();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(clock.elapsed() < TIMEOUT, "timed out waiting until {what}");
        pause(Duration::from_millis(200));
    }
}

pub(crate) fn frame<R: Request>(request: &R) -> Vec<u8> {
    encode_request(request, R::API.classic_version(), 0).concat()
}

pub(crate) struct Connection {
    stream: TcpStream,
    /// It is reused, because faulting in a new buffer costs more than receiving into it.
    buffer: BytesMut,
}

impl Connection {
    pub(crate) fn to(address: SocketAddr) -> Connection {
        let stream = wait_until("the broker listens", || TcpStream::connect(address).ok());
        stream.set_nodelay(true).expect("the socket is open");
        stream.set_read_timeout(Some(TIMEOUT)).expect("the socket is open");
        stream.set_write_timeout(Some(TIMEOUT)).expect("the socket is open");
        Connection { stream, buffer: BytesMut::new() }
    }

    pub(crate) fn send(&mut self, frame: &[u8]) {
        self.stream.write_all(frame).expect("the broker reads");
    }

    fn receive_frame(&mut self) -> Bytes {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("the broker responds");
        self.buffer.resize(u32::from_be_bytes(length) as usize, 0);
        self.stream.read_exact(&mut self.buffer).expect("the broker responds");
        self.buffer.split().freeze()
    }

    pub(crate) fn receive<R: Request>(&mut self) -> R::Response {
        decode_response::<R>(self.receive_frame(), R::API.classic_version())
            .expect("the response is valid")
            .1
    }

    /// Sends a message of the `kafka-protocol` crate, which has the current versions.
    pub(crate) fn call_in<R: current::Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> R::Response {
        let header =
            RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        let mut frame = vec![0; 4];
        header.encode(&mut frame, R::header_version(version)).expect("it is valid");
        request.encode(&mut frame, version).expect("it is valid");
        let length = u32::try_from(frame.len() - 4).expect("it is small");
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.send(&frame);
        let mut frame = self.receive_frame();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version))
            .expect("it is valid");
        R::Response::decode(&mut frame, version).expect("the response is valid")
    }

    pub(crate) fn call<R: Request>(&mut self, request: &R) -> R::Response {
        self.send(&frame(request));
        self.receive::<R>()
    }
}
