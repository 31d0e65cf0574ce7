//! The links of a shard to other nodes, and which partitions use them. What arrives goes to the partition it is about.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::futures::OwnedNotified;

use crate::format::{DirectoryMode, Identity};
use crate::id::{NodeId, PartitionId, StorageId};
use crate::io::Environment;
use crate::io::disk::Disk;
use crate::io::transport::Transport;
use crate::partition::context::LogContext;
use crate::partition::log::PartitionLog;
use crate::replica::link::{Link, LinkOwner, keep_link};
use crate::replica::message::{Hello, Message};

/// How long a follower that has everything may not know yet that it is committed: so long there is mostly more to send,
/// and the news goes with it.
const TELL_COMMITTED_AFTER: Duration = Duration::from_millis(5);

/// The most bytes of entries that wait on one link, and the share of the shard's memory they may hold.
const LINK_BYTES_MAX: usize = 8 << 20;
const LINK_ARENA_SHARE: usize = 16;

/// Starts the task that keeps a link connected.
type Opener = Box<dyn Fn(Rc<Link>, Weak<dyn LinkOwner>)>;

/// The links of one shard.
pub(crate) struct Links<D: Disk> {
    opener: Opener,
    by_node: RefCell<BTreeMap<NodeId, Rc<Link>>>,
    /// Partitions that use links: those this node owns in a set of several, or is about to.
    users: RefCell<BTreeMap<PartitionId, Weak<PartitionLog<D>>>>,
    /// Partitions that may have something to send at the end of this turn.
    news: RefCell<Vec<Rc<PartitionLog<D>>>>,
    /// Partitions that had more to send than a link had room for.
    held_up: RefCell<Vec<Weak<PartitionLog<D>>>>,
    /// Partitions whose followers may not know what is committed.
    untold: RefCell<Vec<Weak<PartitionLog<D>>>>,
    is_telling: Cell<bool>,
}

impl<D: Disk> Links<D> {
    pub(crate) fn new<T: Transport>(
        environment: &Environment<D, T>,
        identity: &Identity,
    ) -> Links<D> {
        let (transport, runtime) = (environment.transport.clone(), environment.runtime.clone());
        let cluster = match identity.mode {
            DirectoryMode::Standalone => 0,
            DirectoryMode::Cluster { cluster } => cluster,
        };
        let hello = Hello { cluster, node: identity.node, storage: identity.storage };
        let opener = move |link, owner| {
            let task = keep_link(transport.clone(), runtime.clone(), hello, link, owner);
            runtime.spawn(Box::pin(task));
        };
        Links {
            opener: Box::new(opener),
            by_node: RefCell::default(),
            users: RefCell::default(),
            news: RefCell::default(),
            held_up: RefCell::default(),
            untold: RefCell::default(),
            is_telling: Cell::new(false),
        }
    }

    /// Takes the partitions that may have something to send.
    pub(crate) fn take_news(&self) -> Vec<Rc<PartitionLog<D>>> {
        self.news.take()
    }
}

impl<D: Disk> LogContext<D> {
    /// The link to a node; made when it is first asked for.
    pub(crate) fn link(self: &Rc<Self>, node: NodeId) -> Rc<Link> {
        if let Some(link) = self.links.by_node.borrow().get(&node) {
            return link.clone();
        }
        let link = Rc::new(Link::new(node));
        self.links.by_node.borrow_mut().insert(node, link.clone());
        let owner: Rc<dyn LinkOwner> = self.clone();
        (self.links.opener)(link.clone(), Rc::downgrade(&owner));
        link
    }

    /// Ends all links: the shard closes.
    pub(crate) fn close_links(&self) {
        self.links.by_node.borrow().values().for_each(|link| link.close());
    }

    /// Tells whether so much waits on a link that nothing more may be put there.
    pub(crate) fn is_link_full(&self, link: &Link) -> bool {
        let share = self.disk.arena().capacity_bytes() / LINK_ARENA_SHARE;
        link.waiting_bytes() >= LINK_BYTES_MAX.min(share)
    }

    /// Has what arrives for a partition handed to it from now on.
    pub(crate) fn use_links(&self, log: &Rc<PartitionLog<D>>) {
        self.links.users.borrow_mut().insert(log.id(), Rc::downgrade(log));
    }

    pub(crate) fn leave_links(&self, id: PartitionId) {
        self.links.users.borrow_mut().remove(&id);
    }

    /// Has the partition look for something to send at the end of this turn.
    pub(crate) fn note_news(&self, log: &Rc<PartitionLog<D>>) {
        if !log.has_news.replace(true) {
            self.links.news.borrow_mut().push(log.clone());
            self.wake();
        }
    }

    pub(crate) fn has_news(&self) -> bool {
        !self.links.news.borrow().is_empty()
    }

    /// Puts what is new on the links. Called at the end of a turn, so that one frame takes it all.
    pub(crate) fn send_news(&self) {
        if !self.has_news() {
            return;
        }
        for log in self.links.take_news() {
            log.has_news.set(false);
            log.send_to_followers();
        }
    }

    /// Has the partition look again once a link has room.
    pub(crate) fn hold_up(&self, log: &Rc<PartitionLog<D>>) {
        self.links.held_up.borrow_mut().push(Rc::downgrade(log));
    }

    /// Has followers told soon what is committed, if nothing else tells them before.
    pub(crate) fn tell_committed(self: &Rc<Self>, log: &Rc<PartitionLog<D>>) {
        if log.is_untold.replace(true) {
            return;
        }
        self.links.untold.borrow_mut().push(Rc::downgrade(log));
        if self.links.is_telling.replace(true) {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(TELL_COMMITTED_AFTER).await;
            context.links.is_telling.set(false);
            let untold = std::mem::take(&mut *context.links.untold.borrow_mut());
            for log in untold.iter().filter_map(Weak::upgrade) {
                log.is_untold.set(false);
                log.tell_followers();
            }
        }));
    }

    fn users(&self) -> Vec<Rc<PartitionLog<D>>> {
        self.links.users.borrow().values().filter_map(Weak::upgrade).collect()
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
        self.users().iter().for_each(|log| log.peer_connected(node, storage));
    }

    fn disconnected(self: Rc<Self>, node: NodeId) {
        self.users().iter().for_each(|log| log.peer_disconnected(node));
    }

    fn received(self: Rc<Self>, node: NodeId, messages: Vec<Message>) {
        for message in messages {
            let user = self.links.users.borrow().get(&message.partition).and_then(Weak::upgrade);
            if let Some(log) = user {
                log.hear(node, message);
            }
        }
    }

    fn sent(self: Rc<Self>) {
        let held_up = std::mem::take(&mut *self.links.held_up.borrow_mut());
        held_up.iter().filter_map(Weak::upgrade).for_each(|log| self.note_news(&log));
    }
}
