//! Tests of the simulated network and its transport.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join;

use super::*;
use crate::SimulatedRuntime;
use palisade_engine_io::conformance::check_transport;
use palisade_engine_io::runtime::Runtime;

const MILLISECOND: Duration = Duration::from_millis(1);
const SEEDS: u64 = 100;

struct Fixture {
    runtime: SimulatedRuntime,
    network: SimulatedNetwork,
}

fn host(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

fn server() -> SocketAddr {
    SocketAddr::new(host(1), 7000)
}

impl Fixture {
    fn new(seed: u64) -> Fixture {
        let runtime = SimulatedRuntime::new(seed);
        let network = SimulatedNetwork::new(&runtime);
        Fixture { runtime, network }
    }

    /// A connection from host 2 to host 1: the client's end, the server's, and the listener.
    fn connect(&self) -> (SimulatedConnection, SimulatedConnection, SimulatedListener) {
        self.runtime.block_on(async {
            let listener = self.network.transport(host(1)).listen(server()).await.unwrap();
            let client = self.network.transport(host(2));
            let (client, accepted) = join(client.connect(server()), listener.accept()).await;
            (client.unwrap(), accepted.unwrap(), listener)
        })
    }

    fn send(&self, connection: &SimulatedConnection, text: &'static str) {
        self.runtime.block_on(connection.send(vec![Bytes::from_static(text.as_bytes())])).unwrap();
    }

    fn receive(&self, connection: &SimulatedConnection) -> Option<Bytes> {
        self.runtime.block_on(connection.receive()).unwrap()
    }
}

#[test]
fn simulated_transport_conforms() {
    for seed in 0..3 {
        let fixture = Fixture::new(seed);
        let transport = fixture.network.transport(host(1));
        fixture.runtime.block_on(check_transport(&transport, SocketAddr::new(host(1), 0)));
    }
}

#[test]
fn frames_arrive_whole_and_in_order_both_ways() {
    for seed in 0..SEEDS {
        let fixture = Fixture::new(seed);
        let (client, accepted, _listener) = fixture.connect();
        for text in ["one", "two", "three"] {
            fixture.send(&client, text);
            fixture.send(&accepted, text);
        }

        for connection in [&client, &accepted] {
            let received = [(); 3].map(|()| fixture.receive(connection).unwrap());
            assert_eq!(received, ["one", "two", "three"], "seed {seed}");
        }
        assert_eq!(client.peer(), server());
        assert_eq!(accepted.peer().ip(), host(2));
    }
}

#[test]
fn frame_is_its_parts_joined_and_may_be_empty() {
    let fixture = Fixture::new(1);
    let (client, accepted, _listener) = fixture.connect();

    let parts = ["he", "", "llo"].map(|part| Bytes::from_static(part.as_bytes())).to_vec();
    fixture.runtime.block_on(client.send(parts)).unwrap();
    fixture.runtime.block_on(client.send(Vec::new())).unwrap();

    assert_eq!(fixture.receive(&accepted).unwrap(), "hello");
    assert_eq!(fixture.receive(&accepted).unwrap(), "");
}

#[test]
fn oversized_frame_is_refused() {
    let fixture = Fixture::new(1);
    let (client, _accepted, _listener) = fixture.connect();

    let frame = vec![Bytes::from(vec![0; FRAME_BYTES_MAX]), Bytes::from_static(b"x")];
    let refused = fixture.runtime.block_on(client.send(frame)).unwrap_err();

    assert!(matches!(refused, TransportError::FrameTooLarge { .. }));
}

#[test]
fn connect_and_listen_report_address_errors() {
    let fixture = Fixture::new(2);
    let transport = fixture.network.transport(host(1));

    let refused = fixture.runtime.block_on(fixture.network.transport(host(2)).connect(server()));
    let listener = fixture.runtime.block_on(transport.listen(server())).unwrap();
    let taken = fixture.runtime.block_on(transport.listen(server()));
    let foreign = fixture.runtime.block_on(transport.listen(SocketAddr::new(host(9), 1)));
    drop(listener);
    let again = fixture.runtime.block_on(transport.listen(server()));
    let any = fixture.runtime.block_on(transport.listen(SocketAddr::new(host(1), 0))).unwrap();

    let kind = |error: TransportError| match error {
        TransportError::Io { source, .. } => source.kind(),
        error => panic!("{error}"),
    };
    assert_eq!(kind(refused.unwrap_err()), ErrorKind::ConnectionRefused);
    assert_eq!(kind(taken.unwrap_err()), ErrorKind::AddrInUse);
    assert_eq!(kind(foreign.unwrap_err()), ErrorKind::AddrNotAvailable);
    assert!(again.is_ok());
    assert_ne!(any.local_address().port(), 0);
}

#[test]
fn close_lets_what_was_sent_arrive_and_then_ends() {
    let fixture = Fixture::new(3);
    let (client, accepted, _listener) = fixture.connect();
    fixture.send(&client, "last");

    client.close();

    assert_eq!(fixture.receive(&accepted).unwrap(), "last");
    assert_eq!(fixture.receive(&accepted), None);
    assert_eq!(fixture.receive(&client), None);
    assert!(fixture.runtime.block_on(client.send(Vec::new())).is_err());
}

#[test]
fn last_clone_dropped_closes_and_the_network_forgets() {
    let fixture = Fixture::new(3);
    let (client, accepted, _listener) = fixture.connect();
    let clone = client.clone();
    drop(client);
    fixture.send(&clone, "still open");
    drop(clone);

    assert_eq!(fixture.receive(&accepted).unwrap(), "still open");
    assert_eq!(fixture.receive(&accepted), None);
    drop(accepted);
    fixture.runtime.run_for(MILLISECOND * 10);
    assert!(fixture.network.state().links.is_empty());
}

#[test]
fn sending_to_a_closed_peer_resets_the_connection() {
    let fixture = Fixture::new(4);
    let (client, accepted, _listener) = fixture.connect();
    drop(accepted);

    fixture.send(&client, "to nobody");
    fixture.runtime.run_for(MILLISECOND * 10);

    assert!(fixture.runtime.block_on(client.send(Vec::new())).is_err());
}

#[test]
fn one_way_partition_delays_frames_until_it_heals() {
    let fixture = Fixture::new(5);
    let (client, accepted, _listener) = fixture.connect();
    fixture.network.cut(host(2), host(1));

    fixture.send(&client, "one");
    fixture.send(&client, "two");
    fixture.send(&accepted, "other way");
    assert_eq!(fixture.receive(&client).unwrap(), "other way");
    fixture.runtime.run_for(Duration::from_secs(60));
    assert!(accepted.receive().now_or_never().is_none());
    fixture.network.heal(host(2), host(1));

    assert_eq!(fixture.receive(&accepted).unwrap(), "one");
    assert_eq!(fixture.receive(&accepted).unwrap(), "two");
}

#[test]
fn connect_waits_for_a_network_partition_to_heal() {
    let fixture = Fixture::new(5);
    let listener =
        fixture.runtime.block_on(fixture.network.transport(host(1)).listen(server())).unwrap();
    let is_connected = Rc::new(Cell::new(false));
    let transport = fixture.network.transport(host(2));
    let seen = is_connected.clone();
    fixture.network.cut_both(host(1), host(2));

    fixture.runtime.spawn(Box::pin(async move {
        let _connection = transport.connect(server()).await.unwrap();
        seen.set(true);
    }));
    fixture.runtime.run_for(Duration::from_secs(60));
    let during = is_connected.get();
    fixture.network.heal_all();
    fixture.runtime.block_on(listener.accept()).unwrap();
    fixture.runtime.run_for(MILLISECOND);

    assert!(!during);
    assert!(is_connected.get());
}

#[test]
fn reset_fails_both_ends() {
    let fixture = Fixture::new(6);
    let (client, accepted, _listener) = fixture.connect();

    fixture.network.reset(host(1), host(2));

    for connection in [&client, &accepted] {
        assert!(fixture.runtime.block_on(connection.receive()).is_err());
        assert!(fixture.runtime.block_on(connection.send(Vec::new())).is_err());
    }
}

#[test]
fn peers_of_a_killed_process_see_an_end_or_a_reset() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let fixture = Fixture::new(seed);
        let (client, _accepted, _listener) = fixture.connect();
        fixture.network.kill_process(host(1));
        seen.insert(fixture.runtime.block_on(client.receive()).is_ok());
        let connect = fixture.network.transport(host(2));
        assert!(fixture.runtime.block_on(connect.connect(server())).is_err(), "seed {seed}");
    }

    assert_eq!(seen, BTreeSet::from([false, true]));
}

