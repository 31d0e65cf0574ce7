//! The broker's ports. A client is told the addresses of the listener through which it has come.

use std::net::SocketAddr;
use std::sync::OnceLock;

use palisade_sidecar::RoutingTable;
use palisade_sidecar::security::Tls;
use palisade_sidecar::types::Finding;

/// The label under which a node publishes the `host:port` of its first listener. Any other listener
/// appends a dot and its name.
pub(crate) const ADDRESS_LABEL: &str = "kafka.address";
const NAME_BYTES_MAX: usize = 32;

/// A further Kafka port. Every broker needs one of the same name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListenerConfig {
    /// From 1 to 32 of the characters `a-z 0-9 -`.
    pub name: String,
    /// The address to listen on. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The `host:port` that clients use, if it is not `listen`. Port 0 stands for the bound port.
    pub advertise: Option<String>,
    /// The listener's certificate, if it is not the node's. Its authorities vouch for users and
    /// members, so they must be the node's.
    pub tls: Option<Tls>,
}

impl ListenerConfig {
    /// Returns a listener that advertises its own address, and has the node's certificate.
    pub fn new(name: &str, listen: SocketAddr) -> ListenerConfig {
        ListenerConfig { name: name.to_owned(), listen, advertise: None, tls: None }
    }

    pub(crate) fn has_valid_name(&self) -> bool {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        (1..=NAME_BYTES_MAX).contains(&self.name.len()) && self.name.bytes().all(is_allowed)
    }
}

/// The first listener has the empty name.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) config: ListenerConfig,
    pub(crate) label: String,
    bound: OnceLock<SocketAddr>,
}

impl Listener {
    pub(super) fn new(config: ListenerConfig) -> Listener {
        let label = match config.name.as_str() {
            "" => ADDRESS_LABEL.to_owned(),
            name => format!("{ADDRESS_LABEL}.{name}"),
        };
        Listener { config, label, bound: OnceLock::new() }
    }

    /// Returns the name under which the other nodes probe this port.
    pub(crate) fn port_name(&self) -> String {
        self.label.replacen(".address", "", 1)
    }

    pub(crate) fn set_bound(&self, address: SocketAddr) {
        self.bound.get_or_init(|| address);
    }

    pub(crate) fn bound(&self) -> SocketAddr {
        *self.bound.get().expect("the ports are bound before anything is served")
    }

    /// Returns what `doctor` should say about this listener of the node `own`.
    pub(crate) fn finding(&self, table: &RoutingTable, own: u32) -> Option<Finding> {
        self.certificate_finding().or_else(|| self.missing_finding(table, own))
    }

    fn missing_finding(&self, table: &RoutingTable, own: u32) -> Option<Finding> {
        let mut brokers = table
            .nodes()
            .filter(|it| it.id != own && !it.is_gone && it.labels.contains_key(ADDRESS_LABEL));
        let lacking = brokers.find(|node| !node.labels.contains_key(&self.label))?;
        Some(Finding {
            code: "kafka_listener_missing".to_owned(),
            what: format!("broker {} lacks the Kafka listener {}", lacking.name, self.config.name),
            advice: "add it with --kafka-listener, or its clients cannot reach that broker"
                .to_owned(),
        })
    }

    fn certificate_finding(&self) -> Option<Finding> {
        let tls = self.config.tls.as_ref()?;
        let name = &self.config.name;
        let problem = match tls.reload_error() {
            Some(error) => format!("cannot be reloaded: {error}"),
            None if tls.is_renewal_overdue() => "expires soon, or has expired".to_owned(),
            None => return None,
        };
        Some(Finding {
            code: "kafka_listener_certificate".to_owned(),
            what: format!("the certificate of the Kafka listener {name} {problem}"),
            advice: "replace its files; the broker needs no restart".to_owned(),
        })
    }

    pub(crate) fn advertised(&self) -> String {
        let Some(address) = &self.config.advertise else { return self.bound().to_string() };
        match address.strip_suffix(":0") {
            Some(host) => format!("{host}:{}", self.bound().port()),
            None => address.clone(),
        }
    }
}
