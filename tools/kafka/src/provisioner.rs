//! Makes topics ready in the background, many at a time. It creates a topic on its first use, and
//! the streams that the topic's groups will need.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_sidecar::RoutingTable;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::admin::topic_config::TopicConfig;
use crate::admin::{CHANGES_AT_ONCE, DEADLINE, VISIBLE_WAIT, configure_all, topics};
use crate::cluster::Cluster;
use crate::cluster::topic_defaults::TopicDefaults;
use crate::groups::Groups;
use crate::lists::each;
use crate::wire::{ErrorCode, Failure};

/// The most topics that wait. A client's next request asks for any others again.
const QUEUED_MAX: usize = 16_384;
/// How long a response waits for its topics.
const READY_WAIT: Duration = Duration::from_secs(5);
/// Clients ask for a missing topic many times in a second.
const REPORT_PAUSE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct Provisioner {
    to_create: mpsc::UnboundedSender<String>,
    to_prepare: mpsc::UnboundedSender<String>,
    /// The topics in either queue or in progress. Its limit bounds the queues.
    pending: watch::Sender<BTreeSet<String>>,
}

impl Provisioner {
    pub(crate) fn start(
        cluster: Arc<Cluster>,
        groups: Arc<Groups>,
        tasks: &mut JoinSet<()>,
    ) -> Provisioner {
        let (to_create, missing) = mpsc::unbounded_channel();
        let (to_prepare, mut existing) = mpsc::unbounded_channel();
        let provisioner = Provisioner { to_create, to_prepare, pending: watch::Sender::default() };
        tasks.spawn(provisioner.clone().create_in_batches(cluster.clone(), missing));
        let own = provisioner.clone();
        tasks.spawn(async move {
            let cluster = &cluster;
            let groups = &groups;
            let own = &own;
            let prepare = |name: String| async move {
                // It may have been deleted meanwhile.
                if cluster.table().stream(&name).is_some() {
                    topics::wait_for_leaders(cluster, &name, 1).await;
                    groups.prepare_for(&name).await;
                }
                own.finish(&name);
            };
            let existing = stream::poll_fn(|context| existing.poll_recv(context));
            existing.for_each_concurrent(CHANGES_AT_ONCE, prepare).await;
        });
        provisioner
    }

    async fn create_in_batches(
        self,
        cluster: Arc<Cluster>,
        mut missing: mpsc::UnboundedReceiver<String>,
    ) {
        let mut names = Vec::new();
        let mut quiet_until = Duration::ZERO;
        while missing.recv_many(&mut names, QUEUED_MAX).await > 0 {
            let config = TopicConfig::new(TopicDefaults::ask(&cluster).await);
            let requests = each(&names, |name| config.creation(name, cluster.config.partitions));
            let results = configure_all(&cluster, &requests, Some(cluster.now() + DEADLINE)).await;
            let mut created = Vec::new();
            for (name, result) in names.drain(..).zip(results) {
                match result {
                    Err(failure) if failure.code != ErrorCode::TOPIC_ALREADY_EXISTS => {
                        if cluster.now() >= quiet_until {
                            quiet_until = cluster.now() + REPORT_PAUSE;
                            report(&name, &failure);
                        }
                        self.finish(&name);
                    }
                    _ => created.push(name),
                }
            }
            let has_all =
                |table: &RoutingTable| created.iter().all(|name| table.stream(name).is_some());
            cluster.table_where(VISIBLE_WAIT, has_all).await;
            if created.into_iter().any(|name| self.to_prepare.send(name).is_err()) {
                return;
            }
        }
    }

    fn finish(&self, name: &str) {
        self.pending.send_if_modified(|pending| pending.remove(name));
    }

    /// Creates a topic with the default settings, and prepares it. Returns whether this call has
    /// started that.
    pub(crate) fn create(&self, name: &str) -> bool {
        self.enqueue(name, &self.to_create)
    }

    /// Prepares an existing topic for groups.
    pub(crate) fn prepare(&self, name: &str) {
        self.enqueue(name, &self.to_prepare);
    }

    fn enqueue(&self, name: &str, queue: &mpsc::UnboundedSender<String>) -> bool {
        self.pending.send_if_modified(|pending| {
            !pending.contains(name)
                && pending.len() < QUEUED_MAX
                && queue.send(name.to_owned()).is_ok()
                && pending.insert(name.to_owned())
        })
    }

    pub(crate) fn is_pending(&self, name: &str) -> bool {
        self.pending.borrow().contains(name)
    }

    /// Waits for a limited time until these topics are ready or have failed.
    pub(crate) async fn wait_for(&self, names: &[&str]) {
        let is_done = |pending: &BTreeSet<String>| !names.iter().any(|it| pending.contains(*it));
        drop(timeout(READY_WAIT, self.pending.subscribe().wait_for(is_done)).await);
    }
}

fn report(name: &str, failure: &Failure) {
    match failure.code {
        // The status reports a lost majority already.
        ErrorCode::REQUEST_TIMED_OUT => {
            tracing::info!(name, failure.message, "a topic was not created yet")
        }
        _ => tracing::warn!(name, failure.message, "cannot create a topic on first use"),
    }
}
