//! Pooled connections to the other voters. Each starts with a handshake and carries one request at
//! a time.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::OLDEST_PEER_LAYOUT;
use palisade_sidecar_metadata::wire::connector::Connector;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

use super::addresses::{AddressBook, Reached};
use super::directory::Identity;
use super::frame::{FRAME_BYTES_MAX, FrameError, read_frame, write_frame};
use super::hello::{Introduction, OwnAddress, read_answer};
use super::message::{
    Greeting, Hello, HelloRefusal, PROTOCOL_VERSION, PeerReport, PingDetails, Request, Response,
    VOTER_MAGIC,
};
use super::state_machine::StateMachine;
use super::types::{Member, RaftId, id_of_storage, is_founder};

/// The maximum number of idle connections to one voter.
const IDLE_MAX: usize = 8;

/// An error from a call to another voter.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// Nothing was sent.
    #[error("{name} at {address} cannot be reached: {source}")]
    Connect { name: String, address: String, source: io::Error },
    /// Nothing was sent.
    #[error("{name} refuses this voter: {source}")]
    Refused { name: String, source: HelloRefusal },
    /// Nothing was sent: the process at the address is not the intended member.
    #[error("{name} has a different identity than before: {source}")]
    NotTheMember { name: String, source: HelloRefusal },
    /// Nothing was sent.
    #[error("no address of voter {name:?} is known")]
    NoAddress { name: String },
    /// The request may have arrived.
    #[error("the connection to {name} was lost: {source}")]
    Lost { name: String, source: FrameError },
    /// The request may have arrived.
    #[error("{name} did not answer in {after:?}")]
    TimedOut { name: String, after: Duration },
    /// The response does not match the request.
    #[error("{name} sent an unexpected response")]
    Unfitting { name: String },
    /// The request has arrived.
    #[error("{name} lacks entries that it has acknowledged")]
    RolledBack { name: String },
    /// Nothing was sent.
    #[error("this voter has permanently stopped voting")]
    Halted,
}

impl CallError {
    /// Returns whether the request may have arrived.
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
    stream: Stream,
    /// The identity that the voter presented.
    pub(crate) greeting: Greeting,
    pub(crate) introduction: Introduction,
}

impl Connection {
    /// Returns the run id of the peer's process.
    pub(crate) fn run(&self) -> Uuid {
        self.introduction.run
    }

    pub(crate) async fn ping(
        &mut self,
        report: PeerReport,
    ) -> Result<(PeerReport, PingDetails), CallError> {
        match self.call(&Request::Inquire(report)).await? {
            Response::Inquire(report, details) => Ok((report, *details)),
            _ => Err(CallError::Unfitting { name: self.name.clone() }),
        }
    }

    /// Sends one request and reads its response. The connection is unusable after an error.
    pub(crate) async fn call(&mut self, request: &Request) -> Result<Response, CallError> {
        let answered = async {
            write_frame(&mut self.stream, request).await?;
            read_frame(&mut self.stream, FRAME_BYTES_MAX).await
        };
        answered.await.map_err(|source| CallError::Lost { name: self.name.clone(), source })
    }

    /// Waits until the peer closes the connection. A peer never sends unsolicited data.
    pub(crate) async fn closed(&self) {
        self.stream.interrupted().await;
    }

    /// Returns whether the peer has closed the connection or sent unsolicited data.
    fn is_closed(&self) -> bool {
        self.stream.is_interrupted()
    }
}

/// A request in flight. It resolves to the response and the responder's run id. Dropping it
/// discards the response but does not cancel the request.
#[derive(Debug)]
pub(super) struct Call {
    name: String,
    task: JoinHandle<Result<(Response, Uuid), CallError>>,
}

impl Future for Call {
    type Output = Result<(Response, Uuid), CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.task.poll_unpin(context).map(|joined| {
            joined.unwrap_or_else(|ended| {
                let source = FrameError::from(io::Error::other(ended));
                Err(CallError::Lost { name: self.name.clone(), source })
            })
        })
    }
}

