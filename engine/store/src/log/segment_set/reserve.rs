//! Lets the entries that end transactions use the disk's reserve. Without them, a full disk would
//! keep a transaction open, and all records behind it unreadable.
//!
//! A packed log needs only the journal for such an entry. Any other log *opens* the reserve once it
//! refuses appends. That repeats its failed start or allocation, for one segment of the least size.

use std::pin::pin;
use std::rc::Rc;

use futures_util::future::select;

use super::state::Promotion;
use crate::log::StoredLog;
use crate::parts::files::disk_account::Reserve;

impl StoredLog {
    /// Returns whether the last measurement has found some of the reserve that ends may use.
    pub fn has_reserve(&self) -> bool {
        let is_packed = self.state.borrow().is_packed();
        let owed = if is_packed { Reserve::Packs } else { self.disk_reserve() };
        self.store.env.space.is_above_floor(self.store.owed_bytes(owed))
    }

    /// Returns whether the log is packed, and only the reserve has space for its next entry.
    pub fn needs_reserve(&self) -> bool {
        self.state.borrow().is_packed() && !self.store.has_pack_space()
    }

    /// Like [`has_space`](Self::has_space), for an entry that may use the reserve and is pushed if
    /// it can.
    pub fn take_from_reserve(&self, batch_bytes: usize) -> bool {
        let state = self.state.borrow();
        let has_space = state.is_packed()
            && state.segments.promotion() != Promotion::Switching
            && !self.needs_packed_roll(&state)
            && self.store.can_journal(batch_bytes)
            && self.has_reserve();
        if has_space {
            self.close_reserve();
        }
        has_space
    }

    /// Like [`want_space`](Self::want_space), for an entry that may use the reserve.
    pub fn want_reserve(self: &Rc<Self>, batch_bytes: usize) {
        self.want_space_given(batch_bytes, self.has_reserve());
    }

    /// Makes a log that refuses appends try once to find space for `entry_bytes` in the reserve. It
    /// then resumes, or reports [`ReserveFull`](crate::StoreEvent::ReserveFull).
    pub fn open_reserve(&self, entry_bytes: usize) {
        if self.lifecycle.is_disk_full() {
            self.reserve_opened_for.update(|opened| opened.max(Some(entry_bytes)));
            self.progress.notify_waiters();
        }
    }

    /// Returns whether it was open.
    pub(crate) fn close_reserve(&self) -> bool {
        self.reserve_opened_for.take().is_some()
    }

    /// Waits for `space`, unless the reserve is opened or the log ends first.
    pub(crate) async fn wait_unless_reserve_opens(&self, space: impl Future<Output = ()>) {
        let opened = async {
            while self.reserve_opened_for.get().is_none() {
                self.progress.notified().await;
            }
        };
        select(pin!(self.wait_unless_ended(space)), pin!(opened)).await;
    }
}
