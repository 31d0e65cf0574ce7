//! [`Ports`]: the connection limits of one voter or node. It drives their timeout for idle
//! connections, and reports their evictions and refusals.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::connection_limit::{ConnectionLimit, SWEEP_INTERVAL};
use crate::status::Finding;

/// The limits of all ports, by the port's name. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Ports(Arc<Mutex<BTreeMap<&'static str, Vec<ConnectionLimit>>>>);

impl Ports {
    /// Creates a limit for `port`. A port may have one for each kind of connection.
    pub fn add_limit(&self, port: &'static str, connections_max: usize) -> ConnectionLimit {
        let limit = ConnectionLimit::new(connections_max);
        self.limits().entry(port).or_default().push(limit.clone());
        limit
    }

    /// Closes the connections that stay idle, until the future is dropped.
    pub async fn close_idle_connections(&self) -> Infallible {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.limits().values().flatten().for_each(ConnectionLimit::sweep);
        }
    }

    /// Returns how many idle connections each port has closed.
    pub fn evicted(&self) -> Vec<(&'static str, u64)> {
        self.sums(ConnectionLimit::evicted)
    }

    /// Returns how many connections each port has refused.
    pub fn refused(&self) -> Vec<(&'static str, u64)> {
        self.sums(ConnectionLimit::refused)
    }

    /// Reports the ports of the process `name` that have recently refused connections.
    pub fn findings(&self, name: &str) -> Vec<Finding> {
        let finding = |(port, refused)| {
            let what = format!(
                "the {port} port of {name} had all its connections in use, and refused {refused} \
                 more in the last five minutes"
            );
            let advice = "look for a client that opens too many connections, or raise the \
                          process's limit on open files";
            Finding::new("connections_refused", what, advice)
        };
        let recent = self.sums(ConnectionLimit::refused_recently).into_iter();
        recent.filter(|(_, refused)| *refused > 0).map(finding).collect()
    }

    fn sums(&self, count: fn(&ConnectionLimit) -> u64) -> Vec<(&'static str, u64)> {
        self.limits().iter().map(|(port, limits)| (*port, limits.iter().map(count).sum())).collect()
    }

    fn limits(&self) -> MutexGuard<'_, BTreeMap<&'static str, Vec<ConnectionLimit>>> {
        // The map is valid at every step, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_port_that_refuses_is_reported() {
        let ports = Ports::default();
        let limits = ["admin", "data", "data"].map(|port| ports.add_limit(port, 1));
        let _slots = limits.each_ref().map(ConnectionLimit::reserve);

        assert!(limits[1..].iter().all(|limit| limit.reserve().is_none()));

        assert_eq!(ports.refused(), [("admin", 0), ("data", 2)]);
        let findings = ports.findings("n1");
        assert_eq!(findings.len(), 1);
        assert!(findings[0].what.starts_with("the data port of n1"), "{findings:?}");
    }
}