/// The connection pool to the other voters. Clones share it.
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
    connector: Connector,
    connect_timeout: Duration,
    backoff: Duration,
    idle: Mutex<HashMap<RaftId, Vec<Connection>>>,
}

impl Peers {
    /// `addresses` come from `--peers`. For founders they take precedence over the membership's
    /// addresses.
    pub(crate) fn new(
        identity: Identity,
        machine: StateMachine,
        addresses: BTreeMap<String, String>,
        own_address: Option<OwnAddress>,
        connector: Connector,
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
            connector,
            connect_timeout,
            backoff,
            idle,
        };
        Peers { shared: Arc::new(shared) }
    }

    /// Returns a member's most likely address.
    pub(crate) fn address_of(&self, member: &Member) -> String {
        self.candidates(member).swap_remove(0)
    }

    /// Returns the address at which a member last responded.
    pub(crate) fn reached(&self, id: RaftId) -> Option<Reached> {
        self.book().reached(id).cloned()
    }

    /// Returns this process's introduction.
    pub(crate) fn introduction(&self) -> &Introduction {
        &self.shared.introduction
    }

    /// Records a member's introduction.
    pub(crate) fn note_introduction(&self, id: RaftId, introduction: &Introduction) {
        self.book().note_introduction(id, introduction);
    }

    /// Returns the address at which a member, possibly this voter, believes it is reachable.
    pub(crate) fn introduced_address(&self, id: RaftId) -> Option<OwnAddress> {
        self.introduction_of(id)?.address
    }

    /// Returns the newest metadata layout that a member is known to read, or the oldest supported
    /// layout if it has not said.
    pub(crate) fn layout_of(&self, id: RaftId) -> u8 {
        self.introduction_of(id).map_or(OLDEST_PEER_LAYOUT, |introduction| introduction.layout)
    }

    pub(crate) fn introduction_of(&self, id: RaftId) -> Option<Introduction> {
        if id == self.shared.identity.id {
            return Some(self.shared.introduction.clone());
        }
        self.book().introduction(id).cloned()
    }

    /// Forgets every voter that is no longer a member.
    pub(crate) fn retain(&self, is_member: impl Fn(RaftId) -> bool) {
        self.book().retain(is_member);
    }

    /// Returns the identity that this voter presents.
    pub(crate) fn greeting(&self) -> Greeting {
        let view = self.shared.machine.view();
        let Identity { id, storage, .. } = self.shared.identity;
        let membership = self.shared.machine.membership_index();
        Greeting { id, storage, cluster: view.cluster, lineage: view.lineage, membership }
    }

    /// Opens an unpooled connection to a member, at the first of its addresses that works. If none
    /// works, returns the error of the most likely address.
    pub(crate) async fn connect(&self, member: &Member) -> Result<Connection, CallError> {
        let mut failure = None;
        for address in self.candidates(member) {
            match self.connect_at(member, &address).await {
                Ok(connection) => {
                    let mut book = self.book();
                    book.note_reached(member, address);
                    book.note_introduction(member.id, &connection.introduction);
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

    /// Opens a connection to the voter `name` at `address`, without checking its membership.
    pub(crate) async fn greet(&self, name: &str, address: &str) -> Result<Connection, CallError> {
        let name = name.to_owned();
        if address.is_empty() {
            return Err(CallError::NoAddress { name });
        }
        match self.handshake(&name, address).await {
            Ok((stream, Ok((greeting, introduction)))) => {
                Ok(Connection { name, stream, greeting, introduction })
            }
            Ok((_, Err(source))) => Err(CallError::Refused { name, source }),
            Err(source) => Err(CallError::Connect { name, address: address.to_owned(), source }),
        }
    }

    /// Connecting, which includes TLS, and the hello each get the full timeout.
    async fn handshake(
        &self,
        name: &str,
        address: &str,
    ) -> io::Result<(Stream, Result<(Greeting, Introduction), HelloRefusal>)> {
        let within = self.shared.connect_timeout;
        let mut stream = timeout(within, self.shared.connector.connect(address)).await??;
        stream.check_server(name)?;
        let hello = Hello {
            version: PROTOCOL_VERSION,
            from: self.shared.name.clone(),
            to: name.to_owned(),
            greeting: self.greeting(),
        };
        let answered = timeout(within, async {
            // A second write could fail before the alert that refuses a certificate is read.
            let mut writer = BufWriter::new(&mut stream);
            writer.write_all(&VOTER_MAGIC).await?;
            write_frame(&mut writer, &(&hello, &self.shared.introduction)).await?;
            read_answer(&mut stream).await
        });
        match answered.await? {
            Ok(answer) => Ok((stream, answer)),
            Err(FrameError::Io { source }) if source.kind() == io::ErrorKind::UnexpectedEof => {
                Err(io::Error::new(
                    source.kind(),
                    "no voter answered: is this a voter's --listen address?",
                ))
            }
            Err(FrameError::Io { source }) => Err(source),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Sends one request over a pooled connection, and waits up to `after` for the response.
    ///
    /// A caller that times out or cancels loses the response but not the connection. Otherwise a
    /// slightly slow voter would get a new handshake for each request, and never receive one.
    pub(crate) async fn call(
        &self,
        member: &Member,
        request: Request,
        after: Duration,
    ) -> Result<Response, CallError> {
        match timeout(after, self.begin_call(member, request, after.max(self.response_timeout())))
            .await
        {
            Ok(called) => called.map(|(response, _)| response),
            Err(_elapsed) => Err(CallError::TimedOut { name: member.name.clone(), after }),
        }
    }

    /// Sends one request over a pooled connection, which is closed if no response arrives within
    /// `response_timeout`.
    pub(super) fn begin_call(
        &self,
        member: &Member,
        request: Request,
        response_timeout: Duration,
    ) -> Call {
        let peers = self.clone();
        let asked = member.clone();
        let asking = async move {
            let mut connection = match peers.take_idle(asked.id) {
                Some(connection) => connection,
                None => peers.connect(&asked).await?,
            };
            let answered = (connection.call(&request).await?, connection.run());
            peers.put_idle(asked.id, connection);
            Ok(answered)
        };
        let late = CallError::TimedOut { name: member.name.clone(), after: response_timeout };
        let peers = self.clone();
        let id = member.id;
        let task = tokio::spawn(async move {
            timeout(response_timeout, asking).await.unwrap_or_else(|_elapsed| {
                // The idle connections may be dead too, and each would cost another timeout.
                peers.idle().remove(&id);
                Err(late)
            })
        });
        Call { name: member.name.clone(), task }
    }

    /// Returns the minimum time for which a connection waits for a response.
    pub(super) fn response_timeout(&self) -> Duration {
        self.shared.connect_timeout * 2
    }

    /// Returns the delay before retrying an unreachable voter.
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
        std::iter::from_fn(|| connections.pop()).find(|connection| !connection.is_closed())
    }

    fn put_idle(&self, id: RaftId, connection: Connection) {
        let mut idle = self.idle();
        let connections = idle.entry(id).or_default();
        if connections.len() < IDLE_MAX {
            connections.push(connection);
        }
    }

    fn idle(&self) -> MutexGuard<'_, HashMap<RaftId, Vec<Connection>>> {
        self.shared.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks a voter's greeting against what is known of the member with that id and name.
pub(crate) fn check_identity(
    view: &palisade_sidecar_metadata::state::View,
    id: RaftId,
    name: &str,
    presented: &Greeting,
) -> Result<(), HelloRefusal> {
    if let (Some(ours), Some(theirs)) = (view.cluster, presented.cluster) {
        if ours != theirs {
            return Err(HelloRefusal::OtherCluster { cluster: ours });
        }
        if presented.lineage < view.lineage {
            return Err(HelloRefusal::OlderLineage { lineage: view.lineage });
        }
    }
    let is_known_disk = if is_founder(id) {
        view.voter_storage(name).is_none_or(|known| known == presented.storage)
    } else {
        id == id_of_storage(presented.storage)
    };
    if is_known_disk { Ok(()) } else { Err(HelloRefusal::OtherStorage { name: name.to_owned() }) }
}
