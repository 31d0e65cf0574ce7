//! The check of `palisade doctor` on the dead-letter streams of queues. No I/O.

use palisade_sidecar_metadata::state::View;
use palisade_sidecar_metadata::status::Finding;

/// Reports the queues whose dead-letter stream has been deleted.
pub(super) fn check_dead_letters(view: &View) -> Option<Finding> {
    let mut orphans = view.streams().filter_map(|queue| {
        let letters = view.queue_config(queue.uuid)?.dead_letter.as_ref()?;
        view.stream_by_name(letters).is_none().then_some((&queue.name, letters))
    });
    let (queue, letters) = orphans.next()?;
    let count = 1 + orphans.count();
    let what = format!(
        "queues whose dead-letter stream does not exist: {count}; the first is {queue}, whose dead \
         records stay in the queue"
    );
    let advice = format!("create the stream again: `palisade stream create {letters}`");
    Some(Finding::new("dead_letter_missing", what, &advice))
}
