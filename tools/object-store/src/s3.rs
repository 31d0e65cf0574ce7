//! Objects in an S3 bucket.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ClientConfigKey, ObjectStore as _, ObjectStoreExt, RetryConfig};

use crate::retry::{Patience, Retry};
use crate::{Listed, Listing, ObjectStore, OpenError, Request, S3Options, StoreError};

const DEADLINE_DEFAULT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Bucket {
    location: String,
    client: PrefixStore<AmazonS3>,
    retry: Retry,
}

impl Bucket {
    /// `location` is a bucket's name, and optionally a slash and a prefix.
    pub(crate) fn open(location: &str, options: &S3Options) -> Result<Bucket, OpenError> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        if bucket.is_empty()
            || !bucket.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
        {
            return Err(OpenError::BadBucket);
        }
        let retry = Retry { deadline: options.deadline.unwrap_or(DEADLINE_DEFAULT) };
        let retries = RetryConfig {
            backoff: BackoffConfig { max_backoff: Duration::from_secs(2), ..Default::default() },
            max_retries: usize::MAX,
            retry_timeout: retry.client_period(),
        };
        let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retries);
        // The client's default of 30 s is too short for whole objects on a slow link.
        if std::env::var_os("AWS_TIMEOUT").is_none() {
            builder =
                builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), "1h");
        }
        if builder.get_config_value(&AmazonS3ConfigKey::AccessKeyId).is_none()
            && !options.instance_credentials
        {
            return Err(OpenError::NoCredentials);
        }
        let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
        let from_environment = || keys.iter().find_map(|key| builder.get_config_value(key));
        if let Some(endpoint) = options.endpoint.clone().or_else(from_environment) {
            let is_plain = endpoint.starts_with("http://");
            if !is_plain && !endpoint.starts_with("https://") {
                return Err(OpenError::BadEndpoint);
            }
            builder = builder.with_allow_http(is_plain).with_config(keys[0], endpoint);
        }
        let prefix = Path::parse(prefix).map_err(|it| StoreError::new("use", location, it))?;
        let client = builder.build().map_err(|it| StoreError::new("use", location, it))?;
        let client = PrefixStore::new(client, prefix);
        Ok(Bucket { location: location.to_owned(), client, retry })
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}", self.location)
    }
}

impl ObjectStore for Bucket {
    fn put<'a>(&'a self, name: &'a str, parts: Vec<Bytes>) -> Request<'a, ()> {
        Box::pin(async move {
            let content = &Bytes::from(parts.concat());
            let attempt = |patience: Patience| async move {
                patience.wait(self.client.put(&name.into(), content.clone().into())).await??;
                Ok(())
            };
            let written = self.retry.run(content.len() as u64, attempt).await;
            written.map_err(|it| StoreError::new("write", name, it))
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Request<'a, Option<Bytes>> {
        self.get_prefix(name, usize::MAX)
    }

    fn get_prefix<'a>(&'a self, name: &'a str, bytes_max: usize) -> Request<'a, Option<Bytes>> {
        let attempt = move |patience: Patience| async move {
            let mut body = match patience.wait(self.client.get(&name.into())).await? {
                Err(object_store::Error::NotFound { .. }) => return Ok(None),
                found => found?.into_stream(),
            };
            let mut parts = Vec::new();
            let mut bytes_left = bytes_max;
            while bytes_left > 0
                && let Some(mut part) = patience.wait(body.try_next()).await??
            {
                part.truncate(bytes_left);
                bytes_left -= part.len();
                parts.push(part);
            }
            Ok(Some(parts.concat().into()))
        };
        Box::pin(async move {
            self.retry.run(0, attempt).await.map_err(|it| StoreError::new("read", name, it))
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Request<'a, Listing> {
        let attempt = move |patience: Patience| async move {
            let mut objects = self.client.list(Some(&folder.into()));
            let mut listing = Listing::new();
            while let Some(object) = patience.wait(objects.try_next()).await?? {
                let listed = Listed { bytes: object.size, modified: object.last_modified.into() };
                listing.insert(object.location.to_string(), listed);
            }
            Ok(listing)
        };
        Box::pin(async move {
            self.retry.run(0, attempt).await.map_err(|it| StoreError::new("list", folder, it))
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Request<'a, ()> {
        let attempt = move |patience: Patience| async move {
            Ok(patience.wait(self.client.delete(&name.into())).await??)
        };
        Box::pin(async move {
            self.retry.run(0, attempt).await.map_err(|it| StoreError::new("delete", name, it))
        })
    }

    fn exists(&self) -> Request<'_, bool> {
        let attempt = move |patience: Patience| async move {
            Ok(patience.wait(self.client.list(None).try_next()).await??.is_some())
        };
        Box::pin(async move {
            self.retry.run(0, attempt).await.map_err(|it| StoreError::new("list", self, it))
        })
    }
}
