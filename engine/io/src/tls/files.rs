//! The PEM files of a process. No error or debug output contains their content.

use std::io::Read;
use std::path::{Path, PathBuf};

/// The largest file that is read.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The PEM files that [`Tls`](super::Tls) reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    authorities: PathBuf,
    own: Option<[PathBuf; 2]>,
}

impl TlsFiles {
    /// Trusts the certificate authorities in this file, and no others.
    pub fn new(authorities: impl Into<PathBuf>) -> TlsFiles {
        TlsFiles { authorities: authorities.into(), own: None }
    }

    /// Adds the own certificate, followed by any intermediate ones, and its private key. A member
    /// needs them.
    #[must_use]
    pub fn with_certificate(self, chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> TlsFiles {
        TlsFiles { own: Some([chain.into(), key.into()]), ..self }
    }
}

/// Why TLS could not be set up.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The library was built without the Cargo feature `tls`.
    #[error("this build has no TLS; enable the Cargo feature `tls`")]
    NotBuilt,
    /// A file could not be read.
    #[error("cannot read {}: {reason}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        reason: std::io::Error,
    },
    /// A file does not have the expected content.
    #[error("{} {problem}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// A reloaded certificate has another name or role than the one in use.
    #[error("the file of the own certificate now has another name or role than before")]
    OtherSubject,
    /// The thread that reloads the files could not be started.
    #[error("cannot start a thread: {source}")]
    Thread {
        /// The operating system's error.
        source: std::io::Error,
    },
}

/// The content of all files.
#[derive(PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) authorities: PemFile,
    /// The certificate chain and the key.
    pub(super) own: Option<[PemFile; 2]>,
}

#[derive(PartialEq, Eq)]
pub(super) struct PemFile {
    pub(super) path: PathBuf,
    pub(super) bytes: Vec<u8>,
}

impl Contents {
    pub(super) fn read(files: &TlsFiles) -> Result<Contents, TlsError> {
        let authorities = PemFile::read(&files.authorities)?;
        let own = match &files.own {
            Some([chain, key]) => Some([PemFile::read(chain)?, PemFile::read(key)?]),
            None => None,
        };
        Ok(Contents { authorities, own })
    }
}

impl PemFile {
    fn read(path: &Path) -> Result<PemFile, TlsError> {
        let path = path.to_owned();
        let mut bytes = Vec::new();
        let read = std::fs::File::open(&path)
            .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
        if let Err(reason) = read {
            return Err(TlsError::Read { path, reason });
        }
        let is_too_long = bytes.len() as u64 > FILE_BYTES_MAX;
        // Some Windows editors start a text file with a byte order mark. In a file that was joined
        // from several, it can be anywhere.
        let text = String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
        let file = PemFile { path, bytes: text.into_bytes() };
        if is_too_long {
            Err(file.invalid(format!("has more than {FILE_BYTES_MAX} bytes")))
        } else if file.bytes.contains(&0) {
            Err(file.invalid("is binary or UTF-16; save it in PEM format, as UTF-8"))
        } else {
            Ok(file)
        }
    }

    pub(super) fn invalid(&self, problem: impl Into<String>) -> TlsError {
        TlsError::Invalid { path: self.path.clone(), problem: problem.into() }
    }
}
