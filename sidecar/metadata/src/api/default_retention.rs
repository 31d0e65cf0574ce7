//! Keeps the cluster's default retention away from the streams that it must not shorten. A stream
//! records in labels which limits it has inherited, so that they can be lifted when it is compacted
//! or gets a queue's dead letters. A limit that an operator has named is never lifted.

use super::{AdminChange, ConfigureRequest};
use crate::state::{Labelled, View};

/// The labels for the limits of size and of age. Each value is the limit that was inherited.
const LABELS: [&str; 2] = ["palisade.default_retention_bytes", "palisade.default_retention_ms"];

/// Gives a new stream the defaults for the limits of size and age that it does not name. Returns
/// the labels that record this.
pub(super) fn inherit(view: &View, limits: [&mut Option<u64>; 2]) -> Vec<(String, Option<String>)> {
    let defaults = view.stream_defaults();
    let defaults = [defaults.retention_bytes, defaults.retention_ms];
    let mut labels = Vec::new();
    for ((limit, default), label) in limits.into_iter().zip(defaults).zip(LABELS) {
        if limit.is_none() && default > 0 {
            labels.push((label.to_owned(), Some(default.to_string())));
        }
        limit.get_or_insert(default);
    }
    labels
}

/// Returns whether a queue sends its dead letters to a stream of this name.
pub(super) fn gets_dead_letters(view: &View, name: &str) -> bool {
    let mut queues = view.streams().filter_map(|stream| view.queue_config(stream.uuid));
    queues.any(|config| config.dead_letter.as_deref() == Some(name))
}

/// A stream that has to lose the limits that it has inherited.
#[derive(Debug)]
pub struct Exemption {
    stream: String,
    /// Whether the change that exempts the stream names its limit of size, and of age.
    names_limit: [bool; 2],
}

impl Exemption {
    /// Returns the exemption of a stream for which the request turns compaction on.
    pub fn of_compaction(request: &ConfigureRequest) -> Option<Exemption> {
        match &request.change {
            AdminChange::AlterStream { name, retention_bytes, retention_ms, .. }
                if request.compaction.is_some() =>
            {
                let names_limit = [retention_bytes.is_some(), retention_ms.is_some()];
                Some(Exemption { stream: name.clone(), names_limit })
            }
            _ => None,
        }
    }

    /// Returns the exemption of a stream that gets a queue's dead letters.
    pub fn of_dead_letters(stream: String) -> Exemption {
        Exemption { stream, names_limit: [false; 2] }
    }

    /// Returns the change that lifts the limits, unless the stream has inherited none.
    pub fn request(&self, view: &View) -> Option<ConfigureRequest> {
        let stream = view.stream_by_name(&self.stream)?;
        let labels = view.labels(Labelled::Stream(stream.uuid))?;
        if !LABELS.iter().any(|label| labels.contains_key(*label)) {
            return None;
        }
        let limits = [stream.settings.retention_bytes, stream.settings.retention_ms];
        let [retention_bytes, retention_ms] = [0, 1].map(|place| {
            let is_inherited = labels.get(LABELS[place]) == Some(&limits[place].to_string());
            (is_inherited && !self.names_limit[place]).then_some(0)
        });
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name: self.stream.clone(),
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes,
            retention_ms,
        });
        request.labels.extend(LABELS.map(|label| (label.to_owned(), None)));
        Some(request)
    }
}
