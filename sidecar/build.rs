//! Identifies this build by a digest of both libraries' sources, so that `doctor` can distinguish
//! builds of the same release.
//!
//! It hashes the sources because a source archive has no commit, and because the same code compiles
//! to different binaries on different architectures.

use std::path::Path;
use std::{fs, io};

const RELEASE: &str = env!("CARGO_PKG_VERSION");

const SOURCES: &[&str] = &[
    "src",
    "admin/src",
    "client/src",
    "metadata/src",
    "voter/src",
    "../engine/src",
    "../engine/format/src",
    "../engine/io/src",
    "../engine/protocol/src",
    "../engine/store/src",
];

/// Source: FNV-1a, 32 bits.
const OFFSET_BASIS: u32 = 0x811c_9dc5;
const PRIME: u32 = 0x0100_0193;

fn main() -> io::Result<()> {
    let mut digest = OFFSET_BASIS;
    // A packaged crate has only its own sources. A missing path would cause a rebuild every time.
    for directory in SOURCES.iter().filter(|it| Path::new(it).is_dir()) {
        println!("cargo::rerun-if-changed={directory}");
        digest = add(digest, Path::new(directory))?;
    }
    println!("cargo::rustc-env=PALISADE_BUILD={RELEASE}+{digest:08x}");
    Ok(())
}

/// Adds the Rust files at or below `path`, in the order of their names.
fn add(digest: u32, path: &Path) -> io::Result<u32> {
    if path.is_dir() {
        let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
        let mut paths = entries.collect::<io::Result<Vec<_>>>()?;
        paths.sort();
        return paths.iter().try_fold(digest, |digest, path| add(digest, path));
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return Ok(digest);
    }
    let mix = |digest: u32, byte: &u8| (digest ^ u32::from(*byte)).wrapping_mul(PRIME);
    Ok(fs::read(path)?.iter().fold(digest, mix))
}
