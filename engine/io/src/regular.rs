//! Opens regular files only. Anything else is rejected immediately, because opening or reading a
//! FIFO could block forever.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{FileType, Mode, OFlags};
use rustix::io::Errno;

/// Opens a regular file with the flags `access` and `O_CLOEXEC`.
///
/// # Errors
///
/// An OS error, or `InvalidInput` for a FIFO, a socket or a device. With `CREATE`, an empty file
/// may be left behind.
pub fn open_regular(path: &Path, access: OFlags) -> io::Result<File> {
    let permissions = Mode::RUSR | Mode::WUSR | Mode::RGRP;
    let file = rustix::fs::open(path, access | OFlags::CLOEXEC | OFlags::NONBLOCK, permissions)?;
    match FileType::from_raw_mode(rustix::fs::fstat(&file)?.st_mode) {
        FileType::RegularFile => {}
        // Opening a directory read-only succeeds, so it must be rejected here.
        FileType::Directory => return Err(Errno::ISDIR.into()),
        _ => return Err(io::Error::new(io::ErrorKind::InvalidInput, "it is not a regular file")),
    }
    // With O_NONBLOCK set, ring operations would return EAGAIN instead of waiting for the device.
    rustix::fs::fcntl_setfl(&file, rustix::fs::fcntl_getfl(&file)? - OFlags::NONBLOCK)?;
    Ok(file.into())
}
