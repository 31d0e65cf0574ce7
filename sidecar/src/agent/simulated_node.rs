//! A node without an engine. It registers, discards pushes, renews its lease and keeps lease
//! statistics.
//!
//! Tests and benchmarks run thousands of them against the voters. It chooses voters and backs off
//! like a real node.

use std::time::Duration;

use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::net::backoff::Backoff;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::DirectoryHistory;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::timings::Timings;
use palisade_sidecar_metadata::wire::connector::Connector;
use palisade_sidecar_metadata::wire::frame::{
    MESSAGE_BYTES_MAX, RENEWAL_BYTES_MAX, read_frame, receive, send, within,
};
use palisade_sidecar_metadata::wire::hello::{Hello, Lane};
use palisade_sidecar_metadata::wire::session::{
    FromNode, FromVoter, Leader, Registered, Registration, RegistrationRefusal, Renewal,
    RenewalAnswer, RenewalOutcome,
};
use palisade_sidecar_metadata::wire::{NEWEST_VERSION, WireError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::agent::session::connect::{self, ConnectError};
use crate::agent::session::lease::renewal_timeout;
use crate::agent::session::voter_choice::VoterChoice;

/// One simulated node.
#[derive(Clone, Debug)]
pub struct SimulatedNode {
    /// The node's name, unique in the cluster.
    pub name: String,
    /// The first incarnation, from 1. It rises each time that the node is declared gone.
    pub incarnation: u64,
    /// The voters, `host:port`.
    pub sidecars: Vec<String>,
    /// The cluster's timeouts.
    pub timings: Timings,
}

/// The lease statistics of one node.
#[derive(Clone, Debug, Default)]
pub struct LeaseAccount {
    /// The round-trip time of each renewal.
    pub renewals: Vec<Duration>,
    /// How often the lease expired before it was renewed.
    pub lapses: u64,
    /// How often the node was declared gone.
    pub declared_gone: u64,
    /// The number of accepted registrations.
    pub sessions: u64,
    /// When the last lease expires.
    usable_until: Option<Instant>,
}

/// How a session ended.
enum End {
    /// Try the next voter.
    Lost,
    NotLeading(Option<Leader>),
    DeclaredGone,
}

impl SimulatedNode {
    /// Keeps a session with the leader until `stopping` is set, and returns the statistics.
    pub async fn run(self, mut stopping: watch::Receiver<bool>) -> LeaseAccount {
        let mut account = LeaseAccount::default();
        let connector = Connector::default();
        let start = fastrand::usize(..self.sidecars.len().max(1));
        let mut voters = VoterChoice::new(self.sidecars.clone(), start);
        let mut backoff = Backoff::new(self.timings.renew);
        let mut incarnation = self.incarnation;
        while let Some(voter) = voters.next() {
            let sessions_before = account.sessions;
            let ended = tokio::select! {
                ended = self.session(&connector, &voter, incarnation, &mut account) => ended,
                () = raised(&mut stopping) => break,
            };
            if account.sessions > sessions_before {
                backoff.reset();
                voters.succeeded(&voter);
            }
            let is_hinted = match ended {
                Ok(End::NotLeading(Some(leader))) => voters.follow(leader.address),
                Ok(End::DeclaredGone) => {
                    account.declared_gone += 1;
                    incarnation += 1;
                    false
                }
                Ok(End::NotLeading(None)) => {
                    voters.failed();
                    false
                }
                Ok(End::Lost) | Err(_) => {
                    voters.mark_silent(&voter);
                    false
                }
            };
            if !is_hinted {
                sleep(backoff.next(fastrand::f64())).await;
            }
        }
        account.note_time(Instant::now());
        account
    }

    async fn session(
        &self,
        connector: &Connector,
        voter: &str,
        incarnation: u64,
        account: &mut LeaseAccount,
    ) -> Result<End, ConnectError> {
        let name = self.name.clone();
        let hello = Hello { lane: Lane::Control, cluster: None, name, node: None, incarnation };
        let timeout = self.timings.lease / 4;
        let (mut control, welcome) = connect::open(connector, voter, &hello, timeout).await?;
        let sent = Instant::now();
        send(&mut control, &FromNode::Register(self.registration(incarnation))).await?;
        let answering = receive(&mut control, MESSAGE_BYTES_MAX);
        let answer = within(self.timings.lease / 2, answering).await?;
        let registered: Registered = match answer {
            FromVoter::Registered(registered) => registered,
            FromVoter::NotLeading(not_leading) => return Ok(End::NotLeading(not_leading.leader)),
            FromVoter::Refused(RegistrationRefusal::DeclaredGone) => return Ok(End::DeclaredGone),
            _ => return Ok(End::Lost),
        };
        account.sessions += 1;
        if registered.lease_at.is_some() {
            account.use_lease(sent, registered.lease_us);
        }
        send(&mut control, &FromNode::Failed(Vec::new())).await?;
        let hello = Hello {
            lane: Lane::Lease,
            cluster: Some(welcome.cluster),
            node: Some(registered.node),
            incarnation: registered.incarnation,
            ..hello
        };
        let timeout = renewal_timeout(self.timings.lease, self.timings.renew);
        let (mut lane, _) = connect::open(connector, voter, &hello, timeout).await?;
        tokio::select! {
            ended = take_pushes(control) => Err(ended.into()),
            ended = self.renew(&mut lane, timeout, account) => Ok(ended?),
        }
    }

    fn registration(&self, incarnation: u64) -> Registration {
        let storage_id = u128::from(crc32fast::hash(self.name.as_bytes()));
        Registration {
            name: self.name.clone(),
            incarnation,
            storage_id,
            data_address: "127.0.0.1:1".to_owned(),
            admin_address: "127.0.0.1:2".to_owned(),
            rack: String::new(),
            // Every run of a simulated node counts as the same start of its process.
            history: DirectoryHistory::new(StorageId(storage_id), 1),
            host: String::new(),
            version: NEWEST_VERSION,
        }
    }

    async fn renew(
        &self,
        lane: &mut Stream,
        timeout: Duration,
        account: &mut LeaseAccount,
    ) -> Result<End, WireError> {
        let mut was_deferred = false;
        for sequence in 1.. {
            let sent = Instant::now();
            let (applied, load) = Default::default();
            let renewal = Renewal { sequence, applied, shards: Vec::new(), load };
            send(lane, &renewal).await?;
            let answer: RenewalAnswer = within(timeout, receive(lane, RENEWAL_BYTES_MAX)).await?;
            match answer.outcome {
                RenewalOutcome::Renewed { lease_us, .. } => {
                    was_deferred = false;
                    account.renewals.push(sent.elapsed());
                    account.use_lease(sent, lease_us);
                }
                RenewalOutcome::Later if !was_deferred => {
                    was_deferred = true;
                    continue;
                }
                RenewalOutcome::NotLeading(not_leading) => {
                    return Ok(End::NotLeading(not_leading.leader));
                }
                RenewalOutcome::NotRegistered | RenewalOutcome::Later => return Ok(End::Lost),
                RenewalOutcome::DeclaredGone => return Ok(End::DeclaredGone),
            }
            sleep(self.timings.renew.saturating_sub(sent.elapsed())).await;
        }
        Ok(End::Lost)
    }
}

impl LeaseAccount {
    fn use_lease(&mut self, sent: Instant, lease_us: u64) {
        self.note_time(Instant::now());
        self.usable_until = Some(sent + Duration::from_micros(lease_us));
    }

    fn note_time(&mut self, now: Instant) {
        if self.usable_until.take().is_some_and(|until| until < now) {
            self.lapses += 1;
        }
    }
}

/// Reads and discards pushes, and returns the error that ended the connection.
async fn take_pushes(mut control: Stream) -> WireError {
    loop {
        match read_frame(&mut control, MESSAGE_BYTES_MAX).await {
            Ok(Some(_push)) => {}
            Ok(None) => return WireError::Closed,
            Err(error) => return error,
        }
    }
}
