//! What the coordinator knows of one transactional id, and the rules that change it. No I/O.
//!
//! | bytes | field, little-endian |
//! |---|---|
//! | 8, 2 | the session: producer id, epoch |
//! | 8, 4 | the last transaction: producer id, number |
//! | 1 | phase: 0 idle, 1 open, 2 committing, 3 aborting, 4 committed, 5 aborted |
//! | 8, 2, 1 | the previous session, and its end: 0 none, 1 commit, 2 abort, 3 timeout, 4 restart |
//! | 8, 8 | the timeout, and when the last transaction or session began, in microseconds |
//! | rest | the user |

use std::time::Duration;

use bytes::{Buf, BufMut};
use palisade_engine_format::WallTime;
use palisade_engine_format::transaction::{Decision, TransactionId};

use super::TransactionError;

/// After this epoch, a producer gets a new id. Source: Kafka, whose epochs are `i16`s.
const EPOCH_LAST: u16 = i16::MAX as u16 - 1;

/// Identifies a producer to its coordinator. A new session fences the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Session {
    /// The producer id of its batches, from 1 to 2^62.
    pub producer: u64,
    /// The producer epoch of its batches, below 2^15.
    pub epoch: u16,
}

impl Session {
    /// Names the session that a client has sent.
    #[must_use]
    pub fn new(producer: u64, epoch: u16) -> Session {
        Session { producer, epoch }
    }
}

/// How far a producer's last transaction has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Phase {
    /// The producer has begun no transaction since it started.
    Idle,
    /// The transaction is undecided.
    Open,
    /// The transaction is decided, and its participants are being told.
    Ending(Decision),
    /// All participants have applied the decision.
    Ended(Decision),
}

const PHASES: [Phase; 6] = [
    Phase::Idle,
    Phase::Open,
    Phase::Ending(Decision::Commit),
    Phase::Ending(Decision::Abort),
    Phase::Ended(Decision::Commit),
    Phase::Ended(Decision::Abort),
];

/// Why a session was followed by the next one of the same producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Succession {
    Decided(Decision),
    Expired,
    Restarted,
}

const SUCCESSIONS: [Option<Succession>; 5] = [
    None,
    Some(Succession::Decided(Decision::Commit)),
    Some(Succession::Decided(Decision::Abort)),
    Some(Succession::Expired),
    Some(Succession::Restarted),
];

/// What a request may do to a transaction's participants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joining {
    /// The transaction must be open and have them.
    Verify,
    /// The transaction must be open.
    Extend,
    /// The transaction begins unless it is open.
    Begin,
}

/// Whether a producer keeps its session from one transaction to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionRule {
    /// As in Kafka before KIP-890. A late request can then reach the next transaction.
    KeepSession,
    /// The end of a transaction fences its late requests.
    NewSession,
    /// Like `NewSession`, but a transaction without participants cannot commit, as in Kafka. Java's
    /// producer can send its commit ahead of its records, and must then not be told of a success.
    NewSessionUnlessEmpty,
}

/// The answer to a request to end a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The decision that holds, which an earlier request may have made.
    pub decision: Decision,
    /// The timeout has aborted the transaction.
    pub has_expired: bool,
    /// The session for the next transaction.
    pub next: Session,
}

/// The inputs of a rule that do not come from the request.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) now: WallTime,
    /// A producer id that was never used.
    pub(super) fresh_producer: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) session: Session,
    pub(super) transaction: TransactionId,
    pub(super) phase: Phase,
    /// It lets a retry of the request that ended that session get the same answer.
    previous: Option<(Session, Succession)>,
    pub(super) timeout: Duration,
    pub(super) since: WallTime,
    pub(super) user: String,
}

impl Record {
    pub(super) fn new(user: String, timeout: Duration, moment: Moment) -> Record {
        Record {
            session: Session::new(moment.fresh_producer, 0),
            transaction: TransactionId::new(moment.fresh_producer, 0),
            phase: Phase::Idle,
            previous: None,
            timeout,
            since: moment.now,
            user,
        }
    }

