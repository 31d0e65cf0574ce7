//! Overwrites the old frames of a journal that has too little traffic to do so by itself.

use std::time::Duration;

use crate::journal::Lap;
use crate::store::Store;

/// The pause after each empty frame, which leaves the device to appends.
const PAUSE: Duration = Duration::from_millis(1);

/// Writes empty frames until no frame from before `since` is left. Returns `false` if that is not
/// done by `deadline`, on CLOCK_BOOTTIME.
pub(super) async fn overwrite(store: &Store, since: Lap, deadline: Duration) -> bool {
    let journal = &store.journal;
    while journal.borrow().lap().is_some_and(|lap| lap < since.next()) && !store.is_closing() {
        if store.clock.now().boottime > deadline {
            return false;
        }
        // An empty frame must never take space that an append or a write-back waits for.
        let is_idle = {
            let journal = journal.borrow();
            journal.pending() == 0 && journal.frames.in_flight() == 0 && !journal.needs_write_back()
        };
        if is_idle && store.make_room_in_frame(0) {
            journal.borrow_mut().push_filler();
        }
        store.run_queue.push_journal();
        store.runtime.sleep(PAUSE).await;
    }
    true
}
