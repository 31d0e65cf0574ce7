//! Caches a voter's retryable refusal, so that the node answers further changes itself until the
//! retry time and does not add load to the voters. It does no I/O.

use std::time::Duration;

use palisade_engine::io::clock::ClockReading;

use crate::admin::AdminAnswer;

/// The last refusal that had a retry time.
#[derive(Clone, Debug, Default)]
pub(crate) struct RefusalCache {
    last: Option<(AdminAnswer, ClockReading)>,
}

impl RefusalCache {
    /// Records a voter's answer, received at `now`.
    pub(crate) fn note(&mut self, answer: &AdminAnswer, now: ClockReading) {
        self.last = match answer {
            AdminAnswer::Refused { retry_after_ms: 1.., .. } => Some((answer.clone(), now)),
            _ => None,
        };
    }

    /// Returns the cached refusal if it still applies at `now`. A refusal other than `busy` stops
    /// applying as soon as the majority is held again.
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
    fn refusal_is_cached_until_its_retry_time_or_the_majority_returns() {
        let mut refusal_cache = RefusalCache::default();
        assert_eq!(refusal_cache.answer(at(0), false), None);

        refusal_cache.note(&refused("no_majority", 1000), at(100));

        assert_eq!(refusal_cache.answer(at(400), false), Some(refused("no_majority", 700)));
        assert_eq!(refusal_cache.answer(at(400), true), None);
        assert_eq!(refusal_cache.answer(at(1100), false), None);
    }

    #[test]
    fn busy_refusal_is_cached_even_with_a_majority() {
        let mut refusal_cache = RefusalCache::default();

        refusal_cache.note(&refused("busy", 1000), at(0));
        assert_eq!(refusal_cache.answer(at(10), true), Some(refused("busy", 990)));

        refusal_cache.note(&refused("stream_exists", 0), at(20));
        assert_eq!(refusal_cache.answer(at(30), true), None);
    }
}
