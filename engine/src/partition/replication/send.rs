//! Connects the partitions of a shard to its links: sends new entries once per turn, and routes each incoming message to its partition.

use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::futures::OwnedNotified;

use crate::id::{NodeId, StorageId};
use crate::io::disk::Disk;
use crate::partition::lifecycle::task_flags::Task;
use crate::partition::log::{LogContext, PartitionLog};
use crate::replica::link::{Link, LinkOwner};
use crate::replica::message::Message;

/// How long a follower that has everything may not know yet that it is committed: so long there is mostly more to send,
/// and the news goes with it.
const TELL_COMMITTED_AFTER: Duration = Duration::from_millis(5);

impl<D: Disk> LogContext<D> {
    /// The link to a node; made when it is first asked for.
    pub(crate) fn link(self: &Rc<Self>, node: NodeId) -> Rc<Link> {
        self.connections.link(node, || Rc::downgrade(self) as Weak<dyn LinkOwner>)
    }

    /// Has the partition look for something to send at the end of this turn.
    pub(crate) fn note_news(&self, log: &Rc<PartitionLog<D>>) {
        if log.tasks.claim(Task::Send) {
            self.connections.push_sender(log.clone());
            self.run_queue.wake();
        }
    }

    /// Puts what is new on the links. Called at the end of a turn, so that one frame takes it all.
    pub(crate) fn send_news(&self) {
        if !self.connections.has_senders() {
            return;
        }
        for log in self.connections.take_senders() {
            log.tasks.finish(Task::Send);
            log.send_to_followers();
        }
    }

    /// Has followers told soon what is committed, if nothing else tells them before.
    pub(crate) fn tell_committed(self: &Rc<Self>, log: &Rc<PartitionLog<D>>) {
        if !log.tasks.claim(Task::AnnounceCommit) || !self.connections.push_announcer(log) {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(TELL_COMMITTED_AFTER).await;
            for log in context.connections.take_announcers().iter().filter_map(Weak::upgrade) {
                log.tasks.finish(Task::AnnounceCommit);
                log.tell_followers();
            }
        }));
    }
}

impl<D: Disk> LinkOwner for LogContext<D> {
    fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.gate.peer(node)
    }

    fn told_addresses(&self) -> OwnedNotified {
        self.gate.told_peers()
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
                log.hear(node, message);
            }
        }
    }

    fn sent(self: Rc<Self>) {
        let blocked = self.connections.take_blocked();
        blocked.iter().filter_map(Weak::upgrade).for_each(|log| self.note_news(&log));
    }
}
