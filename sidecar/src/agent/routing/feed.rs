//! Keeps the routing table up to date from a voter. A node without subscribers asks for nothing.

use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::lookup::Lookup;
use palisade_sidecar_metadata::wire::routes::{RouteUpdate, RouteUpdates};
use tokio::sync::{Notify, watch};

use super::table::RoutingTable;
use crate::agent::context::NodeContext;
use crate::agent::session::connect::ConnectError;
use crate::agent::session::quorum_view::QuorumView;
use crate::agent::session::voter_lookup::{RETRY_PAUSE, VoterLookup};

/// A voter that sends nothing for this long is replaced by another.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// A subscription to the node's [`RoutingTable`], from
/// [`NodeAgent::routes`](crate::NodeAgent::routes). It is cheap to clone, and works on any thread
/// and any executor.
#[derive(Clone, Debug)]
pub struct Routes(watch::Receiver<Arc<RoutingTable>>);

impl Routes {
    /// Returns the newest table, without any I/O.
    #[must_use]
    pub fn current(&self) -> Arc<RoutingTable> {
        self.0.borrow().clone()
    }

    /// Waits for a table that this call has not returned before. Returns `None` once the node has
    /// stopped and was dropped.
    pub async fn changed(&mut self) -> Option<Arc<RoutingTable>> {
        self.0.changed().await.ok()?;
        Some(self.0.borrow_and_update().clone())
    }

    /// Waits for a table that satisfies `condition`, which may be the current one. Returns `None`
    /// once the node has stopped and was dropped.
    pub async fn wait_for(
        &mut self,
        mut condition: impl FnMut(&RoutingTable) -> bool,
    ) -> Option<Arc<RoutingTable>> {
        Some(self.0.wait_for(|table| condition(table)).await.ok()?.clone())
    }
}

/// The newest routing table of a node.
#[derive(Debug, Default)]
pub(crate) struct RouteFeed {
    table: watch::Sender<Arc<RoutingTable>>,
    wanted: Notify,
}

impl RouteFeed {
    pub(crate) fn subscribe(&self) -> Routes {
        self.wanted.notify_one();
        Routes(self.table.subscribe())
    }

    /// Follows the voters from the first subscription until the node stops.
    pub(crate) async fn run(&self, context: &NodeContext, quorum: &QuorumView) {
        let mut stopping = context.lifecycle().watch_stop();
        let following = async {
            self.wanted.notified().await;
            let warning = RareWarning::default();
            for fallback in context.config().sidecars.iter().cycle() {
                let voter = quorum.voter().unwrap_or_else(|| fallback.clone());
                if let Err(error) = self.follow(context, quorum, &voter).await
                    // Until the first table, the node reports itself that it waits for the voters.
                    && self.table.borrow().at.index > 0
                    && warning.is_due()
                {
                    tracing::warn!(%error, voter, "the routing table is not being updated");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            () = following => {}
            () = raised(&mut stopping) => {}
        }
    }

    /// Applies one voter's updates until another voter is the better source.
    async fn follow(
        &self,
        context: &NodeContext,
        quorum: &QuorumView,
        voter: &str,
    ) -> Result<(), ConnectError> {
        let mut feed = VoterLookup::open(context, voter).await?;
        let with_unclaimed = Some(Lookup::WatchRoutesAndUnclaimed).filter(|all| feed.supports(all));
        feed.send(&with_unclaimed.unwrap_or(Lookup::WatchRoutes)).await?;
        let mut table = self.table.borrow().emptied();
        let mut has_changed = true;
        loop {
            let RouteUpdates(updates) = feed.receive(SILENCE_MAX).await?;
            for update in updates {
                let is_complete = matches!(update, RouteUpdate::Complete(_));
                table.apply(update);
                has_changed |= !is_complete;
                // This voter may lag behind the one that was followed before.
                if is_complete && has_changed && table.at >= self.table.borrow().at {
                    self.table.send_replace(Arc::new(table.clone()));
                    has_changed = false;
                }
                if is_complete && quorum.voter().is_some_and(|better| better != voter) {
                    return Ok(());
                }
            }
        }
    }
}
