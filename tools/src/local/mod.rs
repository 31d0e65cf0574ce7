//! What `quickstart` and `torture` need for a cluster on this machine: a directory, ports and child
//! processes.

mod child_process;
mod scratch;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Context, ensure};
pub(crate) use child_process::ChildProcess;
pub(crate) use scratch::Scratch;

/// Picks free loopback ports below the ephemeral range, so that an outgoing connection cannot take
/// the port of a stopped voter or node.
pub(crate) fn free_addresses(count: usize) -> anyhow::Result<Vec<SocketAddr>> {
    const FIRST: u16 = 20_000;
    const LAST: u16 = 32_000;
    const TRIES_MAX: usize = 1000;
    let mut taken: Vec<TcpListener> = Vec::new();
    for _ in 0..TRIES_MAX {
        if taken.len() == count {
            break;
        }
        match TcpListener::bind((Ipv4Addr::LOCALHOST, fastrand::u16(FIRST..LAST))) {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {}
            bound => taken.push(bound.context("binding a loopback port")?),
        }
    }
    ensure!(taken.len() == count, "cannot find {count} free loopback ports from {FIRST} to {LAST}");
    taken
        .iter()
        .map(|listener| listener.local_addr().context("asking for a loopback port"))
        .collect()
}
