//! Connections to the other voters: opened with a handshake, pooled, one question at a time.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

use super::addresses::{AddressBook, LAYOUT_OLDEST, Reached};
use super::directory::Identity;
use super::frame::{FRAME_BYTES_MAX, FrameError, read_frame, write_frame};
use super::hello::{INQUIRE_SINCE, Introduction, OwnAddress, agreed_version, read_answer};
use super::message::{
    Account, Greeting, Hello, HelloAnswer, HelloRefusal, PROTOCOL_VERSION, PeerReport, Request,
    Response, VOTER_MAGIC,
};
use super::state_machine::StateMachine;
use super::types::{Member, RaftId, id_of_disk, is_founder};
use crate::wire::resolver::Resolver;

/// How many idle connections to one voter are kept.
const IDLE_MAX: usize = 8;

/// Why a question has no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// Nothing was sent.
    #[error("{name} at {address} cannot be reached: {source}")]
    Connect { name: String, address: String, source: io::Error },
    /// Nothing was sent.
    #[error("{name} does not talk to this voter: {source}")]
    Refused { name: String, source: HelloRefusal },
    /// Nothing was sent: whoever answers there is not the member that was meant.
    #[error("{name} is not who it was: {source}")]
    NotTheMember { name: String, source: HelloRefusal },
    /// Nothing was sent.
    #[error("no address of voter {name:?} is known")]
    NoAddress { name: String },
    /// The question may have arrived.
    #[error("the connection to {name} was lost: {source}")]
    Lost { name: String, source: FrameError },
    /// The question may have arrived.
    #[error("{name} did not answer in {after:?}")]
    TimedOut { name: String, after: Duration },
    /// An answer to another question; the connection is dropped.
    #[error("{name} gave an answer that does not fit")]
    Unfitting { name: String },
    /// The question has arrived.
    #[error("{name} lacks entries that it has acknowledged")]
    RolledBack { name: String },
    /// Nothing was sent.
    #[error("this voter has stopped voting for good")]
    Halted,
}

impl CallError {
    /// Whether the question may have arrived.
    pub(crate) fn may_have_arrived(&self) -> bool {
        match self {
            CallError::Connect { .. }
            | CallError::Refused { .. }
            | CallError::NotTheMember { .. }
            | CallError::NoAddress { .. }
            | CallError::Halted => false,
            CallError::Lost { .. }
            | CallError::TimedOut { .. }
            | CallError::Unfitting { .. }
            | CallError::RolledBack { .. } => true,
        }
    }
}

/// One open connection to a voter.
#[derive(Debug)]
pub(crate) struct Connection {
    name: String,
    stream: TcpStream,
    /// What the voter told about itself.
    pub(crate) greeting: Greeting,
    /// `None` from a voter of protocol version 6.
    pub(crate) introduction: Option<Introduction>,
}

impl Connection {
    /// The process at the other end, if it has said which it is.
    pub(crate) fn run(&self) -> Option<Uuid> {
        self.introduction.as_ref().map(|introduction| introduction.run)
    }

    /// The newest metadata layout that the other end reads.
    pub(crate) fn layout(&self) -> u8 {
        self.introduction.as_ref().map_or(LAYOUT_OLDEST, |introduction| introduction.layout)
    }

    /// Pings in the newest way that both ends know. A voter of protocol version 6 gives no account.
    pub(crate) async fn ping(
        &mut self,
        report: PeerReport,
    ) -> Result<(PeerReport, Option<Account>), CallError> {
        let request = match agreed_version(self.introduction.as_ref()) {
            INQUIRE_SINCE.. => Request::Inquire(report),
            _ => Request::Ping(report),
        };
        match self.call(&request).await? {
            Response::Inquire(report, account) => Ok((report, Some(*account))),
            Response::Ping(report) => Ok((report, None)),
            _ => Err(CallError::Unfitting { name: self.name.clone() }),
        }
    }

    /// Asks one question. On an error the connection is of no more use.
    pub(crate) async fn call(&mut self, request: &Request) -> Result<Response, CallError> {
        let answered = async {
            write_frame(&mut self.stream, request).await?;
            read_frame(&mut self.stream, FRAME_BYTES_MAX).await
        };
        answered.await.map_err(|source| CallError::Lost { name: self.name.clone(), source })
    }

    /// Waits until the other side closes the connection (nothing is ever said unasked).
    pub(crate) async fn closed(&self) {
        while self.stream.readable().await.is_ok() && !self.is_spent() {}
    }

    /// Whether the other side has closed it (or said something unasked).
    fn is_spent(&self) -> bool {
        let mut byte = [0];
        !matches!(self.stream.try_read(&mut byte), Err(e) if e.kind() == io::ErrorKind::WouldBlock)
    }
}

/// A question on its way. It resolves to the answer and the run that gave it. Dropping it loses
/// only the answer.
#[derive(Debug)]
pub(super) struct Call {
    name: String,
    task: JoinHandle<Result<(Response, Option<Uuid>), CallError>>,
}

