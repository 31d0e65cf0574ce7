//! Makes topics ready in the background, many at a time. It creates a topic on its first use, and
//! the streams that the topic's groups will need.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::admin::topic_config::TopicConfig;
use crate::admin::{CHANGES_AT_ONCE, configure, topics};
use crate::cluster::Cluster;
use crate::groups::Groups;
use crate::wire::ErrorCode;

/// The most topics that wait. A client's next request asks for any others again.
const QUEUED_MAX: usize = 16_384;
/// How long a response waits for its topics.
const READY_WAIT: Duration = Duration::from_secs(5);

/// A topic's name, and its number of replicas if it is to be created.
type Job = (String, Option<u8>);

#[derive(Debug)]
pub(crate) struct Provisioner {
    jobs: mpsc::Sender<Job>,
    pending: watch::Sender<BTreeSet<String>>,
}

impl Provisioner {
    pub(crate) fn start(
        cluster: Arc<Cluster>,
        groups: Arc<Groups>,
        tasks: &mut JoinSet<()>,
    ) -> Provisioner {
        let (jobs, mut queued) = mpsc::channel(QUEUED_MAX);
        let pending = watch::Sender::new(BTreeSet::new());
        let provisioner = Provisioner { jobs, pending: pending.clone() };
        tasks.spawn(async move {
            let (cluster, groups, pending) = (&cluster, &groups, &pending);
            let run = |(name, replicas): Job| async move {
                provision(cluster, groups, &name, replicas).await;
                pending.send_if_modified(|pending| pending.remove(&name));
            };
            let queued = stream::poll_fn(|context| queued.poll_recv(context));
            queued.for_each_concurrent(CHANGES_AT_ONCE, run).await;
        });
        provisioner
    }

    /// Creates a topic with the default settings, and prepares it. Returns whether this call has
    /// started that.
    pub(crate) fn create(&self, name: &str, replicas: u8) -> bool {
        self.enqueue(name, Some(replicas))
    }

    /// Prepares an existing topic for groups.
    pub(crate) fn prepare(&self, name: &str) {
        self.enqueue(name, None);
    }

    fn enqueue(&self, name: &str, replicas: Option<u8>) -> bool {
        self.pending.send_if_modified(|pending| {
            !pending.contains(name)
                && self.jobs.try_send((name.to_owned(), replicas)).is_ok()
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

async fn provision(cluster: &Cluster, groups: &Groups, name: &str, replicas: Option<u8>) {
    if let Some(replicas) = replicas {
        let request = TopicConfig::new(replicas).creation(name, cluster.config.partitions);
        match configure(cluster, name, &request).await {
            // The status reports a lost majority already.
            Err(failure) if failure.code == ErrorCode::REQUEST_TIMED_OUT => {
                return tracing::info!(name, failure.message, "a topic was not created yet");
            }
            Err(failure) if failure.code != ErrorCode::TOPIC_ALREADY_EXISTS => {
                return tracing::warn!(name, failure.message, "cannot create a topic on first use");
            }
            _ => {}
        }
    } else if cluster.table().stream(name).is_none() {
        return;
    }
    topics::wait_for_leaders(cluster, name, 1).await;
    groups.prepare_for(name).await;
}
