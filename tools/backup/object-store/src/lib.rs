//! Named objects in a directory, in an S3 bucket, or in memory with injected faults.
//!
//! Calls must run on a tokio runtime.
//!
//! ```
//! use palisade_object_store::S3Options;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let url = directory.path().to_str().ok_or("not UTF-8")?;
//! let store = palisade_object_store::open(url, &S3Options::default())?;
//! store.put("notes/first", vec!["tea".into()]).await?;
//!
//! assert_eq!(store.get("notes/first").await?, Some("tea".into()));
//! assert_eq!(store.list("notes").await?["notes/first"].bytes, 3);
//! # Ok(())
//! # }
//! ```

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod directory;
mod error;
#[cfg(any(feature = "s3", test))]
mod retry;
#[cfg(feature = "s3")]
mod s3;
mod simulated;

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::future::BoxFuture;

pub use directory::Directory;
pub use error::{OpenError, StoreError};
pub use simulated::{Faults, SimulatedStore};

/// The future of a request.
pub type Request<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// The objects of one folder, by their whole names.
pub type Listing = BTreeMap<String, Listed>;

/// A place for objects, whose names have the form `folder/file`. It displays as its path or URL.
///
/// A request that has failed, or whose future was dropped, may still take effect.
pub trait ObjectStore: Debug + Display + Send + Sync {
    /// Writes or replaces an object, atomically and durably.
    fn put<'a>(&'a self, name: &'a str, parts: Vec<Bytes>) -> Request<'a, ()>;

    /// Returns an object, or `None` if it does not exist.
    fn get<'a>(&'a self, name: &'a str) -> Request<'a, Option<Bytes>>;

    /// Like [`get`](Self::get), but returns only the first `bytes_max` bytes of a longer object.
    /// A store should override this, so that a wrong object of any size needs no more memory.
    fn get_prefix<'a>(&'a self, name: &'a str, bytes_max: usize) -> Request<'a, Option<Bytes>> {
        Box::pin(async move {
            Ok(self.get(name).await?.map(|content| content.slice(..content.len().min(bytes_max))))
        })
    }

    /// Lists a folder. The result shows every request that ended before the call.
    fn list<'a>(&'a self, folder: &'a str) -> Request<'a, Listing>;

    /// Deletes an object if it exists.
    fn delete<'a>(&'a self, name: &'a str) -> Request<'a, ()>;

    /// Returns whether the directory exists, or whether any object has the bucket's prefix.
    fn exists(&self) -> Request<'_, bool>;
}

/// An object in a [`Listing`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Listed {
    /// Its size.
    pub bytes: u64,
    /// When it was written, by the store's clock.
    pub modified: SystemTime,
}

/// How to reach a bucket. The keys and the region come from `AWS_ACCESS_KEY_ID`,
/// `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN` and `AWS_REGION`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct S3Options {
    /// The server's URL. The default is `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or else Amazon's.
    pub endpoint: Option<String>,
    /// Without keys, ask the cloud's metadata service for them.
    pub instance_credentials: bool,
    /// How long a request is retried while the server fails or is silent. The default is a minute.
    pub deadline: Option<Duration>,
}

/// Returns the store at a path, at `file://PATH`, or with the feature `s3` at `s3://BUCKET/PREFIX`.
///
/// # Errors
///
/// The URL or the credentials cannot be used. Nothing is sent or created yet.
#[cfg_attr(not(feature = "s3"), expect(unused_variables, reason = "only S3 has options"))]
pub fn open(url: &str, options: &S3Options) -> Result<Arc<dyn ObjectStore>, OpenError> {
    match url.split_once("://") {
        _ if !url.is_empty() && !looks_remote(url) => Ok(Arc::new(Directory::new(url))),
        Some(("file", path)) if !path.is_empty() && !has_host(path) => {
            Ok(Arc::new(Directory::new(path)))
        }
        #[cfg(feature = "s3")]
        Some(("s3", location)) => Ok(Arc::new(s3::Bucket::open(location, options)?)),
        #[cfg(not(feature = "s3"))]
        Some(("s3", _)) => Err(OpenError::BuiltWithoutS3),
        _ => Err(OpenError::BadUrl { url: url.to_owned() }),
    }
}

/// Returns whether a text could mean another machine: a URL, even a mistyped one, `HOST:PATH` as for
/// scp, or a network share. It must not become a local directory.
fn looks_remote(text: &str) -> bool {
    let first = text.split('/').next().unwrap_or_default();
    first.contains(':') || text.starts_with("//") || text.starts_with(r"\\")
}

/// Returns whether the text after `file://` could start with a host's name.
fn has_host(path: &str) -> bool {
    looks_remote(path) || (path.contains('/') && !path.starts_with(['/', '.']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_url_or_remote_path_is_not_a_directory() {
        let is_refused =
            |url| matches!(open(url, &S3Options::default()), Err(OpenError::BadUrl { .. }));

        for url in ["", "s3:/bucket/prefix", "s3:bucket", "S3://bucket", "file://", "host:backups"]
        {
            assert!(is_refused(url), "{url}");
        }
        for remote in [
            "backup@vault:/srv/palisade",
            "vault.example.com:backups",
            "nas-1:",
            "10.0.0.5:9000/bucket",
            "[::1]:/srv",
            "//vault/share",
            r"\\vault\share",
            "file://vault/srv",
            "file://backup@vault:srv",
        ] {
            assert!(is_refused(remote), "{remote}");
        }
        for path in ["backups", "a@b", "./s3:", "/backups/12:00", "file:///a:b", "file://./a/b"] {
            assert!(!is_refused(path), "{path}");
        }
    }
}
