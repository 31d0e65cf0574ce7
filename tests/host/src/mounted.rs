//! A small file system on a loop device, mounted until dropped. It needs root. Without root, the
//! test is reported as skipped.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// The file system to create and mount.
#[derive(Clone, Copy, Debug)]
pub struct FileSystem {
    /// The `mkfs` command.
    pub make: &'static str,
    /// Its arguments.
    pub arguments: &'static [&'static str],
    /// The mount options.
    pub options: &'static str,
    /// The size of the image file.
    pub bytes: u64,
    /// The sector size of the loop device.
    pub sector_bytes: u32,
}

/// A small ext4.
pub const EXT4: FileSystem = FileSystem {
    make: "mkfs.ext4",
    arguments: &["-q", "-F"],
    options: "rw",
    bytes: 16 << 20,
    sector_bytes: 512,
};

/// The smallest possible XFS.
pub const XFS: FileSystem = FileSystem {
    make: "mkfs.xfs",
    arguments: &["-q", "-f"],
    options: "rw",
    bytes: 300 << 20,
    sector_bytes: 512,
};

/// A mounted file system.
#[derive(Debug)]
pub struct Mounted {
    at: PathBuf,
    device: String,
    /// Deleted after the file system is unmounted.
    _scratch: TempDir,
}

impl Mounted {
    /// Creates the file system in an image under `target` and mounts it. If that fails, prints the
    /// reason and returns `None`.
    #[must_use]
    pub fn make(kind: FileSystem, target: &str) -> Option<Mounted> {
        let scratch = tempfile::tempdir_in(target).expect("the target directory is writable");
        let image = scratch.path().join("image");
        let at = scratch.path().join("mounted");
        std::fs::create_dir(&at).expect("the scratch directory is writable");
        let file = std::fs::File::create(&image).expect("the scratch directory is writable");
        file.set_len(kind.bytes).expect("the image can be extended");
        let sector_bytes = kind.sector_bytes.to_string();
        let loops = ["--find", "--show", "--sector-size", &sector_bytes];
        let device = run(Command::new("losetup").args(loops).arg(&image))?;
        // From here on, dropping the value detaches the loop device.
        let mounted = Mounted { at, device: device.trim().to_owned(), _scratch: scratch };
        run(Command::new(kind.make).args(kind.arguments).arg(&mounted.device))?;
        run(Command::new("mount").args(["-o", kind.options, &mounted.device]).arg(&mounted.at))?;
        Some(mounted)
    }

    /// The mount point.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.at
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        drop(Command::new("umount").arg(&self.at).output());
        drop(Command::new("losetup").args(["--detach", &self.device]).output());
    }
}

/// Runs a command and returns what it printed.
fn run(command: &mut Command) -> Option<String> {
    match command.output() {
        Ok(output) if output.status.success() => {
            Some(String::from_utf8_lossy(&output.stdout).into_owned())
        }
        Ok(output) => {
            let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
            crate::skipped(&format!("{command:?}: {stderr}"));
            None
        }
        Err(error) => {
            crate::skipped(&format!("{command:?}: {error}"));
            None
        }
    }
}
