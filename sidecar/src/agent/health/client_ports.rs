//! The ports at which this node's program and its neighbours serve clients, and whether they can
//! be reached. No I/O.

use palisade_engine::id::NodeId;
use std::collections::BTreeMap;
use std::sync::Mutex;

use palisade_sidecar_metadata::wire::probe::ClientPorts as Announcement;

use crate::agent::sync::lock;

/// The most ports of one node.
pub(crate) const PORTS_MAX: usize = 16;

/// One failed probe may stem from before the port was opened.
const FAILURES_MIN: u32 = 2;

#[derive(Debug, Default)]
pub(crate) struct ClientPorts {
    /// The address of each port, by name.
    own: Mutex<BTreeMap<String, String>>,
    neighbours: Mutex<BTreeMap<NodeId, Neighbour>>,
}

#[derive(Debug, Default)]
struct Neighbour {
    announced: Announcement,
    /// How many probes of each address have failed in a row.
    failures: BTreeMap<String, u32>,
}

impl ClientPorts {
    pub(crate) fn set(&self, name: &str, address: Option<String>) {
        let mut own = lock(&self.own);
        match address {
            Some(address) => own.insert(name.to_owned(), address),
            None => own.remove(name),
        };
    }

    /// Returns what this node tells the `neighbour` that probes it.
    pub(crate) fn announce_to(&self, neighbour: NodeId) -> Announcement {
        let own = lock(&self.own);
        let addresses = own.iter().take(PORTS_MAX).map(|it| (it.0.clone(), it.1.clone())).collect();
        let neighbours = lock(&self.neighbours);
        let failures = neighbours.get(&neighbour).into_iter().flat_map(|it| &it.failures);
        let reaches_yours =
            failures.map(|(address, count)| (address.clone(), *count < FAILURES_MIN));
        Announcement { addresses, reaches_yours: reaches_yours.collect() }
    }

    /// Takes a neighbour's announcement, which is empty if its data port has not answered.
    pub(super) fn learn(&self, neighbour: NodeId, announced: Announcement) {
        let mut neighbours = lock(&self.neighbours);
        let known = neighbours.entry(neighbour).or_default();
        known.failures.retain(|address, _| announced.addresses.values().any(|it| it == address));
        known.announced = announced;
    }

    pub(super) fn clear(&self) {
        lock(&self.neighbours).clear();
    }

    pub(super) fn addresses_of(&self, neighbour: NodeId) -> Vec<String> {
        let neighbours = lock(&self.neighbours);
        let addresses =
            neighbours.get(&neighbour).into_iter().flat_map(|it| it.announced.addresses.values());
        addresses.take(PORTS_MAX).cloned().collect()
    }

    pub(super) fn record(&self, neighbour: NodeId, address: String, is_reached: bool) {
        let mut neighbours = lock(&self.neighbours);
        let failures =
            neighbours.entry(neighbour).or_default().failures.entry(address).or_default();
        *failures = if is_reached { 0 } else { failures.saturating_add(1) };
    }

    /// Returns the name and the address of a port that no neighbour can reach.
    ///
    /// A port counts only if this node reaches some neighbour's port of the same name. Otherwise it
    /// may be on a network that only clients can use.
    pub(crate) fn blocked(&self) -> Option<(String, String)> {
        let own = lock(&self.own);
        let neighbours = lock(&self.neighbours);
        let is_blocked = |(name, address): &(&String, &String)| {
            let verdicts =
                neighbours.values().filter_map(|it| it.announced.reaches_yours.get(*address));
            let is_reached = |it: &Neighbour| {
                it.announced.addresses.get(*name).and_then(|other| it.failures.get(other))
                    == Some(&0)
            };
            verdicts.max() == Some(&false) && neighbours.values().any(is_reached)
        };
        own.iter().find(is_blocked).map(|(name, address)| (name.clone(), address.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_is_blocked_only_if_the_same_port_of_another_node_is_not() {
        let nodes = ["a:1", "b:1"].map(|address| {
            let ports = ClientPorts::default();
            ports.set("kafka", Some(address.to_owned()));
            ports
        });
        let probe = |from: u32, is_reached| {
            let (prober, probed) = (&nodes[from as usize], &nodes[1 - from as usize]);
            let (own, other) = (NodeId::of(1 + from), NodeId::of(2 - from));
            prober.learn(other, probed.announce_to(own));
            prober.record(other, prober.addresses_of(other).remove(0), is_reached);
        };
        let blocked_after = |reached: [bool; 2]| {
            for _ in 0..=FAILURES_MIN {
                probe(0, reached[1]);
                probe(1, reached[0]);
            }
            nodes.each_ref().map(|node| node.blocked().is_some())
        };

        assert_eq!(blocked_after([true, true]), [false, false]);
        assert_eq!(blocked_after([false, true]), [true, false]);
        assert_eq!(blocked_after([false, false]), [false, false]);
    }
}
