//! What this node holds back for the voters' sake: a change that a voter has just refused for now is answered here,
//! until it can make sense to ask again. Pure.

use std::time::Duration;

use palisade_engine::io::clock::ClockReading;

use crate::admin::AdminAnswer;

/// The last refusal that names a time to ask again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restraint {
    last: Option<(AdminAnswer, ClockReading)>,
}

impl Restraint {
    /// Takes in what a voter answered at `now`.
    pub(crate) fn note(&mut self, answer: &AdminAnswer, now: ClockReading) {
        self.last = match answer {
            AdminAnswer::Refused { retry_after_ms: 1.., .. } => Some((answer.clone(), now)),
            _ => None,
        };
    }

    /// The answer to a change asked for at `now`, if no voter is to be asked. A majority that is back ends the wait
    /// that its loss began.
    pub(crate) fn answer(&self, now: ClockReading, is_held: bool) -> Option<AdminAnswer> {
        let (refusal, at) = self.last.as_ref()?;
        let AdminAnswer::Refused { reason, retry_after_ms, .. } = refusal else { return None };
        let is_over = is_held && reason != "busy";
        let wait = Duration::from_millis(*retry_after_ms);
        let left = wait.checked_sub(now.elapsed_for_holder(*at)).filter(|left| !left.is_zero())?;
        let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX).max(1);
        let mut refusal = refusal.clone();
        if let AdminAnswer::Refused { retry_after_ms, .. } = &mut refusal {
            *retry_after_ms = left_ms;
        }
        (!is_over).then_some(refusal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> ClockReading {
        let now = Duration::from_millis(ms);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    fn refused(reason: &str, retry_after_ms: u64) -> AdminAnswer {
        AdminAnswer::Refused {
            reason: reason.to_owned(),
            message: String::new(),
            live: 1,
            needed: 2,
            missing: vec![],
            retry_after_ms,
        }
    }

    #[test]
    fn a_refusal_for_now_holds_until_its_time_or_until_the_majority_is_back() {
        let mut restraint = Restraint::default();
        assert_eq!(restraint.answer(at(0), false), None);

        restraint.note(&refused("no_majority", 1000), at(100));

        assert_eq!(restraint.answer(at(400), false), Some(refused("no_majority", 700)));
        assert_eq!(restraint.answer(at(400), true), None);
        assert_eq!(restraint.answer(at(1100), false), None);
    }

    #[test]
    fn busy_voters_are_left_alone_although_they_have_a_majority() {
        let mut restraint = Restraint::default();

        restraint.note(&refused("busy", 1000), at(0));
        assert_eq!(restraint.answer(at(10), true), Some(refused("busy", 990)));

        restraint.note(&refused("stream_exists", 0), at(20));
        assert_eq!(restraint.answer(at(30), true), None);
    }
}
