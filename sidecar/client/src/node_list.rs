//! The data addresses of the cluster's nodes, from the admin API and from the nodes themselves.
//! They let a client find a cluster whose nodes have all moved.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_sidecar_metadata::wire::data::ADVERTISED_NODES_MAX;
use tokio::time::Instant;

use crate::admin::AdminClient;

/// The pause after each query, so that many failing clients do not overload the voters.
const QUERY_PAUSE: Duration = Duration::from_millis(500);

/// The latest list. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeList(Arc<Mutex<Listed>>);

#[derive(Debug, Default)]
struct Listed {
    admin: Option<AdminClient>,
    addresses: Vec<String>,
    /// The addresses that nodes have advertised, most recent first.
    advertised: VecDeque<String>,
    /// No new query starts before this time.
    busy_until: Option<Instant>,
}

impl NodeList {
    pub(crate) fn set_admin(&self, admin: AdminClient) {
        self.lock().admin = Some(admin);
    }

    /// Returns the nodes that were not declared gone. It is empty until the admin API has answered.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.lock().addresses.clone()
    }

    /// Returns the addresses that nodes have advertised, most recent first.
    pub(crate) fn advertised(&self) -> Vec<String> {
        self.lock().advertised.iter().cloned().collect()
    }

    /// Adds the addresses that a node advertised. Earlier addresses are kept for a while, because
    /// that node may be out of date.
    pub(crate) fn add_advertised(&self, addresses: Vec<String>) {
        let advertised = &mut self.lock().advertised;
        for address in addresses.into_iter().take(ADVERTISED_NODES_MAX) {
            advertised.retain(|known| *known != address);
            advertised.push_front(address);
        }
        advertised.truncate(2 * ADVERTISED_NODES_MAX);
    }

    /// Queries the admin API again, unless a query is in flight or has just ended. The query runs
    /// in the background, because unreachable voters must not delay the search for a self-elected
    /// owner.
    pub(crate) fn refresh(&self, deadline: Duration) {
        let mut listed = self.lock();
        let now = Instant::now();
        let is_due = listed.busy_until.is_none_or(|until| until <= now);
        let Some(admin) = listed.admin.clone().filter(|_| is_due) else { return };
        listed.busy_until = Some(now + deadline + QUERY_PAUSE);
        let list = self.clone();
        tokio::spawn(async move {
            let answer = admin.nodes(deadline).await;
            let mut listed = list.lock();
            listed.busy_until = Some(Instant::now() + QUERY_PAUSE);
            match answer {
                Ok(nodes) => {
                    let present = nodes.into_iter().filter(|node| !node.gone);
                    listed.addresses = present.map(|node| node.data_address).collect();
                }
                Err(error) => tracing::debug!(%error, "could not list the nodes"),
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, Listed> {
        // The value is consistent at every step of a critical section, so poisoning is harmless.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
