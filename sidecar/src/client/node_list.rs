//! The data addresses of the cluster's nodes, as the admin API lists them and as nodes tell them: a
//! client's way back to a cluster whose nodes have all moved.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::admin::AdminClient;
use crate::wire::discovery::TOLD_NODES_MAX;

/// The pause after one question, so that many clients in trouble do not overload the voters.
const REST: Duration = Duration::from_millis(500);

/// The latest list. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeList(Arc<Mutex<Listed>>);

#[derive(Debug, Default)]
struct Listed {
    admin: Option<AdminClient>,
    addresses: Vec<String>,
    /// What nodes have told, the most recent first.
    told: VecDeque<String>,
    /// No new question is asked before this time.
    busy_until: Option<Instant>,
}

impl NodeList {
    pub(super) fn set_admin(&self, admin: AdminClient) {
        self.lock().admin = Some(admin);
    }

    /// The nodes that were not declared gone; empty before the first answer.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.lock().addresses.clone()
    }

    /// The addresses that nodes have told, the most recent first.
    pub(super) fn told(&self) -> Vec<String> {
        self.lock().told.iter().cloned().collect()
    }

    /// Takes in what a node tells. Earlier addresses are kept for a while, since that node may lag.
    pub(super) fn hear(&self, addresses: Vec<String>) {
        let told = &mut self.lock().told;
        for address in addresses.into_iter().take(TOLD_NODES_MAX) {
            told.retain(|known| *known != address);
            told.push_front(address);
        }
        told.truncate(2 * TOLD_NODES_MAX);
    }

    /// Asks for the list again, unless a question is under way or has just ended. It runs in the
    /// background: unreachable voters must not delay the search for an owner that has elected
    /// itself.
    pub(super) fn refresh(&self, deadline: Duration) {
        let (mut listed, now) = (self.lock(), Instant::now());
        let is_due = listed.busy_until.is_none_or(|until| until <= now);
        let Some(admin) = listed.admin.clone().filter(|_| is_due) else { return };
        listed.busy_until = Some(now + deadline + REST);
        let list = self.clone();
        tokio::spawn(async move {
            let answer = admin.nodes(deadline).await;
            let mut listed = list.lock();
            listed.busy_until = Some(Instant::now() + REST);
            match answer {
                Ok(nodes) => {
                    let present = nodes.into_iter().filter(|node| !node.gone);
                    listed.addresses = present.map(|node| node.data_address).collect();
                }
                Err(error) => tracing::debug!(%error, "could not ask for the nodes"),
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, Listed> {
        // Each critical section leaves its value whole at every step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