impl Future for Call {
    type Output = Result<(Response, Option<Uuid>), CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.task.poll_unpin(context).map(|joined| {
            joined.unwrap_or_else(|ended| {
                let source = FrameError::from(io::Error::other(ended));
                Err(CallError::Lost { name: self.name.clone(), source })
            })
        })
    }
}

/// The other voters, as this one reaches them. Clones share the pool.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    name: String,
    identity: Identity,
    machine: StateMachine,
    introduction: Introduction,
    book: Mutex<AddressBook>,
    resolver: Resolver,
    connect_timeout: Duration,
    backoff: Duration,
    idle: Mutex<BTreeMap<RaftId, Vec<Connection>>>,
}

impl Peers {
    /// `addresses` are those of `--peers`; for founders they go before what the membership remembers.
    pub(crate) fn new(
        identity: Identity,
        machine: StateMachine,
        addresses: BTreeMap<String, String>,
        own_address: Option<OwnAddress>,
        connect_timeout: Duration,
        backoff: Duration,
    ) -> Peers {
        let name = identity.name.clone();
        let idle = Mutex::default();
        let shared = Shared {
            name,
            identity,
            machine,
            introduction: Introduction::new(own_address),
            book: Mutex::new(AddressBook::new(addresses)),
            resolver: Resolver::default(),
            connect_timeout,
            backoff,
            idle,
        };
        Peers { shared: Arc::new(shared) }
    }

    /// Where a member is most likely reached.
    pub(crate) fn address_of(&self, member: &Member) -> String {
        self.candidates(member).swap_remove(0)
    }

    /// Where a member last answered.
    pub(crate) fn reached(&self, id: RaftId) -> Option<Reached> {
        self.book().reached(id).cloned()
    }

    /// What this process adds to its greeting.
    pub(crate) fn introduction(&self) -> &Introduction {
        &self.shared.introduction
    }

    /// Takes note of how a member has introduced itself.
    pub(crate) fn note_introduction(&self, id: RaftId, introduction: Option<&Introduction>) {
        self.book().note_introduction(id, introduction);
    }

    /// Where a member, which may be this voter, believes that it is reached.
    pub(crate) fn told_address(&self, id: RaftId) -> Option<OwnAddress> {
        self.introduction_of(id)?.address
    }

    /// The newest metadata layout that a member was last known to read; the oldest there is if it
    /// has not said.
    pub(crate) fn layout_of(&self, id: RaftId) -> u8 {
        self.introduction_of(id).map_or(LAYOUT_OLDEST, |introduction| introduction.layout)
    }

    fn introduction_of(&self, id: RaftId) -> Option<Introduction> {
        if id == self.shared.identity.id {
            return Some(self.shared.introduction.clone());
        }
        self.book().introduction(id).cloned()
    }

    /// Forgets what is known of everybody who is no member.
    pub(crate) fn retain(&self, is_member: impl Fn(RaftId) -> bool) {
        self.book().retain(is_member);
    }

    /// What this voter says of itself.
    pub(crate) fn greeting(&self) -> Greeting {
        let view = self.shared.machine.view();
        let Identity { id, storage, .. } = self.shared.identity;
        let membership = self.shared.machine.membership_index();
        Greeting { id, storage, cluster: view.cluster, lineage: view.lineage, membership }
    }

