//! Maps the result of a command to its exit code and its error message, as text or JSON.

use std::fmt;
use std::path::Path;
use std::process::ExitCode;

use palisade_engine::error::OpenError;
use palisade_engine::io::{UnflushedSyncs, probe_storage};
use palisade_sidecar::admin::AdminAnswer;

/// The exit codes that docs/REFERENCE.md lists. clap itself exits with 2 on a usage error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command succeeded.
    Done,
    /// The command failed, or a check found faults.
    Failed,
    /// The arguments are invalid, and nothing was started.
    Usage,
    /// The request was refused, and nothing changed.
    Refused,
    /// The change may or may not have happened. Its operation ID can be used to find out.
    Unknown,
}

impl From<Outcome> for ExitCode {
    fn from(outcome: Outcome) -> ExitCode {
        ExitCode::from(match outcome {
            Outcome::Done => 0,
            Outcome::Failed => 1,
            Outcome::Usage => 2,
            Outcome::Refused => 3,
            Outcome::Unknown => 4,
        })
    }
}

/// An error that leads to [`Outcome::Refused`]. The message says what to do.
#[derive(Debug)]
pub struct Refusal(pub String);

impl Refusal {
    /// Refuses a data directory, and names the flag that accepts it.
    pub fn of_unflushed(unflushed: &UnflushedSyncs) -> Refusal {
        Refusal(format!("{unflushed}; or accept that risk with --allow-unflushed-syncs"))
    }

    /// Refuses to write at `path` if the syncs of its disk are known not to flush, unless the
    /// caller has accepted that.
    pub fn check_flushes(path: &Path, is_accepted: bool) -> Result<(), Refusal> {
        match UnflushedSyncs::check(path, probe_storage) {
            Err(UnflushedSyncs { finding, .. }) if !is_accepted => Err(Refusal(format!(
                "{} {finding}; {}; or accept that risk with --allow-unflushed-syncs",
                path.display(),
                finding.advice()
            ))),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

/// A refusal in the format of the admin API, with the JSON keys that scripts rely on.
#[derive(Debug)]
pub struct AnsweredRefusal(pub Box<AdminAnswer>);

impl AnsweredRefusal {
    /// Creates a refusal that the command decided on its own. Retrying the same request will not
    /// help.
    pub fn new(reason: &str, message: &str) -> AnsweredRefusal {
        AnsweredRefusal(Box::new(AdminAnswer::Refused {
            reason: reason.to_owned(),
            message: message.to_owned(),
            live: 0,
            needed: 0,
            missing: Vec::new(),
            retry_after_ms: 0,
        }))
    }

    /// Names the flags that avoid this refusal. The server cannot, because it has other clients.
    fn hint(&self) -> Option<&'static str> {
        let AdminAnswer::Refused { reason, .. } = &*self.0 else { return None };
        ["tls_required", "unauthenticated"].contains(&reason.as_str()).then_some(
            "hint: a client needs --tls-ca, and a user's current --token-file, or its --tls-cert \
             and --tls-key; an administrator creates users and tokens with `palisade user`",
        )
    }
}

impl fmt::Display for AnsweredRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            AdminAnswer::Refused { message, .. } => f.write_str(message),
            _ => f.write_str("refused"),
        }
    }
}

impl std::error::Error for AnsweredRefusal {}

/// An invalid combination of arguments that clap cannot detect. Nothing was started.
#[derive(Debug)]
pub struct UsageError(pub String);

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for UsageError {}

/// An error that leads to [`Outcome::Unknown`]. The message says how to find out what happened.
#[derive(Debug)]
pub struct UnknownOutcome(pub String);

impl fmt::Display for UnknownOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for UnknownOutcome {}

/// Returns whether the engine declined to open an intact directory, without changing it.
pub fn is_refusal(error: &OpenError) -> bool {
    matches!(
        error,
        OpenError::OtherMode { .. }
            | OpenError::OtherCluster { .. }
            | OpenError::Locked { .. }
            | OpenError::DiskFull { .. }
            | OpenError::NotWritable { .. }
            | OpenError::NewerVersion { .. }
            | OpenError::TooFewFiles { .. }
    )
}

/// Prints the error of a command and returns the matching outcome.
pub fn report(error: &anyhow::Error, json: bool) -> Outcome {
    if is_broken_pipe(error) {
        return Outcome::Done;
    }
    let answered = error.chain().find_map(|cause| cause.downcast_ref::<AnsweredRefusal>());
    let outcome = if answered.is_some() || error.chain().any(|cause| cause.is::<Refusal>()) {
        Outcome::Refused
    } else if error.chain().any(|cause| cause.is::<UsageError>()) {
        Outcome::Usage
    } else if error.chain().any(|cause| cause.is::<UnknownOutcome>()) {
        Outcome::Unknown
    } else {
        Outcome::Failed
    };
    if json {
        println!("{}", to_json(outcome, answered, &error_chain(error)));
    } else {
        print_to_stderr!("palisade: {}", error_chain(error));
        if let Some(hint) = answered.and_then(AnsweredRefusal::hint) {
            print_to_stderr!("{hint}");
        }
    }
    outcome
}

/// Formats an error as JSON. All refusals have the same keys, wherever they come from.
fn to_json(
    outcome: Outcome,
    answered: Option<&AnsweredRefusal>,
    message: &str,
) -> serde_json::Value {
    let word = match outcome {
        Outcome::Refused => {
            let plain = AnsweredRefusal::new("refused", message);
            let mut answer = serde_json::json!(answered.unwrap_or(&plain).0);
            answer["error"] = message.into();
            return answer;
        }
        Outcome::Usage => "usage",
        Outcome::Unknown => "unknown",
        _ => "failed",
    };
    serde_json::json!({ "outcome": word, "error": message })
}

/// Joins the error and its causes. Many errors already quote their cause, so repeats are skipped.
fn error_chain(error: &anyhow::Error) -> String {
    let mut message = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if message.is_empty() {
            message = cause;
        } else if !message.contains(&cause) {
            message.push_str(": ");
            message.push_str(&cause);
        }
    }
    message
}

/// `palisade log read ... | head` closes standard output early, which is not a failure.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<std::io::Error>())
        .any(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_cause_is_not_repeated() {
        let inner = std::io::Error::other("no such door");
        let error = anyhow::Error::new(inner).context("opening d: no such door").context("start");

        assert_eq!(error_chain(&error), "start: opening d: no such door");
    }

    #[test]
    fn every_refusal_has_the_keys_that_scripts_read() {
        let answered = AnsweredRefusal::new("stream_not_found", "there is no stream \"s\"");

        for (answered, reason) in [(Some(&answered), "stream_not_found"), (None, "refused")] {
            let json = to_json(Outcome::Refused, answered, "words");
            assert_eq!(
                (json["outcome"].as_str(), json["reason"].as_str()),
                (Some("refused"), Some(reason))
            );
            for key in ["live", "needed", "missing", "retry_after_ms", "message", "error"] {
                assert!(!json[key].is_null(), "{key}: {json}");
            }
        }
    }
}
