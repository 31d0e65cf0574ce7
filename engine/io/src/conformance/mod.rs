//! The contract of each seam, as checks that panic on a violation.
//!
//! The real and the simulated implementations run the same checks, because a simulator that is more
//! forgiving than the machine proves nothing.

mod disk;
mod runtime;
mod transport;

pub use disk::check_disk;
pub use runtime::check_runtime;
pub use transport::check_transport;

/// Returns whether io_uring is available. Tests of the ring are skipped if it is not.
#[cfg(test)]
pub(crate) fn has_ring() -> bool {
    let directory = scratch_directory();
    let findings = crate::probe::probe(directory.path(), 0);
    let missing = findings.iter().find(|finding| finding.forbids_ring());
    if let Some(missing) = missing {
        eprintln!("skipped: {missing}");
    }
    missing.is_none()
}

/// Creates an empty directory on the build's file system, so that it is on a real disk and not on
/// `tmpfs`.
#[cfg(test)]
pub(crate) fn scratch_directory() -> tempfile::TempDir {
    let target = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/tmp");
    std::fs::create_dir_all(&target).expect("the target directory is writable");
    tempfile::tempdir_in(target).expect("the target directory is writable")
}
