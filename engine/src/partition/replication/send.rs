//! Joins the partitions of a shard to its connections: sends new entries once per loop iteration,
//! and routes each reply to its partition.

use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::futures::OwnedNotified;

use crate::id::{NodeId, StorageId};
use crate::io::tls::{MemberError, PeerIdentity, Tls};
use crate::partition::context::LogContext;
use crate::partition::lifecycle::task_flags::Task;
use crate::partition::log::PartitionLog;
use crate::replica::connection::{ConnectionOwner, PeerConnection};
use crate::replica::message::Message;

/// The delay before a new committed point is sent on its own. Usually another append follows sooner
/// and carries it.
const SEND_WATERMARKS_AFTER: Duration = Duration::from_millis(5);

impl LogContext {
    /// Returns the connection to a node, opening it on first use.
    pub(crate) fn connection(self: &Rc<Self>, node: NodeId) -> Rc<PeerConnection> {
        self.connections.connection(node, || Rc::downgrade(self) as Weak<dyn ConnectionOwner>)
    }

    /// Schedules the partition to send to its followers at the end of this loop iteration.
    pub(crate) fn schedule_send(&self, log: &Rc<PartitionLog>) {
        if log.tasks.claim(Task::Send) {
            self.connections.push_sender(log);
            self.store.run_queue.wake();
        }
    }

    /// Lets each scheduled partition send. Called at the end of a loop iteration, so that one
    /// network frame carries all messages for a node.
    pub(crate) fn send_scheduled(&self) {
        if !self.connections.has_senders() {
            return;
        }
        for log in self.connections.take_senders().iter().filter_map(Weak::upgrade) {
            log.tasks.finish(Task::Send);
            log.send_to_followers();
        }
    }

    /// Schedules a watermark update for the partition's followers, unless an append carries it
    /// first.
    pub(crate) fn schedule_watermarks(self: &Rc<Self>, log: &Rc<PartitionLog>) {
        if !log.tasks.claim(Task::AnnounceCommit) || !self.connections.push_announcer(log) {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(SEND_WATERMARKS_AFTER).await;
            for log in context.connections.take_announcers().iter().filter_map(Weak::upgrade) {
                log.tasks.finish(Task::AnnounceCommit);
                log.send_watermarks();
            }
        }));
    }
}

impl ConnectionOwner for LogContext {
    fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.gate.peer(node)
    }

    fn tls(&self) -> Option<Tls> {
        self.gate.tls()
    }

    fn check_peer(&self, node: NodeId, peer: &PeerIdentity) -> Result<(), MemberError> {
        self.gate.check_peer(node, peer)
    }

    fn addresses_changed(&self) -> OwnedNotified {
        self.gate.wait_for_peer_change()
    }

    fn connected(self: Rc<Self>, node: NodeId, storage: StorageId) {
        self.connections.subscribers().iter().for_each(|log| log.peer_connected(node, storage));
    }

    fn disconnected(self: Rc<Self>, node: NodeId) {
        self.connections.subscribers().iter().for_each(|log| log.peer_disconnected(node));
    }

    fn received(self: Rc<Self>, node: NodeId, messages: Vec<Message>) {
        for message in messages {
            if let Some(log) = self.connections.subscriber(&message.partition) {
                log.handle_reply(node, message);
            }
        }
    }

    fn sent(self: Rc<Self>) {
        let blocked = self.connections.take_blocked();
        blocked.iter().filter_map(Weak::upgrade).for_each(|log| self.schedule_send(&log));
    }
}
