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

const MAGIC: [u8; 8] = *b"PALSNAP1";
const VERSION: u32 = 2;
/// The size of the magic, version and checksum.
const CHECKED_FROM: usize = 16;
/// The size of those fields and of the meta part's length.
const HEADER_BYTES: usize = 24;
/// A file is checked in pieces of this size.
const PIECE_BYTES: usize = 1 << 20;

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

/// The fields of a snapshot's header.
struct Header {
    crc: u32,
    meta_bytes: u64,
}

fn decode_header(bytes: &[u8]) -> Result<Header, SnapshotError> {
    let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or(SnapshotError::Truncated)?;
    if header[..8] != MAGIC {
        return Err(SnapshotError::NotASnapshot);
    }
    let word = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    if word(8) != VERSION {
        return Err(SnapshotError::NewerVersion { found: word(8), supported: VERSION });
    }
    let meta_bytes = u64::from(word(16)) | u64::from(word(20)) << 32;
    Ok(Header { crc: word(12), meta_bytes })
}

/// Reads a snapshot from a path that an operator has named. It checks the file piece by piece
/// first, so that a wrong file of any size needs little memory.
pub(crate) fn read_named(path: &Path) -> Result<(Meta, View), SnapshotError> {
    let at = |source| SnapshotError::Io { path: path.to_owned(), source };
    let file = host::files().open(path, Mode::Read).map_err(at)?;
    let length = file.length().map_err(at)?;
    let mut piece = vec![0; PIECE_BYTES];
    let mut expected = None;
    let mut hasher = crc32fast::Hasher::new();
    for position in (0..length).step_by(PIECE_BYTES) {
        piece.truncate(usize::try_from(length - position).unwrap_or(PIECE_BYTES));
        file.read(&mut piece, position).map_err(at)?;
        if position == 0 {
            expected = Some(decode_header(&piece)?.crc);
        }
        hasher.update(&piece[if position == 0 { CHECKED_FROM } else { 0 }..]);
    }
    if expected.ok_or(SnapshotError::Truncated)? != hasher.finalize() {
        return Err(SnapshotError::Checksum);
    }
    decode(&SnapshotFile { path: path.to_owned(), file: file.into() }.read()?)
}

/// Checks and decodes a snapshot.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Meta, View), SnapshotError> {
    let Header { crc, meta_bytes } = decode_header(bytes)?;
    if crc32fast::hash(&bytes[CHECKED_FROM..]) != crc {
        return Err(SnapshotError::Checksum);
    }
    let (meta, view) = usize::try_from(meta_bytes)
        .ok()
        .and_then(|meta_bytes| bytes[HEADER_BYTES..].split_at_checked(meta_bytes))
        .ok_or(SnapshotError::Truncated)?;
    Ok((postcard::from_bytes(meta)?, View::decode(view)?))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The file is sparse, and larger than any memory.
    #[test]
    fn huge_file_is_refused_without_being_read_whole() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 40).unwrap();

        assert!(matches!(read_named(file.path()), Err(SnapshotError::NotASnapshot)));
    }

    #[test]
    fn named_file_of_several_pieces_is_read_only_if_it_is_intact() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let meta = Meta { snapshot_id: "x".repeat(PIECE_BYTES * 5 / 2), ..Meta::default() };
        let bytes = encode(&meta, &View::default());
        std::fs::write(&file, &bytes).unwrap();
        assert!(read_named(file.path()).unwrap().0 == meta);

        for length in [bytes.len() + 1, PIECE_BYTES] {
            file.as_file().set_len(length as u64).unwrap();
            assert!(matches!(read_named(file.path()), Err(SnapshotError::Checksum)));
        }
        file.as_file().set_len(0).unwrap();
        assert!(matches!(read_named(file.path()), Err(SnapshotError::Truncated)));
    }
}