    /// Opens a connection to a member, outside the pool, at the first of its addresses where it
    /// answers. Otherwise returns the error of the most likely address.
    pub(crate) async fn connect(&self, member: &Member) -> Result<Connection, CallError> {
        let mut failure = None;
        for address in self.candidates(member) {
            match self.connect_at(member, &address).await {
                Ok(connection) => {
                    let mut book = self.book();
                    book.note_reached(member, address);
                    book.note_introduction(member.id, connection.introduction.as_ref());
                    return Ok(connection);
                }
                Err(error @ CallError::Refused { source: HelloRefusal::Halted { .. }, .. }) => {
                    failure = Some(error);
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.expect("a member has an address to try"))
    }

    async fn connect_at(&self, member: &Member, address: &str) -> Result<Connection, CallError> {
        let connection = self.greet(&member.name, address).await?;
        let view = self.shared.machine.view();
        check_identity(&view, member.id, &member.name, &connection.greeting)
            .map_err(|source| CallError::NotTheMember { name: member.name.clone(), source })?;
        Ok(connection)
    }

    /// Opens a connection to whoever has that name there, member or not.
    pub(crate) async fn greet(&self, name: &str, address: &str) -> Result<Connection, CallError> {
        let name = name.to_owned();
        if address.is_empty() {
            return Err(CallError::NoAddress { name });
        }
        match self.handshake(&name, address).await {
            Ok((stream, HelloAnswer::Welcome(greeting), introduction)) => {
                Ok(Connection { name, stream, greeting, introduction })
            }
            Ok((_, HelloAnswer::Refused(source), _)) => Err(CallError::Refused { name, source }),
            Err(source) => Err(CallError::Connect { name, address: address.to_owned(), source }),
        }
    }

    /// Takes two round trips, and each has the whole timeout.
    async fn handshake(
        &self,
        name: &str,
        address: &str,
    ) -> io::Result<(TcpStream, HelloAnswer, Option<Introduction>)> {
        let within = self.shared.connect_timeout;
        let mut stream = timeout(within, self.shared.resolver.connect(address)).await??;
        stream.set_nodelay(true)?;
        let hello = Hello {
            version: PROTOCOL_VERSION,
            from: self.shared.name.clone(),
            to: name.to_owned(),
            greeting: self.greeting(),
        };
        let answered = timeout(within, async {
            stream.write_all(&VOTER_MAGIC).await?;
            write_frame(&mut stream, &(&hello, &self.shared.introduction)).await?;
            read_answer(&mut stream).await
        });
        match answered.await? {
            Ok((answer, introduction)) => Ok((stream, answer, introduction)),
            Err(FrameError::Io { source }) if source.kind() == io::ErrorKind::UnexpectedEof => {
                Err(io::Error::new(source.kind(), "no voter answered: is it one's --listen?"))
            }
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Asks one question over a pooled connection.
    ///
    /// Whoever stops waiting, after `after` or earlier, loses the answer and not the connection: a voter that answers a
    /// little late would otherwise be greeted anew for each question, and hear none of them.
    pub(crate) async fn call(
        &self,
        member: &Member,
        request: Request,
        after: Duration,
    ) -> Result<Response, CallError> {
        match timeout(after, self.begin_call(member, request, after.max(self.patience()))).await {
            Ok(called) => called.map(|(response, _)| response),
            Err(_elapsed) => Err(CallError::TimedOut { name: member.name.clone(), after }),
        }
    }

    /// Sends one question over a pooled connection, which is given up if no answer comes within
    /// `patience`.
    pub(super) fn begin_call(&self, member: &Member, request: Request, patience: Duration) -> Call {
        let (peers, asked) = (self.clone(), member.clone());
        let asking = async move {
            let mut connection = match peers.take_idle(asked.id) {
                Some(connection) => connection,
                None => peers.connect(&asked).await?,
            };
            let answered = (connection.call(&request).await?, connection.run());
            peers.put_idle(asked.id, connection);
            Ok(answered)
        };
        let late = CallError::TimedOut { name: member.name.clone(), after: patience };
        let (peers, id) = (self.clone(), member.id);
        let task = tokio::spawn(async move {
            timeout(patience, asking).await.unwrap_or_else(|_elapsed| {
                // Whatever silenced this connection may have silenced the idle ones, and each would
                // cost as long again.
                peers.idle().remove(&id);
                Err(late)
            })
        });
        Call { name: member.name.clone(), task }
    }

    /// How long a connection is kept for an answer at least.
    pub(super) fn patience(&self) -> Duration {
        self.shared.connect_timeout * 2
    }

    /// How long to leave a voter alone that cannot be reached.
    pub(super) fn backoff(&self) -> Duration {
        self.shared.backoff
    }

    /// Drops all idle connections.
    pub(crate) fn close(&self) {
        self.idle().clear();
    }

    fn candidates(&self, member: &Member) -> Vec<String> {
        self.book().candidates(member, self.shared.machine.membership_index() == 0)
    }

    fn book(&self) -> MutexGuard<'_, AddressBook> {
        self.shared.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self, id: RaftId) -> Option<Connection> {
        let mut idle = self.idle();
        let connections = idle.get_mut(&id)?;
        std::iter::from_fn(|| connections.pop()).find(|connection| !connection.is_spent())
    }

    fn put_idle(&self, id: RaftId, connection: Connection) {
        let mut idle = self.idle();
        let connections = idle.entry(id).or_default();
        if connections.len() < IDLE_MAX {
            connections.push(connection);
        }
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<RaftId, Vec<Connection>>> {
        self.shared.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tells whether what a voter says of itself fits what is known of the member of that id and name.
pub(crate) fn check_identity(
    view: &crate::state::View,
    id: RaftId,
    name: &str,
    told: &Greeting,
) -> Result<(), HelloRefusal> {
    if let (Some(ours), Some(theirs)) = (view.cluster, told.cluster) {
        if ours != theirs {
            return Err(HelloRefusal::OtherCluster { cluster: ours });
        }
        if told.lineage < view.lineage {
            return Err(HelloRefusal::OlderLineage { lineage: view.lineage });
        }
    }
    let is_known_disk = if is_founder(id) {
        view.voter_storage(name).is_none_or(|known| known == told.storage)
    } else {
        id == id_of_disk(told.storage)
    };
    if is_known_disk { Ok(()) } else { Err(HelloRefusal::OtherStorage { name: name.to_owned() }) }
}
