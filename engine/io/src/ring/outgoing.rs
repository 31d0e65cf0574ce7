//! A frame that is being sent through the ring: its bytes, and the `iovec` array that the kernel
//! reads.

use std::ptr;

use io_uring::{opcode, squeue, types};
use rustix::net::SendFlags;

use crate::frame::OutgoingFrame;

/// The maximum number of `iovec`s in one operation: `UIO_MAXIOV`.
const SLICES_MAX: usize = 1024;

/// The unsent part of a frame.
pub(super) struct Outgoing {
    frame: OutgoingFrame,
    slices: Vec<Slice>,
    /// Boxed, so that the address that the kernel reads stays valid when the operation moves.
    header: Box<Header>,
}

/// The layout of `struct msghdr` as the kernel reads it. Source: sendmsg(2).
#[repr(C)]
struct Header {
    name: *const u8,
    name_bytes: u32,
    slices: *const Slice,
    slice_count: usize,
    control: *const u8,
    control_bytes: usize,
    flags: u32,
}

impl Header {
    fn of(slices: &[Slice]) -> Header {
        Header {
            name: ptr::null(),
            name_bytes: 0,
            slices: slices.as_ptr(),
            slice_count: slices.len(),
            control: ptr::null(),
            control_bytes: 0,
            flags: 0,
        }
    }
}

/// The layout of `struct iovec`. Source: readv(2).
#[repr(C)]
struct Slice {
    base: *const u8,
    length: usize,
}

impl Outgoing {
    pub(super) fn new(frame: OutgoingFrame) -> Outgoing {
        Outgoing { frame, slices: Vec::new(), header: Box::new(Header::of(&[])) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.frame.is_empty()
    }

    /// Builds an entry that sends the rest of the frame, or a prefix of it. The entry's addresses
    /// stay valid until `self` is changed or dropped. Moving `self` does not invalidate them.
    pub(super) fn write_entry(&mut self, fd: types::Fd) -> squeue::Entry {
        self.slices.clear();
        let next = self.frame.parts().take(SLICES_MAX);
        self.slices.extend(next.map(|part| Slice { base: part.as_ptr(), length: part.len() }));
        *self.header = Header::of(&self.slices);
        // `writev` on a closed connection raises SIGPIPE, which kills a host program that does not
        // ignore it. `sendmsg` can suppress the signal.
        let send = opcode::SendMsg::new(fd, (&raw const *self.header).cast());
        send.flags(SendFlags::NOSIGNAL.bits()).build()
    }

    /// Discards the first `written` bytes, which have been sent.
    pub(super) fn advance(&mut self, written: usize) {
        self.frame.advance(written);
    }
}