#[test]
fn peers_notice_a_power_cut_only_after_the_restart() {
    let fixture = Fixture::new(7);
    let (client, _accepted, _listener) = fixture.connect();

    fixture.network.lose_power(host(1));
    fixture.send(&client, "anybody?");
    fixture.runtime.run_for(Duration::from_secs(60));
    let during = client.receive().now_or_never();
    fixture.network.start(host(1));

    assert!(during.is_none());
    assert!(fixture.runtime.block_on(client.receive()).is_err());
}

#[test]
fn sender_waits_for_a_receiver_that_does_not_read() {
    let fixture = Fixture::new(8);
    let (client, accepted, _listener) = fixture.connect();
    let sent = Rc::new(RefCell::new(Vec::new()));
    for number in 0..4_u8 {
        let client = client.clone();
        let sent = sent.clone();
        fixture.runtime.spawn(Box::pin(async move {
            let frame = Bytes::from(vec![number; WINDOW_BYTES / 2]);
            client.send(vec![frame]).await.unwrap();
            sent.borrow_mut().push(number);
        }));
        fixture.runtime.run_for(MILLISECOND);
    }
    fixture.runtime.run_for(Duration::from_secs(1));
    let before = sent.borrow().clone();

    let received = [(); 4].map(|()| fixture.receive(&accepted).unwrap()[0]);

    assert_eq!(before, [0, 1]);
    assert_eq!(received, [0, 1, 2, 3]);
}

#[test]
fn delay_of_a_link_is_as_set() {
    let fixture = Fixture::new(9);
    let (client, accepted, _listener) = fixture.connect();
    fixture.network.set_delay(host(2), host(1), MILLISECOND * 50..MILLISECOND * 60);
    let before = fixture.runtime.now();

    fixture.send(&client, "slow");
    fixture.receive(&accepted).unwrap();

    let taken = fixture.runtime.now() - before;
    assert!((MILLISECOND * 50..=MILLISECOND * 60).contains(&taken), "{taken:?}");
}

#[test]
fn same_seed_gives_the_same_network() {
    let run = |seed| {
        let fixture = Fixture::new(seed);
        let (client, accepted, _listener) = fixture.connect();
        for _ in 0..20 {
            fixture.send(&client, "ping");
            fixture.receive(&accepted).unwrap();
        }
        (fixture.runtime.fingerprint(), fixture.runtime.now())
    };

    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}
