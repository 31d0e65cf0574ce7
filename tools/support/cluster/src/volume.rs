//! A file system on a loop device, which can hang and fill without harm to the disk below it.
//!
//! Its image is sparse and unlinked, and it is mounted in the run's own namespace. Nothing of it
//! outlives the run's last process.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use crate::PrivateNetwork;
use crate::process::run;

const IMAGE_BYTES: u64 = 64 << 30;
const BLOCK_BYTES: u64 = 4096;

/// Freezes `$1` until its input closes. A process that waits for a frozen file system cannot be
/// killed, so the thaw must not depend on this process's survival.
const FREEZE: &str = r#"trap '' HUP INT PIPE TERM
fsfreeze --freeze "$1" || exit; echo; read -r _; fsfreeze --unfreeze "$1""#;

/// A mounted ext4. Dropping it discards its files.
#[derive(Debug)]
pub struct Volume {
    path: String,
}

/// Every write to a volume waits until this is dropped.
#[derive(Debug)]
pub struct Frozen(Child);

impl Volume {
    /// Creates the directory `path`, and mounts a new file system there.
    pub fn mount(_inside: &PrivateNetwork, path: &Path) -> anyhow::Result<Volume> {
        let path = std::path::absolute(path)?.to_str().context("the path is not UTF-8")?.to_owned();
        let image = format!("{path}.image");
        let file = File::create_new(&image).with_context(|| format!("creating {image}"))?;
        let mount = || {
            file.set_len(IMAGE_BYTES).with_context(|| format!("extending {image}"))?;
            run("mkfs.ext4", &["-qF", "-m0", "-Tlargefile", "-Jsize=16", &image])?;
            run("mount", &["-o", "loop,noinit_itable,X-mount.mkdir", &image, &path])
        };
        let mounted = mount().map(|()| Volume { path });
        fs::remove_file(&image).with_context(|| format!("removing {image}"))?;
        mounted
    }

    pub fn path(&self) -> &Path {
        self.path.as_ref()
    }

    pub fn freeze(&self) -> anyhow::Result<Frozen> {
        let mut shell = Command::new("sh");
        shell.args(["-c", FREEZE, "freeze", &self.path]).process_group(0);
        let started = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut frozen = Frozen(started.context("running sh")?);
        let confirmed = frozen.0.stdout.as_mut().context("sh has no output")?.read_exact(&mut [0]);
        confirmed.with_context(|| format!("freezing {}", self.path))?;
        Ok(frozen)
    }

    /// Allocates every free block to the returned file, which has no name. Closing it frees them.
    pub fn fill(&self) -> anyhow::Result<File> {
        let path = self.path().join("filler");
        let file = File::create_new(&path).and_then(|file| fs::remove_file(&path).map(|()| file));
        let file = file.with_context(|| format!("creating {}", path.display()))?;
        let mut bytes = IMAGE_BYTES;
        while bytes >= BLOCK_BYTES {
            match fallocate(&file, FallocateFlags::empty(), file.metadata()?.len(), bytes) {
                Err(Errno::NOSPC) => bytes /= 16,
                allocated => allocated.with_context(|| format!("filling {}", self.path))?,
            }
        }
        Ok(file)
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // The kernel closes the files of a killed process's ring a little later.
        let unmounted = run("umount", &["--lazy", &self.path]);
        if let Err(error) = unmounted.and_then(|()| Ok(fs::remove_dir(&self.path)?)) {
            tracing::warn!("cannot remove {}: {error:#}", self.path);
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // Waiting closes the shell's input.
        let status = self.0.wait();
        if !status.as_ref().is_ok_and(|status| status.success()) {
            tracing::warn!(?status, "fsfreeze has failed");
        }
    }
}
