//! A blocking connection to a broker, in protocol versions that both kinds speak.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::BytesMut;
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_kafka::protocol::{Api, Request, decode_response, encode_request};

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

fn version<R: Request>() -> i16 {
    match R::API {
        Api::Produce | Api::Metadata => 8,
        Api::Fetch => 11,
        Api::CreateTopics | Api::ListOffsets | Api::ListGroups => 4,
        Api::OffsetCommit | Api::OffsetFetch => 7,
        Api::FindCoordinator => 2,
        other => unreachable!("the benchmark sends no {other:?}"),
    }
}

pub(crate) fn frame<R: Request>(request: &R) -> Vec<u8> {
    encode_request(request, version::<R>(), 0).concat()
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

    pub(crate) fn receive<R: Request>(&mut self) -> R::Response {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("the broker responds");
        self.buffer.resize(u32::from_be_bytes(length) as usize, 0);
        self.stream.read_exact(&mut self.buffer).expect("the broker responds");
        let frame = self.buffer.split().freeze();
        decode_response::<R>(frame, version::<R>()).expect("the response is valid").1
    }

    pub(crate) fn call<R: Request>(&mut self, request: &R) -> R::Response {
        self.send(&frame(request));
        self.receive::<R>()
    }
}
