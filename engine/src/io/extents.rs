//! Asks a file system whether every block of a file has been written.
//!
//! Not by `SEEK_HOLE`: to that a block that is only allocated counts as written once anybody has read it into the page cache, a
//! backup say. Source: Documentation/filesystems/fiemap.rst, iomap_seek_hole.

use std::io;
use std::os::fd::OwnedFd;

use rustix::ioctl::{Opcode, Updater, ioctl, opcode};

/// Source: linux/fs.h.
const FS_IOC_FIEMAP: Opcode = opcode::read_write::<Question>(b'f', 11);

/// Source: linux/fiemap.h.
const FIEMAP_EXTENT_UNWRITTEN: u32 = 0x800;
const FIEMAP_EXTENT_UNKNOWN: u32 = 0x2;

/// Extents asked for at a time.
const EXTENTS_MAX: u32 = 32;

/// The layout of `struct fiemap`, without its extents.
#[derive(Default)]
#[repr(C)]
struct Question {
    start: u64,
    length: u64,
    flags: u32,
    mapped_extents: u32,
    extent_count: u32,
    reserved: u32,
}

/// The layout of `struct fiemap_extent`.
#[derive(Default)]
#[repr(C)]
struct FileExtent {
    logical: u64,
    physical: u64,
    length: u64,
    reserved64: [u64; 2],
    flags: u32,
    reserved: [u32; 3],
}

#[derive(Default)]
#[repr(C)]
struct ExtentMap {
    question: Question,
    extents: [FileExtent; EXTENTS_MAX as usize],
}

const _: () = assert!(size_of::<Question>() == 32 && size_of::<FileExtent>() == 56);

/// Tells whether the first `length` bytes of a file lie in blocks that were written: no hole, and none that is only allocated.
///
/// # Errors
///
/// The file system does not tell.
pub(super) fn is_written(descriptor: &OwnedFd, length: u64) -> io::Result<bool> {
    let mut written_end = 0;
    while written_end < length {
        let start = written_end;
        let question = Question { start, length, extent_count: EXTENTS_MAX, ..Question::default() };
        let mut map = ExtentMap { question, ..ExtentMap::default() };
        // SAFETY: the call takes a `struct fiemap` with room for `extent_count` extents behind it, which `map` is.
        let call = unsafe { Updater::<FS_IOC_FIEMAP, _>::new(&mut map) };
        // SAFETY: it writes integers into `map` and changes nothing else.
        unsafe { ioctl(descriptor, call) }?;
        for extent in map.extents.iter().take(map.question.mapped_extents as usize) {
            let is_unwritten =
                extent.flags & (FIEMAP_EXTENT_UNWRITTEN | FIEMAP_EXTENT_UNKNOWN) != 0;
            if is_unwritten || extent.logical > written_end {
                break;
            }
            written_end = extent.logical.saturating_add(extent.length);
        }
        if written_end <= start {
            return Ok(false);
        }
    }
    Ok(true)
}
