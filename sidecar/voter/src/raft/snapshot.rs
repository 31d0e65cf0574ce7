//! Snapshot files. The log may be purged only after a snapshot was written to a temporary file,
//! synced and renamed, and its directory was synced.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | magic `PALSNAP1` |
//! | 4 | version |
//! | 4 | CRC-32 of everything that follows |
//! | 8 | length of the meta part |
//! | n | the meta part, in postcard: last log id, membership, snapshot id |
//! | m | the view: version byte, then postcard |

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::SnapshotMeta;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{File, Mode};
use palisade_sidecar_metadata::state::{DecodeError, View};

use super::directory::replace_file;
use super::types::{RaftId, VoterNode};
use super::version1;

const MAGIC: [u8; 8] = *b"PALSNAP1";
const VERSION: u32 = 2;
/// The size of the magic, version and checksum.
const CHECKED_FROM: usize = 16;
/// The size of those fields and of the meta part's length.
const HEADER_BYTES: usize = 24;

pub(crate) type Meta = SnapshotMeta<RaftId, VoterNode>;

/// An error from reading or writing a snapshot. A rejected file is left in place.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("the snapshot is truncated")]
    Truncated,
    #[error("it is not a snapshot")]
    NotASnapshot,
    #[error("the snapshot has version {found}; this build supports up to {supported}")]
    NewerVersion { found: u32, supported: u32 },
    #[error("the snapshot does not match its checksum")]
    Checksum,
    #[error("the snapshot's meta part does not decode: {source}")]
    Meta {
        #[from]
        source: postcard::Error,
    },
    #[error("the snapshot's view does not decode: {source}")]
    View {
        #[from]
        source: DecodeError,
    },
    #[error("{path} is damaged: {source}")]
    Damaged { path: PathBuf, source: Box<SnapshotError> },
    #[error("a snapshot task ended early: {source}")]
    Task {
        #[from]
        source: tokio::task::JoinError,
    },
    #[error("the snapshot does not match its announced log id")]
    OtherSnapshot,
}

/// Encodes a snapshot in the form in which it is stored and sent.
pub(crate) fn encode(meta: &Meta, view: &View) -> Vec<u8> {
    let meta = postcard::to_stdvec(meta).expect("plain values encode");
    let mut bytes = Vec::new();
    bytes.extend(MAGIC);
    bytes.extend(VERSION.to_le_bytes());
    bytes.extend([0; 4]);
    bytes.extend((meta.len() as u64).to_le_bytes());
    bytes.extend(meta);
    bytes.extend(view.encode());
    let crc = crc32fast::hash(&bytes[CHECKED_FROM..]);
    bytes[12..CHECKED_FROM].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Checks and decodes a snapshot.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Meta, View), SnapshotError> {
    let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or(SnapshotError::Truncated)?;
    if header[..8] != MAGIC {
        return Err(SnapshotError::NotASnapshot);
    }
    let word = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    if !(1..=VERSION).contains(&word(8)) {
        return Err(SnapshotError::NewerVersion { found: word(8), supported: VERSION });
    }
    if crc32fast::hash(&bytes[CHECKED_FROM..]) != word(12) {
        return Err(SnapshotError::Checksum);
    }
    let meta_bytes = u64::from(word(16)) | u64::from(word(20)) << 32;
    let (meta, view) = usize::try_from(meta_bytes)
        .ok()
        .and_then(|meta_bytes| bytes[HEADER_BYTES..].split_at_checked(meta_bytes))
        .ok_or(SnapshotError::Truncated)?;
    let meta = match word(8) {
        1 => postcard::from_bytes::<version1::Meta>(meta)?.into(),
        _ => postcard::from_bytes(meta)?,
    };
    Ok((meta, View::decode(view)?))
}

/// An open snapshot file. It stays readable after a newer snapshot has replaced it.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) path: PathBuf,
    file: Arc<dyn File>,
}

impl SnapshotFile {
    /// Reads the whole file.
    pub(crate) fn read(&self) -> Result<Vec<u8>, SnapshotError> {
        let at = |source| SnapshotError::Io { path: self.path.clone(), source };
        let length = self.file.length().map_err(at)?;
        let length = usize::try_from(length).map_err(|error| at(io::Error::other(error)))?;
        let mut bytes = vec![0; length];
        self.file.read(&mut bytes, 0).map_err(at)?;
        Ok(bytes)
    }
}

/// Writes a snapshot durably and removes older ones.
pub(crate) fn store(
    directory: &Path,
    meta: &Meta,
    bytes: &[u8],
) -> Result<SnapshotFile, SnapshotError> {
    let (index, term) = meta.last_log_id.map_or((0, 0), |id| (id.index, id.leader_id.term));
    let path = directory.join(format!("{index:020}-{term:020}.snapshot"));
    let file = replace_file(&path, bytes)
        .map_err(|source| SnapshotError::Io { path: path.clone(), source })?;
    for older in list(directory)?.into_iter().filter(|older| *older < path) {
        // A leftover file only wastes space, because only the newest is read.
        let _ = host::files().remove(&older);
    }
    Ok(SnapshotFile { path, file: file.into() })
}

/// Loads the newest snapshot, if there is one.
///
/// A damaged snapshot is an error. There is no fallback, because its entries may have been purged
/// from the log.
pub(crate) fn load(directory: &Path) -> Result<Option<(Meta, View, SnapshotFile)>, SnapshotError> {
    let Some(path) = list(directory)?.pop() else { return Ok(None) };
    let opened = host::files().open(&path, Mode::Read);
    let file = opened.map_err(|source| SnapshotError::Io { path: path.clone(), source })?;
    let file = SnapshotFile { path: path.clone(), file: file.into() };
    match decode(&file.read()?) {
        Ok((meta, view)) => Ok(Some((meta, view, file))),
        Err(error) => Err(SnapshotError::Damaged { path, source: Box::new(error) }),
    }
}

/// Lists the snapshot files, oldest first.
fn list(directory: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
    let at = |source| SnapshotError::Io { path: directory.to_owned(), source };
    let mut paths = host::files().list(directory).map_err(at)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
    paths.sort();
    Ok(paths)
}
