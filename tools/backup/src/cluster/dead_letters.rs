//! Gives each restored queue a dead-letter stream that exists before it. No I/O.

use std::collections::BTreeMap;

use crate::BackupError::Refused;
use crate::manifest::SavedStream;
use crate::{RestoreOptions, Result};

/// Sorts the streams so that a queue follows its dead-letter stream, and takes from a queue the
/// stream that it cannot have. `in_cluster` says for each existing stream whether it is compacted.
pub(super) fn arrange(
    streams: &mut Vec<SavedStream>,
    mut in_cluster: BTreeMap<String, bool>,
    options: &RestoreOptions,
) -> Result<Vec<String>> {
    let mut notes = Vec::new();
    let mut queues: Vec<_> = streams.extract_if(.., |it| it.queue.is_some()).collect();
    if options.dead_letter.as_ref().is_some_and(|name| queues.iter().all(|it| it.name == *name)) {
        return Err(Refused("no restored queue can take that dead-letter stream".into()));
    }
    // An earlier attempt's streams must not change the order.
    in_cluster.retain(|name, _| queues.iter().all(|it| it.name != *name));
    in_cluster.extend(streams.iter().map(|it| (it.name.clone(), it.is_compacted())));
    for queue in &mut queues {
        let letters = &mut queue.queue.get_or_insert_default().dead_letter;
        if let Some(chosen) = &options.dead_letter {
            *letters = Some(chosen.clone()).filter(|it| *it != queue.name);
        } else if let Some(name) = letters.take_if(|_| options.rename.is_some()) {
            notes.push(without(&queue.name, &name, "it belongs to the original queue"));
        }
    }
    while !queues.is_empty() {
        let waits =
            |queue: &SavedStream| queues.iter().any(|it| Some(&it.name) == letters_of(queue));
        let mut queue = queues.remove(queues.iter().position(|it| !waits(it)).unwrap_or(0));
        let problem = letters_of(&queue).and_then(|name| match in_cluster.get(name) {
            Some(false) => None,
            Some(true) => Some((name.clone(), "compaction would delete dead jobs")),
            None => Some((name.clone(), "that stream does not exist before the queue")),
        });
        if let Some((name, why)) = problem {
            if options.dead_letter.is_some() {
                return Err(Refused(format!("{name} cannot take dead letters, because {why}")));
            }
            notes.push(without(&queue.name, &name, why));
            queue.queue.get_or_insert_default().dead_letter = None;
        }
        in_cluster.insert(queue.name.clone(), false);
        streams.push(queue);
    }
    Ok(notes)
}

fn letters_of(stream: &SavedStream) -> Option<&String> {
    stream.queue.as_ref()?.dead_letter.as_ref()
}

fn without(queue: &str, letters: &str, why: &str) -> String {
    format!(
        "{queue} keeps its dead jobs instead of moving them to {letters}, because {why}; \
         --dead-letter chooses a stream"
    )
}

#[cfg(test)]
mod tests {
    use palisade_sidecar::types::QueueConfig;

    use super::*;

    fn queue(name: &str, letters: &str) -> SavedStream {
        let mut config = QueueConfig::default();
        config.dead_letter = Some(letters.to_owned());
        SavedStream { name: name.to_owned(), queue: Some(config), ..SavedStream::default() }
    }

    #[test]
    fn queue_follows_its_dead_letters_or_loses_them() {
        let links =
            [("a", "b"), ("b", "log"), ("c", "gone"), ("d", "keyed"), ("x", "y"), ("y", "x")];
        let mut streams = links.map(|it| queue(it.0, it.1)).to_vec();
        let in_cluster = BTreeMap::from([("log".to_owned(), false), ("keyed".to_owned(), true)]);

        let notes = arrange(&mut streams, in_cluster, &RestoreOptions::default()).unwrap();

        let arranged =
            streams.iter().map(|it| format!("{}>{}", it.name, letters_of(it).map_or("", |it| it)));
        assert_eq!(Vec::from_iter(arranged), ["b>log", "a>b", "c>", "d>", "x>", "y>x"]);
        assert_eq!(notes.len(), 3);
    }
}
