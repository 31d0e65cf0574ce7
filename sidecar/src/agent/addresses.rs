//! [`Addresses`]: where a node listens, and which addresses it advertises.

use std::io;
use std::net::SocketAddr;
use std::sync::OnceLock;

use palisade_sidecar_metadata::host::net::reserve_port;
use tokio::net::TcpSocket;

use super::config::NodeConfig;

/// The data and admin addresses of one node. The data port is bound at most once.
#[derive(Debug)]
pub(crate) struct Addresses {
    advertise_data: Option<String>,
    advertise_admin: Option<String>,
    other_ports: Vec<SocketAddr>,
    configured_data: SocketAddr,
    bound_data: OnceLock<SocketAddr>,
    /// Keeps other processes from binding the configured address before the data port opens.
    reserved_data: OnceLock<Option<TcpSocket>>,
    bound_admin: SocketAddr,
}

impl Addresses {
    pub(crate) fn new(config: &NodeConfig, bound_admin: SocketAddr) -> Addresses {
        Addresses {
            advertise_data: config.advertise.clone(),
            advertise_admin: config.advertise_admin.clone(),
            other_ports: config.other_ports.clone(),
            configured_data: config.listen,
            bound_data: OnceLock::new(),
            reserved_data: OnceLock::new(),
            bound_admin,
        }
    }

    /// Binds the configured data address without listening, so that connections are refused at once
    /// until the data port opens. The port can then bind the same address, because both sockets set
    /// `SO_REUSEADDR`. Source: socket(7).
    pub(crate) fn reserve_data(&self) -> io::Result<()> {
        let address = self.configured_data;
        if address.port() == 0 {
            return Ok(());
        }
        let socket = reserve_port(address)?;
        self.reserved_data.get_or_init(|| socket);
        Ok(())
    }

    pub(crate) fn set_bound_data(&self, address: SocketAddr) {
        let is_first = self.bound_data.set(address).is_ok();
        assert!(is_first, "a node opens its data port once");
    }

    /// Returns the address of the data port once the port is open.
    pub(crate) fn bound_data(&self) -> Option<SocketAddr> {
        self.bound_data.get().copied()
    }

    /// Returns every address at which the process listens.
    pub(crate) fn listening(&self) -> impl Iterator<Item = SocketAddr> {
        let own = [self.bound_data().unwrap_or(self.configured_data), self.bound_admin];
        own.into_iter().chain(self.other_ports.iter().copied())
    }

    pub(crate) fn bound_admin(&self) -> SocketAddr {
        self.bound_admin
    }

    /// Returns the advertised data address. Until the port is open, the configured address stands
    /// in for the bound one.
    pub(crate) fn advertised_data(&self) -> String {
        let bound = self.bound_data().unwrap_or(self.configured_data);
        advertised(self.advertise_data.as_deref(), bound)
    }

    /// Returns the advertised data address once the port is open.
    pub(crate) fn advertised_data_if_open(&self) -> Option<String> {
        self.bound_data().map(|_open| self.advertised_data())
    }

    pub(crate) fn advertised_admin(&self) -> String {
        advertised(self.advertise_admin.as_deref(), self.bound_admin)
    }
}

/// Returns the address to advertise for a socket bound to `bound`.
fn advertised(advertise: Option<&str>, bound: SocketAddr) -> String {
    let Some(advertise) = advertise else { return bound.to_string() };
    match advertise.strip_suffix(":0") {
        Some(host) => format!("{host}:{}", bound.port()),
        None => advertise.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loopback(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn advertised_port_zero_becomes_the_bound_port() {
        let mut config = NodeConfig::new("n1", "n1".into(), Vec::new());
        config.advertise = Some("n1:0".to_owned());
        let addresses = Addresses::new(&config, loopback(7411));
        assert_eq!(addresses.advertised_data_if_open(), None);

        addresses.set_bound_data(loopback(7410));

        assert_eq!(addresses.advertised_data_if_open().as_deref(), Some("n1:7410"));
        assert_eq!(addresses.advertised_admin(), "127.0.0.1:7411");
    }
}
