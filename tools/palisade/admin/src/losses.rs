//! Says what a change will delete, before it is sent.

use std::time::Duration;

use humantime::format_duration;
use palisade_cli::{ChangeArgs, ConfirmArgs, StreamSetArgs};
use palisade_process::confirm::{confirm, is_interactive};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::StreamHealth;
use palisade_sidecar::types::StreamKind;

/// Warns of a loss, and lets a user at a terminal confirm it. With `--json`, a script gets no text.
pub(crate) fn warn_and_confirm(
    loss: Option<String>,
    args: &ChangeArgs,
    confirmation: &ConfirmArgs,
    json: bool,
) -> anyhow::Result<()> {
    match loss.filter(|_| !json || is_interactive()) {
        Some(loss) => confirm(&loss, confirmation.yes || args.dry_run),
        None => Ok(()),
    }
}

/// What is known of a stream before its change.
pub(crate) enum Before {
    Found(Box<StreamHealth>),
    /// The change will be refused.
    Missing,
    /// The change reports the error if it persists.
    Unknown,
}

impl Before {
    pub(crate) async fn look_up(name: &str, args: &ChangeArgs) -> anyhow::Result<Before> {
        Ok(match args.admin.client()?.stream_health(name, args.admin.deadline / 4).await {
            Ok(Some(stream)) => Before::Found(Box::new(stream)),
            Ok(None) => Before::Missing,
            Err(_) => Before::Unknown,
        })
    }

    pub(crate) fn stream(&self) -> Option<&StreamHealth> {
        if let Before::Found(stream) = self { Some(stream) } else { None }
    }

    pub(crate) fn loss_of_deletion(&self, name: &str) -> Option<String> {
        match self {
            Before::Missing => None,
            Before::Unknown => Some(format!("this deletes {name} with all of its records")),
            Before::Found(stream) => {
                let partitions = counted(stream.entry.partitions, "partition");
                let records = match stream.entry.kind {
                    StreamKind::Queue => {
                        format!("this deletes all jobs in the {partitions} of {name}")
                    }
                    StreamKind::Log => format!(
                        "this deletes all records in the {partitions} of {name}, and the positions \
                         of its consumer groups"
                    ),
                };
                Some(match stream.dead_letters_of.as_slice() {
                    [] => records,
                    queues => format!(
                        "{records}. It takes the dead letters of {}, which stay in their queue \
                         until {name} is created again",
                        queues.join(", ")
                    ),
                })
            }
        }
    }

    /// Only a stricter limit, or compaction that was off, deletes more than before.
    pub(crate) fn loss_of_settings(&self, args: &StreamSetArgs) -> Option<String> {
        let before = self.stream();
        let stricter = |new: Option<u64>, old: Option<u64>| {
            new.filter(|new| *new > 0 && old.is_none_or(|old| old == 0 || *new < old)).unwrap_or(0)
        };
        let bytes = stricter(args.retention_bytes, before.map(|it| it.entry.retention_bytes));
        let ms = stricter(args.retention_ms, before.map(|it| it.entry.retention_ms));
        let mut losses = beyond_limits(bytes, ms);
        if args.compact && before.is_none_or(|it| it.compaction.is_none()) {
            losses.push("that a later record with the same key replaces".to_owned());
        }
        (!losses.is_empty() && !matches!(self, Before::Missing))
            .then(|| format!("this deletes the records of {} {}", args.name, losses.join(", or ")))
    }

    pub(crate) fn loss_of_growth(&self, name: &str) -> Option<String> {
        self.stream()?.compaction.map(|_| {
            format!(
                "{name} is compacted, and most keys will move to another partition. Their old \
                 values stay for ever, even after a tombstone, unless every producer keeps the \
                 previous mapping"
            )
        })
    }
}

/// Describes the records that these limits delete. 0 is no limit.
pub(crate) fn beyond_limits(bytes: u64, ms: u64) -> Vec<String> {
    let age = format_duration(Duration::from_millis(ms));
    let by_age = (ms > 0).then(|| format!("that are older than {age}"));
    let by_size = (bytes > 0).then(|| format!("beyond the newest {bytes} bytes of each partition"));
    by_age.into_iter().chain(by_size).collect()
}
