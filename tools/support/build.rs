//! Tells a release build of `palisade` or `palisade-kafka` its commit, for `--version`, and links a
//! test build at a fixed address.
//!
//! The script runs again when a source changes, and not after each commit, which would compile both
//! programs again. The commit is therefore the one from which the sources were last compiled.

use std::env;
use std::path::Path;
use std::process::Command;

/// The inputs of both programs, relative to the root of the repository.
const SOURCES: [&str; 5] = ["Cargo.toml", "Cargo.lock", "engine", "sidecar", "tools"];

fn main() {
    println!("cargo::rerun-if-env-changed=PROFILE");
    if env::var("PROFILE").as_deref() == Ok("release") {
        // In a test build, an edit of any test would compile every user of the broker again.
        name_commit();
    } else {
        // Tests start the programs thousands of times, and relocation takes half of each start.
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

fn name_commit() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let Some(root) = package.ancestors().find(|it| it.join("Cargo.lock").exists()) else { return };
    // A source archive has no commit, even if it was unpacked inside another repository.
    if !root.join(".git").exists() {
        return;
    }
    for source in SOURCES {
        println!("cargo::rerun-if-changed={}", root.join(source).display());
    }
    let commit = git(root, &["rev-parse", "--short=12", "HEAD"]);
    let changes = git(root, &[&["status", "--porcelain", "--"], &SOURCES[..]].concat());
    if let Some((commit, changes)) = commit.zip(changes) {
        let suffix = if changes.is_empty() { "" } else { ", modified" };
        println!("cargo::rustc-env=PALISADE_COMMIT={commit}{suffix}");
    }
}

/// Returns what git prints, or `None` if git is missing or cannot read the repository.
fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").current_dir(root).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
