//! Registers the arena as io_uring fixed buffers, so that the kernel maps its pages once instead of
//! for each operation.

use std::io;
use std::sync::Arc;

use tokio_uring::buf::fixed::FixedBufRegistry;
use tokio_uring::buf::{IoBuf, IoBufMut};

use crate::arena::{Arena, EXTENT_BYTES_MAX, Region};

/// The maximum size of a registered buffer. Source: io_uring_register(2), IORING_REGISTER_BUFFERS.
const CHUNK_BYTES: usize = 1 << 30;
/// The maximum number of registered buffers: `UIO_MAXIOV`.
const CHUNKS_MAX: usize = 1024;

/// No extent spans two registered buffers, because a buddy chunk is aligned to its own size.
const _: () = assert!(CHUNK_BYTES.is_multiple_of(EXTENT_BYTES_MAX));

/// Registers the whole arena with this thread's ring. From then on the ring keeps the memory
/// mapped.
///
/// # Errors
///
/// `ENOMEM`: the arena exceeds the user's memlock limit, and nothing is registered.
pub(super) fn register(arena: &Arena) -> io::Result<()> {
    let chunks = arena.capacity_bytes().div_ceil(CHUNK_BYTES);
    if chunks > CHUNKS_MAX {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let chunks = (0..chunks).map(|chunk| Chunk { region: Arc::clone(arena.region()), chunk });
    FixedBufRegistry::new(chunks).register()
}

/// The index of the registered buffer that holds `address`, if `region` is the registered arena's.
pub(super) fn buffer_index(arena: &Arena, region: &Arc<Region>, address: *const u8) -> Option<u16> {
    if !Arc::ptr_eq(arena.region(), region) {
        return None;
    }
    let position = address.addr() - region.start().addr().get();
    u16::try_from(position / CHUNK_BYTES).ok()
}

/// One buffer to register. It is never checked out of the registry; its bytes are used through
/// extents.
struct Chunk {
    region: Arc<Region>,
    chunk: usize,
}

// SAFETY: the region never moves and stays mapped while `self.region` holds it. The range is inside
// the region, and its bytes are initialised, because the map starts zeroed.
unsafe impl IoBuf for Chunk {
    fn stable_ptr(&self) -> *const u8 {
        self.region.start().as_ptr().wrapping_add(self.chunk * CHUNK_BYTES)
    }

    fn bytes_init(&self) -> usize {
        self.bytes_total()
    }

    fn bytes_total(&self) -> usize {
        CHUNK_BYTES.min(self.region.length_bytes() - self.chunk * CHUNK_BYTES)
    }
}

// SAFETY: the address is the one that `stable_ptr` returns. The registry writes nothing through it.
unsafe impl IoBufMut for Chunk {
    fn stable_mut_ptr(&mut self) -> *mut u8 {
        self.region.start().as_ptr().wrapping_add(self.chunk * CHUNK_BYTES)
    }

    unsafe fn set_init(&mut self, _position: usize) {}
}
