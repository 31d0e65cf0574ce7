//! Tests of what a simulated process sees of its machine.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine_io::transport::{Connection as _, Listener as _};
use palisade_engine_simulation::network::set_dropping_large;
use palisade_sidecar_metadata::host::files::Mode;
use palisade_sidecar_metadata::host::{self, net};
use palisade_sidecar_metadata::net::stream::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};

use super::*;
use crate::world::World;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn paused_process_runs_no_timer_and_its_clock_jumps() {
    let slept = World::run(1, |world| {
        let machine = world.machine([127, 0, 1, 1].into());
        let slept = Rc::new(Cell::new(Duration::ZERO));
        let seen = slept.clone();
        let _process = Process::start(&machine, "p", async move {
            let started = Instant::now();
            seen.set(
                tokio::spawn(sleep(2 * SECOND).map(move |()| started.elapsed())).await.unwrap(),
            );
        });
        world.runtime.run_for(SECOND);
        machine.group().pause();
        world.runtime.run_for(4 * SECOND);
        machine.group().resume();
        world.runtime.run_for(SECOND);
        slept.get()
    });

    assert_eq!(slept, Ok(5 * SECOND));
}

#[test]
fn power_cut_loses_unsynced_bytes_and_no_destructor_saves_them() {
    struct SyncOnDrop(Box<dyn host::files::File>);
    impl Drop for SyncOnDrop {
        fn drop(&mut self) {
            assert!(self.0.sync_all().is_err());
        }
    }
    let content = World::run(2, |world| {
        let machine = world.machine([127, 0, 1, 1].into());
        let process = Process::start(&machine, "p", async {
            let file = SyncOnDrop(host::files().open("/f".as_ref(), Mode::Update).unwrap());
            file.0.write(b"synced", 4_093).unwrap();
            file.0.sync_all().and(host::files().sync_directory("/".as_ref())).unwrap();
            file.0.write(b"not synced", 4_094).unwrap();
            std::future::pending().await
        });
        world.runtime.run_for(SECOND);
        process.lose_power(PowerLoss::LoseUnsynced);
        world.block_on(&machine, async { host::files().read("/f".as_ref()).unwrap() })
    });

    assert_eq!(content.unwrap()[4_092..], *b"\0synced");
}

#[test]
fn socket_exchanges_frames_larger_than_the_window_with_a_transport() {
    let sent = Bytes::from([(3_u32 << 20).to_le_bytes().to_vec(), b"abc".repeat(1 << 20)].concat());
    let frame = sent.clone();
    let echoed = World::run(3, |world| {
        let server = world.machine([127, 0, 1, 1].into());
        let address = SocketAddr::new(server.host(), 1);
        let transport = server.environment(1).transport;
        world.runtime.spawn(Box::pin(async move {
            let connection = transport.listen(address).await.unwrap().accept().await.unwrap();
            while let Some(frame) = connection.receive().await.unwrap() {
                connection.send(vec![frame]).await.unwrap();
            }
        }));
        let client = async move {
            let mut stream = Stream::connect(net::Socket::connect(&[address]).await?, None).await?;
            let mut echoed = Vec::new();
            stream.write_all(&frame).await?;
            stream.shutdown().await?;
            stream.read_to_end(&mut echoed).await.map(|_| echoed)
        };
        world.block_on(&world.machine([127, 0, 1, 2].into()), async {
            tokio::spawn(client).await.unwrap().unwrap()
        })
    });

    assert!(echoed.unwrap() == sent);
}

#[test]
fn real_socket_in_a_detached_task_fails_the_run() {
    let run = World::run(4, |world| {
        world.block_on(&world.machine([127, 0, 1, 1].into()), async {
            tokio::spawn(tokio::net::TcpListener::bind("127.0.0.1:0"));
            sleep(SECOND).await;
        });
    });

    assert!(run.unwrap_err().contains("has used the real machine"));
}

#[test]
fn dropped_large_packet_blocks_its_connection_until_the_link_is_healed() {
    let received = World::run(5, |world| {
        let server = world.machine([127, 0, 1, 1].into());
        let address = (server.host(), 1);
        let received = Rc::new(Cell::new(0));
        let count = received.clone();
        let _process = Process::start(&server, "p", async move {
            let (mut socket, _) = crate::Listener::bind(address).unwrap().accept().await.unwrap();
            while socket.read_u8().await.is_ok() {
                count.set(count.get() + 1);
            }
        });
        set_dropping_large(server.network(), server.host(), true);
        world.block_on(&world.machine([127, 0, 1, 2].into()), async move {
            let mut socket = crate::Socket::connect(address).await.unwrap();
            for bytes in [1_400, 1_401, 1] {
                socket.write_all(&vec![0; bytes]).await.unwrap();
            }
            sleep(SECOND).await;
            let during = received.get();
            set_dropping_large(server.network(), server.host(), false);
            sleep(SECOND).await;
            (during, received.get())
        })
    });

    assert_eq!(received, Ok((1_400, 2_802)));
}
