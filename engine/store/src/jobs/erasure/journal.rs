//! Overwrites the old frames of a journal that has too little traffic to do so by itself.

use std::time::Duration;

use crate::parts::journal::Lap;
use crate::store::Store;

/// The pause after each empty frame, which leaves the device to appends.
const PAUSE: Duration = Duration::from_millis(1);

/// Writes empty frames until no frame from before `since` is left. Returns `false` if that is not
/// done by `deadline`, on CLOCK_BOOTTIME.
pub(super) async fn overwrite(store: &Store, since: Lap, deadline: Duration) -> bool {
    let journal = &store.journal;
    while journal.borrow().lap().is_some_and(|lap| lap < since.next()) && !store.env.is_closing() {
        if store.env.clock.now().boottime > deadline {
            return false;
        }
        store.write_empty_frame_if_idle();
        store.env.runtime.sleep(PAUSE).await;
    }
    true
}
