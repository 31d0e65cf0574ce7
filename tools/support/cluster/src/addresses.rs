//! Finds loopback addresses that are still free when a member restarts.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, bail};

/// These are below the ephemeral range, so no outgoing connection takes a stopped member's port.
const PORTS: Range<u32> = 10_000..32_000;

/// Counting keeps the threads of one process apart, and the random start keeps processes apart.
fn next_number() -> u32 {
    static NEXT: LazyLock<AtomicU32> = LazyLock::new(|| AtomicU32::new(fastrand::u32(..1 << 31)));
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a free port of 127.0.0.1. It differs from those that earlier calls have returned.
pub fn free_address() -> anyhow::Result<SocketAddr> {
    for _ in PORTS {
        let port = u16::try_from(PORTS.start + next_number() % (PORTS.end - PORTS.start))?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        match TcpListener::bind(address) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {}
            bound => return bound.map(|_| address).context("binding a loopback port"),
        }
    }
    bail!("no loopback port from {} to {} is free", PORTS.start, PORTS.end)
}

/// Returns a new loopback address, on which the caller can use fixed ports.
pub fn private_host() -> Ipv4Addr {
    let [low, middle, high, _] = next_number().to_le_bytes();
    Ipv4Addr::new(127, 1 + high % 254, middle, low)
}
