//! Logs a warning or an error once if it repeats for other partitions, and later their number.
//!
//! Events repeat if they differ only in `partition` and `epoch`. An event that names another file,
//! offset or error is therefore never dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// How long repeats are counted before their number is logged.
const WINDOW: Duration = Duration::from_secs(5);
/// Further causes within one window are logged without being remembered.
const CAUSES_MAX: usize = 256;

/// The partitions of each cause in the current window.
#[derive(Clone, Default)]
pub(crate) struct RepeatFilter(Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>);

impl RepeatFilter {
    fn end_window(&self) {
        let causes = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for (cause, partitions) in causes.iter().filter(|(_, partitions)| partitions.len() > 1) {
            tracing::warn!("for {} partitions in all:{cause}", partitions.len());
        }
    }

    /// Returns whether a thread will end the window.
    fn start_window(&self) -> bool {
        let filter = self.clone();
        let timer = std::thread::Builder::new().spawn(move || {
            std::thread::park_timeout(WINDOW);
            filter.end_window();
        });
        timer.is_ok()
    }
}

impl<S: Subscriber> Layer<S> for RepeatFilter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() > Level::WARN {
            return true;
        }
        let mut cause = String::new();
        let mut partition = None;
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "partition" => partition = Some(format!("{value:?}")),
            "epoch" => {}
            "message" => cause += &format!(" {value:?}"),
            name => cause += &format!(" {name}={value:?}"),
        });
        let Some(partition) = partition else { return true };
        let mut causes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(partitions) = causes.get_mut(&cause) {
            partitions.insert(partition);
            return partitions.len() == 1;
        }
        if causes.len() < CAUSES_MAX && (!causes.is_empty() || self.start_window()) {
            causes.insert(cause, BTreeSet::from([partition]));
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn one_cause_logs_its_first_partition_and_then_their_number() {
        let filter = RepeatFilter::default();
        let (reader, writer) = std::io::pipe().unwrap();
        let log = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        let log = log.with_writer(Arc::new(writer)).finish().with(filter.clone());

        tracing::subscriber::with_default(log, || {
            (0..40).for_each(|partition| tracing::warn!(partition, epoch = partition, "full"));
            (0..2).for_each(|partition| tracing::error!(partition, offset = partition, "damage"));
            filter.end_window();
            tracing::warn!(partition = 7, "full");
        });

        assert_eq!(
            Vec::from_iter(std::io::read_to_string(reader).unwrap().lines()),
            [
                " WARN full partition=0 epoch=0",
                "ERROR damage partition=0 offset=0",
                "ERROR damage partition=1 offset=1",
                " WARN for 40 partitions in all: full",
                " WARN full partition=7",
            ]
        );
    }
}
