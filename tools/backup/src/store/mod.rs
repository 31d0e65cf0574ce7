//! Where the objects of an archive are kept.

pub(crate) mod directory;
#[cfg(feature = "s3")]
pub(crate) mod s3;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::SystemTime;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::Result;

/// How to reach a bucket. The keys and the region come from `AWS_ACCESS_KEY_ID`,
/// `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN` and `AWS_REGION`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct S3Options {
    /// The server's URL. The default is `AWS_ENDPOINT_URL`, or else Amazon's.
    pub endpoint: Option<String>,
    /// Without keys, ask the cloud's metadata service for them.
    pub instance_credentials: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Listed {
    pub(crate) bytes: u64,
    pub(crate) modified: SystemTime,
}

pub(crate) type Listing = BTreeMap<String, Listed>;

/// Names have the form `folder/file`.
pub(crate) trait Store: Debug + Send + Sync {
    /// Writes an object atomically and durably.
    fn put(&self, name: String, parts: Vec<Bytes>) -> BoxFuture<'_, Result<()>>;
    fn get(&self, name: String) -> BoxFuture<'_, Result<Option<Bytes>>>;
    fn list(&self, folder: &'static str) -> BoxFuture<'_, Result<Listing>>;
    fn delete(&self, name: String) -> BoxFuture<'_, Result<()>>;
}
