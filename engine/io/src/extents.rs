//! Checks with FIEMAP whether every block of a file has been written.
//!
//! `SEEK_HOLE` is not suitable: it reports an unwritten extent as data once any reader, such as a
//! backup, has loaded it into the page cache. Source: Documentation/filesystems/fiemap.rst,
//! iomap_seek_hole.

use std::io;
use std::os::fd::OwnedFd;

use rustix::ioctl::{Opcode, Updater, ioctl, opcode};

/// Source: linux/fs.h.
const FS_IOC_FIEMAP: Opcode = opcode::read_write::<FiemapHeader>(b'f', 11);

/// Source: linux/fiemap.h.
const FIEMAP_EXTENT_UNWRITTEN: u32 = 0x800;
const FIEMAP_EXTENT_UNKNOWN: u32 = 0x2;

/// The number of extents requested per ioctl.
const EXTENTS_MAX: u32 = 32;

/// The layout of `struct fiemap`, without its extents.
#[derive(Default)]
#[repr(C)]
struct FiemapHeader {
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
    header: FiemapHeader,
    extents: [FileExtent; EXTENTS_MAX as usize],
}

const _: () = assert!(size_of::<FiemapHeader>() == 32 && size_of::<FileExtent>() == 56);

/// Returns whether the first `length` bytes of a file contain neither a hole nor an unwritten
/// extent.
///
/// # Errors
///
/// The file system does not support FIEMAP, or the ioctl failed.
pub(crate) fn is_written(descriptor: &OwnedFd, length: u64) -> io::Result<bool> {
    let mut written_end = 0;
    while written_end < length {
        let start = written_end;
        let header =
            FiemapHeader { start, length, extent_count: EXTENTS_MAX, ..FiemapHeader::default() };
        let mut map = ExtentMap { header, ..ExtentMap::default() };
        // SAFETY: the ioctl takes a `struct fiemap` followed by space for `extent_count` extents,
        // which is the layout of `map`.
        let call = unsafe { Updater::<FS_IOC_FIEMAP, _>::new(&mut map) };
        // SAFETY: the ioctl writes integers into `map` and changes nothing else.
        unsafe { ioctl(descriptor, call) }?;
        for extent in map.extents.iter().take(map.header.mapped_extents as usize) {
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
