//! openraft's network interface, which also blocks the messages that must not be sent.

use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};

use super::appends::Appends;
use super::followers::Followers;
use super::halt::Halt;
use super::log_store::LogStore;
use super::message::{Request, Response};
use super::peer::{CallError, Peers};
use super::types::{Member, RaftId, TypeConfig, VoterNode};

/// Creates a [`VoterNetwork`] for each other voter.
#[derive(Debug)]
pub(crate) struct Network {
    peers: Peers,
    log: LogStore,
    followers: Followers,
    halt: Halt,
}

impl Network {
    /// `log` holds this voter's vote.
    pub(crate) fn new(peers: Peers, log: LogStore, followers: Followers, halt: Halt) -> Network {
        Network { peers, log, followers, halt }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = VoterNetwork;

    async fn new_client(&mut self, target: RaftId, node: &VoterNode) -> VoterNetwork {
        let VoterNode { name, address } = node.clone();
        let member = Member { id: target, name, address };
        VoterNetwork {
            appends: Appends::new(self.peers.clone(), self.followers.clone(), member.clone()),
            peers: self.peers.clone(),
            log: self.log.clone(),
            followers: self.followers.clone(),
            halt: self.halt.clone(),
            member,
        }
    }
}

/// The RPC client for one voter.
#[derive(Debug)]
pub(crate) struct VoterNetwork {
    peers: Peers,
    log: LogStore,
    followers: Followers,
    halt: Halt,
    member: Member,
    appends: Appends,
}

type RpcError<E> = RPCError<RaftId, VoterNode, E>;

impl VoterNetwork {
    async fn call<E: std::error::Error>(
        &self,
        request: Request,
        action: openraft::RPCTypes,
        option: &RPCOption,
    ) -> Result<Response, RpcError<E>> {
        self.check_not_halted().map_err(|error| self.failed(&error, action, option))?;
        let called = self.peers.call(&self.member, request, option.hard_ttl()).await;
        called.map_err(|error| self.failed(&error, action, option))
    }

    /// The Raft core of a halted voter keeps running, and may believe that it is the leader. None
    /// of its messages may leave the process.
    fn check_not_halted(&self) -> Result<(), CallError> {
        self.halt.reason().map_or(Ok(()), |_| Err(CallError::Halted))
    }

    fn failed<E: std::error::Error>(
        &self,
        error: &CallError,
        action: openraft::RPCTypes,
        option: &RPCOption,
    ) -> RpcError<E> {
        match error {
            CallError::TimedOut { .. } => self.timed_out(action, option),
            // openraft retries at once after a network error, and backs off only for `Unreachable`.
            error => RPCError::Unreachable(Unreachable::new(error)),
        }
    }

    fn timed_out<E: std::error::Error>(
        &self,
        action: openraft::RPCTypes,
        option: &RPCOption,
    ) -> RpcError<E> {
        let id = self.member.id;
        let target = self.member.id;
        RPCError::Timeout(Timeout { action, id, target, timeout: option.hard_ttl() })
    }

    fn remote<E: std::error::Error>(&self, source: E) -> RpcError<E> {
        RPCError::RemoteError(RemoteError::new(self.member.id, source))
    }

    fn unexpected_response<E: std::error::Error>(&self) -> RpcError<E> {
        let error = CallError::Unfitting { name: self.member.name.clone() };
        RPCError::Network(NetworkError::new(&error))
    }
}

impl RaftNetwork<TypeConfig> for VoterNetwork {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftId>, RpcError<RaftError<RaftId>>> {
        // A former leader retries undelivered entries forever if they have since been purged,
        // because openraft sends a heartbeat in their place. A voter that knows no later leader
        // would then consider the former leader alive, and never vote again.
        if let Some(later) = self.log.vote().filter(|own| *own > rpc.vote) {
            return Ok(AppendEntriesResponse::HigherVote(later));
        }
        let action = openraft::RPCTypes::AppendEntries;
        self.check_not_halted().map_err(|error| self.failed(&error, action, &option))?;
        match self.appends.append(rpc).await {
            Ok(Some(answer)) => answer.map_err(|error| self.remote(error)),
            Ok(None) => Err(self.timed_out(action, &option)),
            Err(error) => Err(self.failed(&error, action, &option)),
        }
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<RaftId>, RpcError<RaftError<RaftId, InstallSnapshotError>>>
    {
        let action = openraft::RPCTypes::InstallSnapshot;
        let vote = rpc.vote;
        let completes = rpc.meta.last_log_id.filter(|_| rpc.done);
        let answer = match self.call(Request::Snapshot(rpc), action, &option).await? {
            Response::Snapshot(answer) => answer.map_err(|error| self.remote(error))?,
            _ => return Err(self.unexpected_response()),
        };
        if let Some(last) = completes.filter(|_| answer.vote == vote) {
            self.followers.note_acknowledged(vote, self.member.id, last.index);
        }
        Ok(answer)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<RaftId>,
        option: RPCOption,
    ) -> Result<VoteResponse<RaftId>, RpcError<RaftError<RaftId>>> {
        match self.call(Request::Vote(rpc), openraft::RPCTypes::Vote, &option).await? {
            Response::Vote(answer) => answer.map_err(|error| self.remote(error)),
            _ => Err(self.unexpected_response()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(self.peers.backoff()))
    }
}
