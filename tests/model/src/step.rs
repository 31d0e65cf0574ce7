//! The steps of a trace, as people read them.

use std::fmt;

use crate::log::Epoch;
use crate::state::{Member, SetId};

/// What happened between two states. A `u8` is a log length unless it is named.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Append(Member, Epoch),
    Sync(Member, Epoch),
    Acknowledge(Member, Epoch, u8),
    Receive(Member, Epoch, u8),
    Confirm(Member, Epoch, u8),
    CutBehindDuplicate(Member, Epoch, u8),
    LearnCommitted(Member, Epoch, u8),
    Promise(Member, Epoch),
    Miss(Member, Epoch),
    Stand(Member, Epoch),
    WinSelfElection(Member, Epoch),
    TakeGrant(Member, Epoch),
    NewTerm { term: u8, set: SetId },
    Withdraw { term: u8, set: SetId },
    Settle { term: u8 },
    NameOwner(Epoch),
    LearnDescriptor { member: Member, term: u8 },
    Crash(Member),
    Wipe(Member),
    Delete(Member),
    Copy(Member),
    Restore { was: Member, is: Member },
    Clone { was: Member, is: Member },
    BeginRead(Epoch),
    ConfirmRead(Member),
    AnswerRead { records: u8 },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Step::Append(who, epoch) => write!(f, "{who} appends a record in {epoch}"),
            Step::Sync(who, epoch) => write!(f, "{who} syncs its log as owner of {epoch}"),
            Step::Acknowledge(who, epoch, length) => {
                write!(f, "{who} acknowledges up to entry {length} in {epoch}")
            }
            Step::Receive(who, epoch, length) => {
                write!(f, "{who} receives, syncs and reports entry {length} of {epoch}")
            }
            Step::Confirm(who, epoch, length) => {
                write!(f, "{who} reports that it matches {epoch} up to entry {length}")
            }
            Step::CutBehindDuplicate(who, epoch, length) => {
                write!(f, "{who} receives entry {length} of {epoch} again and truncates after it")
            }
            Step::LearnCommitted(who, epoch, length) => {
                write!(f, "{who} learns in {epoch} that {length} entries are committed")
            }
            Step::Promise(who, epoch) => write!(f, "{who} promises {epoch}"),
            Step::Miss(who, epoch) => write!(f, "{who} stops hearing the owner of {epoch}"),
            Step::Stand(who, epoch) => write!(f, "{who} starts a self-election for {epoch}"),
            Step::WinSelfElection(who, epoch) => write!(f, "{who} has its seal and owns {epoch}"),
            Step::TakeGrant(who, epoch) => write!(f, "{who} activates the grant of {epoch}"),
            Step::NewTerm { term, set } => {
                write!(f, "the metadata starts term {term} on set {set}")
            }
            Step::Withdraw { term, set } => {
                write!(f, "the metadata goes back to set {set} in term {term}")
            }
            Step::Settle { term } => write!(f, "the metadata settles term {term}"),
            Step::NameOwner(epoch) => write!(f, "the metadata grants {epoch}"),
            Step::LearnDescriptor { member, term } => {
                write!(f, "{member} learns the descriptor of term {term}")
            }
            Step::Crash(who) => write!(f, "{who} crashes and restarts"),
            Step::Wipe(who) => write!(f, "{who} is wiped"),
            Step::Delete(who) => write!(f, "{who} deletes its replica and its promise"),
            Step::Copy(who) => write!(f, "the directory of {who} is copied"),
            Step::Restore { was, is } => {
                write!(f, "the node stops, and starts as {is} on a shelved directory of {was}")
            }
            Step::Clone { was, is } => {
                write!(f, "a second process starts as {is} on a shelved directory of {was}")
            }
            Step::BeginRead(epoch) => write!(f, "a linearizable read begins in {epoch}"),
            Step::ConfirmRead(who) => write!(f, "{who} confirms the epoch of the read"),
            Step::AnswerRead { records } => write!(f, "the read returns {records} records"),
        }
    }
}
