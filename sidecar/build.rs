//! Names this build by a digest of the sources of both libraries, so that `doctor` can tell builds
//! of one version apart.
//!
//! The sources, not the commit or the binary: a source archive has no commit, and the same code is
//! compiled for several kinds of machine.

use std::path::Path;
use std::{fs, io};

/// Source: FNV-1a, 32 bits.
const OFFSET_BASIS: u32 = 0x811c_9dc5;
const PRIME: u32 = 0x0100_0193;

fn main() -> io::Result<()> {
    let mut digest = OFFSET_BASIS;
    for directory in ["src", "../engine/src"] {
        println!("cargo::rerun-if-changed={directory}");
        digest = add(digest, Path::new(directory))?;
    }
    println!("cargo::rustc-env=PALISADE_BUILD={digest:08x}");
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