    /// Starts a new session, and aborts the open transaction. A producer that restarts itself names
    /// its `own` session, and cannot come back once it was fenced.
    pub(super) fn restart(
        &mut self,
        own: Option<Session>,
        timeout: Duration,
        moment: Moment,
    ) -> Result<(), TransactionError> {
        match own.map(|own| (own, self.succession_of(own))) {
            Some((_, Some(Succession::Restarted))) => return Ok(()),
            Some((own, None)) if own != self.session => return Err(TransactionError::Fenced),
            _ => {}
        }
        self.phase = match self.phase {
            Phase::Open => Phase::Ending(Decision::Abort),
            Phase::Ending(decision) => Phase::Ending(decision),
            Phase::Idle | Phase::Ended(_) => Phase::Idle,
        };
        self.advance(moment);
        self.previous = own.map(|own| (own, Succession::Restarted));
        self.timeout = timeout;
        if !self.is_unfinished() {
            self.since = moment.now;
        }
        Ok(())
    }

    /// Checks a request to join participants. The caller has waited for an ending transaction.
    pub(super) fn join(
        &mut self,
        session: Session,
        joining: Joining,
        now: WallTime,
    ) -> Result<(), TransactionError> {
        if session != self.session {
            return Err(match self.succession_of(session) {
                Some(Succession::Expired) => TransactionError::Expired,
                Some(_) => TransactionError::NotOpen,
                None => TransactionError::Fenced,
            });
        }
        match (self.phase, joining) {
            (Phase::Open, _) => {}
            (Phase::Idle | Phase::Ended(_), Joining::Begin) => {
                // The numbers of one producer id must not wrap.
                let number = self.transaction.number.checked_add(1);
                let number = number.ok_or(TransactionError::Fenced)?;
                self.transaction = TransactionId::new(session.producer, number);
                self.phase = Phase::Open;
                self.since = now;
            }
            _ => return Err(TransactionError::NotOpen),
        }
        Ok(())
    }

    /// Decides the open transaction, or repeats the answer that a retry has missed.
    pub(super) fn decide(
        &mut self,
        session: Session,
        wanted: Decision,
        renewal: SessionRule,
        moment: Moment,
    ) -> Result<Outcome, TransactionError> {
        let mut has_expired = false;
        let decision = match (self.succession_of(session), self.phase, renewal) {
            (Some(Succession::Decided(decision)), ..) => decision,
            (Some(Succession::Expired), ..) => {
                has_expired = true;
                Decision::Abort
            }
            _ if session != self.session => return Err(TransactionError::Fenced),
            (_, Phase::Idle, SessionRule::KeepSession) => return Err(TransactionError::NotOpen),
            (_, Phase::Ending(decision) | Phase::Ended(decision), SessionRule::KeepSession) => {
                decision
            }
            (_, phase, SessionRule::NewSessionUnlessEmpty)
                if phase != Phase::Open && wanted == Decision::Commit =>
            {
                return Err(TransactionError::NotOpen);
            }
            // A transaction that has not begun here ends too, so that a late request cannot.
            _ => {
                if self.phase == Phase::Open {
                    self.phase = Phase::Ending(wanted);
                }
                if renewal != SessionRule::KeepSession {
                    self.advance(moment);
                    self.previous = Some((session, Succession::Decided(wanted)));
                }
                wanted
            }
        };
        Ok(Outcome { decision, has_expired, next: self.session })
    }

    /// Returns how long ago the last transaction or session began. A clock that has jumped back
    /// counts too, or the transaction could stay open for as long as the jump.
    pub(super) fn age(&self, now: WallTime) -> Duration {
        Duration::from_micros(now.0.abs_diff(self.since.0))
    }

    pub(super) fn is_overdue(&self, now: WallTime) -> bool {
        self.phase == Phase::Open && self.age(now) >= self.timeout
    }

    /// Aborts the open transaction if it has exceeded its timeout.
    pub(super) fn expire(&mut self, moment: Moment) {
        if self.is_overdue(moment.now) {
            self.phase = Phase::Ending(Decision::Abort);
            self.previous = Some((self.session, Succession::Expired));
            self.advance(moment);
        }
    }

