//! A node without an engine: registers, takes pushes, renews its lease and keeps account of it.
//!
//! What tests and benches put on voters by the thousand. It chooses voters and pauses as real nodes do.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::agent::session::connect::{self, LinkError};
use crate::agent::session::lease::patience_of;
use crate::agent::session::voter_choice::VoterChoice;
use crate::net::backoff::Backoff;
use crate::role::Timings;
use crate::stop_flag::raised;
use crate::wire::WireError;
use crate::wire::frame::{MESSAGE_BYTES_MAX, RENEWAL_BYTES_MAX, read_frame, receive, send, within};
use crate::wire::hello::{Hello, Lane};
use crate::wire::resolver::Resolver;
use crate::wire::session::{
    FromNode, FromVoter, Leader, Registered, Registration, RegistrationRefusal, Renewal,
    RenewalAnswer, RenewalOutcome,
};

/// One simulated node.
#[derive(Clone, Debug)]
pub struct SimulatedNode {
    /// Its name, unique in the cluster.
    pub name: String,
    /// Which run of it this is, from 1; a run that was declared gone is followed by the next.
    pub incarnation: u64,
    /// The voters, `host:port`.
    pub sidecars: Vec<String>,
    /// The clock values of the cluster.
    pub timings: Timings,
}

/// What became of the lease of one node.
#[derive(Clone, Debug, Default)]
pub struct LeaseAccount {
    /// How long each renewal took from its sending to its answer.
    pub renewals: Vec<Duration>,
    /// How often the lease had run out before it was renewed.
    pub lapses: u64,
    /// How often the run was declared gone.
    pub declared_gone: u64,
    /// Registrations that were admitted.
    pub sessions: u64,
    /// Until when the last lease may be used.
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
    /// Keeps a session with whoever leads until `stopping` says so, and returns the account.
    pub async fn run(self, mut stopping: watch::Receiver<bool>) -> LeaseAccount {
        let mut account = LeaseAccount::default();
        let resolver = Resolver::default();
        let start = fastrand::usize(..self.sidecars.len().max(1));
        let mut voters = VoterChoice::new(self.sidecars.clone(), start);
        let mut backoff = Backoff::new(self.timings.renew);
        let mut incarnation = self.incarnation;
        while let Some(voter) = voters.next() {
            let sessions_before = account.sessions;
            let ended = tokio::select! {
                ended = self.session(&resolver, &voter, incarnation, &mut account) => ended,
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
                    voters.fell_silent(&voter);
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
        resolver: &Resolver,
        voter: &str,
        incarnation: u64,
        account: &mut LeaseAccount,
    ) -> Result<End, LinkError> {
        let name = self.name.clone();
        let hello = Hello { lane: Lane::Control, cluster: None, name, node: None, incarnation };
        let patience = self.timings.lease / 4;
        let (mut control, welcome) = connect::open(resolver, voter, &hello, patience).await?;
        let sent = Instant::now();
        send(&mut control, &FromNode::Register(self.registration(incarnation))).await?;
        let answering = receive(&mut control, MESSAGE_BYTES_MAX);
        let answer = within(self.timings.lease / 2, answering).await?;
        let registered: Registered = match answer {
            FromVoter::Registered(registered) => registered,
            FromVoter::NotLeading(not_leading) => return Ok(End::NotLeading(not_leading.leader)),
            FromVoter::Refused(RegistrationRefusal::DeclaredGone) => return Ok(End::DeclaredGone),
            FromVoter::Refused(_)
            | FromVoter::Push(_)
            | FromVoter::Promise(_)
            | FromVoter::Peers(_)
            | FromVoter::Describe(_)
            | FromVoter::Remove(_)
            | FromVoter::Deleted(_) => return Ok(End::Lost),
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
            ..hello
        };
        let patience = patience_of(self.timings.lease, self.timings.renew);
        let (mut lane, _) = connect::open(resolver, voter, &hello, patience).await?;
        tokio::select! {
            ended = take_pushes(control) => Err(ended.into()),
            ended = self.renew(&mut lane, patience, account) => Ok(ended?),
        }
    }

    fn registration(&self, incarnation: u64) -> Registration {
        Registration {
            name: self.name.clone(),
            incarnation,
            storage_id: u128::from(crc32fast::hash(self.name.as_bytes())),
            data_address: "127.0.0.1:1".to_owned(),
            admin_address: "127.0.0.1:2".to_owned(),
            rack: String::new(),
        }
    }

    async fn renew(
        &self,
        lane: &mut TcpStream,
        patience: Duration,
        account: &mut LeaseAccount,
    ) -> Result<End, WireError> {
        let mut was_put_off = false;
        for sequence in 1.. {
            let sent = Instant::now();
            let (applied, load) = Default::default();
            let renewal = Renewal { sequence, applied, shards: Vec::new(), load };
            send(lane, &renewal).await?;
            let answer: RenewalAnswer = within(patience, receive(lane, RENEWAL_BYTES_MAX)).await?;
            match answer.outcome {
                RenewalOutcome::Renewed { lease_us, .. } => {
                    was_put_off = false;
                    account.renewals.push(sent.elapsed());
                    account.use_lease(sent, lease_us);
                }
                RenewalOutcome::Later if !was_put_off => {
                    was_put_off = true;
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

/// Reads pushes as fast as they come and drops them; returns why they ended.
async fn take_pushes(mut control: TcpStream) -> WireError {
    loop {
        match read_frame(&mut control, MESSAGE_BYTES_MAX).await {
            Ok(Some(_push)) => {}
            Ok(None) => return WireError::Closed,
            Err(error) => return error,
        }
    }
}
