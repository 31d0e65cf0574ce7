//! The errors of opening a store, and of its requests.

use std::error::Error;

/// Why a store cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The text is neither a path nor a supported URL.
    #[error(
        "{url:?} is neither a local directory nor s3://BUCKET/PREFIX; mount the directory of \
         another machine first, and put ./ before a local one whose name has a colon"
    )]
    BadUrl {
        /// The text.
        url: String,
    },
    /// The Cargo feature `s3` is off.
    #[error("this program was built without the Cargo feature `s3`")]
    BuiltWithoutS3,
    /// The bucket's name is empty or invalid.
    #[error("expected s3://BUCKET or s3://BUCKET/PREFIX")]
    BadBucket,
    /// There are no keys, and the metadata service may not be asked.
    #[error("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or allow instance credentials")]
    NoCredentials,
    /// The endpoint is not an HTTP URL.
    #[error("the S3 endpoint must start with https:// or http://")]
    BadEndpoint,
    /// The S3 client cannot be built, for example without the system's certificates.
    #[error(transparent)]
    Client(#[from] StoreError),
}

/// A request that has failed. It may have taken effect, and is safe to repeat.
#[derive(Debug, thiserror::Error)]
#[error("cannot {verb} {name}")]
#[non_exhaustive]
pub struct StoreError {
    /// What the request was to do, such as `write`.
    pub verb: &'static str,
    /// The object, the folder or the path.
    pub name: String,
    /// The cause.
    pub source: Box<dyn Error + Send + Sync>,
}

impl StoreError {
    /// Creates the error of a request.
    pub fn new(
        verb: &'static str,
        name: impl ToString,
        source: impl Into<Box<dyn Error + Send + Sync>>,
    ) -> StoreError {
        StoreError { verb, name: name.to_string(), source: source.into() }
    }
}