    /// Aborts the transaction `id` if it is open, and fences its producer. Returns the decision of
    /// that transaction, unless a later one or a restart has replaced it.
    pub(super) fn abort(&mut self, id: TransactionId, moment: Moment) -> Option<Decision> {
        match self.phase {
            _ if self.transaction != id => None,
            Phase::Idle => None,
            Phase::Open => {
                self.phase = Phase::Ending(Decision::Abort);
                self.previous = None;
                self.advance(moment);
                Some(Decision::Abort)
            }
            Phase::Ending(decision) | Phase::Ended(decision) => Some(decision),
        }
    }

    /// Records that every participant has applied the decision.
    pub(super) fn complete(&mut self) {
        if let Phase::Ending(decision) = self.phase {
            self.phase = Phase::Ended(decision);
        }
    }

    /// Returns whether the step from `before` to this record keeps T1: a decision never changes,
    /// and is not forgotten before every participant has it.
    pub(super) fn may_follow(&self, before: &Record) -> bool {
        match (before.phase, self.phase) {
            _ if self.transaction != before.transaction => !before.is_unfinished(),
            (Phase::Ending(decided), Phase::Ending(now) | Phase::Ended(now))
            | (Phase::Ended(decided), Phase::Ended(now)) => decided == now,
            (Phase::Idle | Phase::Ended(_), Phase::Idle)
            | (Phase::Open, Phase::Open | Phase::Ending(_)) => true,
            _ => false,
        }
    }

    pub(super) fn is_unfinished(&self) -> bool {
        matches!(self.phase, Phase::Open | Phase::Ending(_))
    }

    fn succession_of(&self, session: Session) -> Option<Succession> {
        self.previous.filter(|(previous, _)| *previous == session).map(|(_, succession)| succession)
    }

    fn advance(&mut self, moment: Moment) {
        self.session = match self.session {
            Session { producer, epoch: epoch @ ..EPOCH_LAST } => Session::new(producer, epoch + 1),
            _ => Session::new(moment.fresh_producer, 0),
        };
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let (previous, succession) = self.previous.unzip();
        let previous = previous.unwrap_or_default();
        let mut bytes = Vec::new();
        bytes.put_u64_le(self.session.producer);
        bytes.put_u16_le(self.session.epoch);
        bytes.put_u64_le(self.transaction.producer);
        bytes.put_u32_le(self.transaction.number);
        bytes.put_u8(index_in(&PHASES, &self.phase));
        bytes.put_u64_le(previous.producer);
        bytes.put_u16_le(previous.epoch);
        bytes.put_u8(index_in(&SUCCESSIONS, &succession));
        bytes.put_u64_le(u64::try_from(self.timeout.as_micros()).expect("timeouts are bounded"));
        bytes.put_u64_le(self.since.0);
        bytes.put_slice(self.user.as_bytes());
        bytes
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Record> {
        let session = Session::new(bytes.try_get_u64_le().ok()?, bytes.try_get_u16_le().ok()?);
        let transaction =
            TransactionId::new(bytes.try_get_u64_le().ok()?, bytes.try_get_u32_le().ok()?);
        let phase = *PHASES.get(usize::from(bytes.try_get_u8().ok()?))?;
        let previous = Session::new(bytes.try_get_u64_le().ok()?, bytes.try_get_u16_le().ok()?);
        let succession = *SUCCESSIONS.get(usize::from(bytes.try_get_u8().ok()?))?;
        Some(Record {
            session,
            transaction,
            phase,
            previous: succession.map(|succession| (previous, succession)),
            timeout: Duration::from_micros(bytes.try_get_u64_le().ok()?),
            since: WallTime(bytes.try_get_u64_le().ok()?),
            user: str::from_utf8(bytes).ok()?.to_owned(),
        })
    }
}

fn index_in<T: PartialEq>(all: &[T], value: &T) -> u8 {
    (0..).zip(all).find(|(_, it)| *it == value).expect("the list has every value").0
}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
