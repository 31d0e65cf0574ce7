//! The baselines without Palisade: blocking TCP on loopback, with the server on the shard's core.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use palisade_benches::placement::Placed;
use palisade_benches::stopwatch::{Stopwatch, quantile};
use palisade_engine::Engine;

fn connected<T>(
    engine: &Engine,
    server: impl FnOnce(TcpStream) + Send,
    client: impl FnOnce(TcpStream) -> T,
) -> T {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let near = listener.local_addr().and_then(TcpStream::connect).expect("the port is open");
    let (far, _) = listener.accept().expect("a connection is waiting");
    near.set_nodelay(true).and(far.set_nodelay(true)).expect("a TCP socket");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _placed = Placed::beside_the_shard(engine);
            server(far);
        });
        let _placed = Placed::off_the_shards(engine);
        client(near)
    })
}

/// Sends `data` `passes` times, and returns the time until it has been received.
pub(crate) fn stream(engine: &Engine, data: &[u8], passes: u64) -> Duration {
    let server = |mut socket: TcpStream| {
        (0..passes).for_each(|_| socket.write_all(data).expect("the client reads"));
    };
    connected(engine, server, |mut socket| {
        let mut buffer = vec![0; 1 << 20];
        let clock = Stopwatch::start();
        while socket.read(&mut buffer).expect("the server writes") > 0 {}
        clock.elapsed()
    })
}

/// Returns the median time for a request of `bytes` and a short response.
pub(crate) fn round_trip(engine: &Engine, bytes: usize, count: u64) -> Duration {
    let server = |mut socket: TcpStream| {
        let mut request = vec![0; bytes];
        while socket.read_exact(&mut request).is_ok() {
            socket.write_all(&[0; 32]).expect("the client reads");
        }
    };
    connected(engine, server, |mut socket| {
        let request = vec![1; bytes];
        let exchange = |_| {
            let clock = Stopwatch::start();
            socket
                .write_all(&request)
                .and(socket.read_exact(&mut [0; 32]))
                .expect("the server answers");
            clock.elapsed()
        };
        quantile(&mut (0..count).map(exchange).collect::<Vec<_>>(), 0.5)
    })
}
