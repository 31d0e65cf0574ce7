//! What a client knows about a change that it sends to one address after another. No I/O.

use palisade_sidecar_metadata::api::AdminAnswer;
use palisade_sidecar_metadata::state::OperationId;

#[derive(Debug, Default)]
pub(crate) struct Attempts {
    final_answer: Option<AdminAnswer>,
    /// The retryable refusal of the process that sees the most live voters.
    refusal: Option<(usize, AdminAnswer)>,
    may_have_arrived: bool,
    /// The nodes that have not confirmed a deletion, as of the last answer that names any.
    unconfirmed: Vec<String>,
}

impl Attempts {
    pub(crate) fn note(&mut self, answer: AdminAnswer) {
        match answer {
            // This process cannot reach a majority, but another one may.
            AdminAnswer::Refused { retry_after_ms: 1.., live, .. } => {
                if self.refusal.as_ref().is_none_or(|(seen, _)| *seen < live) {
                    self.refusal = Some((live, answer));
                }
            }
            AdminAnswer::Refused { reason, .. } if reason == "stopping" => {}
            // A process without the route cannot know what an earlier attempt has done.
            _ if self.may_have_arrived && lacks_route(&answer) => {}
            AdminAnswer::Unknown { unconfirmed, .. } => {
                self.note_lost();
                if !unconfirmed.is_empty() {
                    self.unconfirmed = unconfirmed;
                }
            }
            _ => _ = self.final_answer.get_or_insert(answer),
        }
    }

    /// The request was sent, but its outcome is unknown.
    pub(crate) fn note_lost(&mut self) {
        self.may_have_arrived = true;
    }

    pub(crate) fn is_final(&self) -> bool {
        self.final_answer.is_some()
    }

    /// Returns `None` if no process has taken the request.
    pub(crate) fn outcome(self, operation_id: OperationId) -> Option<AdminAnswer> {
        let unknown = AdminAnswer::Unknown { operation_id, unconfirmed: self.unconfirmed };
        let unknown = self.may_have_arrived.then_some(unknown);
        self.final_answer.or(unknown).or(self.refusal.map(|(_, refusal)| refusal))
    }
}

/// Returns whether the answer is from an earlier release, which does not know the route.
pub(crate) fn lacks_route(answer: &AdminAnswer) -> bool {
    matches!(answer, AdminAnswer::Refused { reason, .. } if reason == "not_found")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(reason: &str, live: usize, retry_after_ms: u64) -> AdminAnswer {
        let reason = reason.to_owned();
        let message = String::new();
        let missing = Vec::new();
        AdminAnswer::Refused { reason, message, live, needed: 3, missing, retry_after_ms }
    }

    #[test]
    fn outcome_is_the_most_informative_answer() {
        let operation_id = OperationId::random();
        let unknown = AdminAnswer::unknown(operation_id);
        let unconfirmed = AdminAnswer::Unknown { operation_id, unconfirmed: vec!["n2".to_owned()] };
        let alone = refused("no_majority", 1, 9);
        let two = refused("no_majority", 2, 9);
        let exists = refused("stream_exists", 3, 0);
        let old = refused("not_found", 0, 0);
        for (answers, expected) in [
            ([&alone, &two, &alone], &two),
            ([&two, &unknown, &old], &unknown),
            ([&unconfirmed, &unknown, &two], &unconfirmed),
            ([&unknown, &exists, &old], &exists),
        ] {
            let mut attempts = Attempts::default();
            answers.into_iter().for_each(|answer| attempts.note(answer.clone()));
            assert_eq!(attempts.outcome(operation_id).as_ref(), Some(expected));
        }
    }
}
