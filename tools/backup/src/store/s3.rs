//! Objects in an S3 bucket.

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectStore, ObjectStoreExt};

use super::{Listed, Listing, S3Options, Store};
use crate::error::Context;
use crate::{BackupError, Result};

#[derive(Debug)]
pub(crate) struct Bucket(PrefixStore<AmazonS3>);

impl Bucket {
    /// `location` is a bucket's name, and optionally a slash and a prefix.
    pub(crate) fn open(location: &str, options: &S3Options) -> Result<Bucket> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        let refuse = |why: &str| Err(BackupError::Refused(why.to_owned()));
        if bucket.is_empty()
            || !bucket.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
        {
            return refuse("expected s3://BUCKET or s3://BUCKET/PREFIX");
        }
        // The default of 30 s is too short for several whole objects on a slow link.
        let timeout = AmazonS3ConfigKey::Client(ClientConfigKey::Timeout);
        let mut builder =
            AmazonS3Builder::from_env().with_bucket_name(bucket).with_config(timeout, "10m");
        if builder.get_config_value(&AmazonS3ConfigKey::AccessKeyId).is_none()
            && !options.instance_credentials
        {
            return refuse(
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or allow instance credentials",
            );
        }
        if let Some(endpoint) = options
            .endpoint
            .clone()
            .or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Endpoint))
        {
            let is_plain = endpoint.starts_with("http://");
            if !is_plain && !endpoint.starts_with("https://") {
                return refuse("the S3 endpoint must start with https:// or http://");
            }
            builder = builder.with_allow_http(is_plain).with_endpoint(endpoint);
        }
        let prefix = Path::parse(prefix).cannot("use", location)?;
        Ok(Bucket(PrefixStore::new(builder.build().cannot("use", location)?, prefix)))
    }
}

impl Store for Bucket {
    fn put(&self, name: String, parts: Vec<Bytes>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.0
                .put(&name[..].into(), parts.concat().into())
                .await
                .map(drop)
                .cannot("write", name)
        })
    }

    fn get(&self, name: String) -> BoxFuture<'_, Result<Option<Bytes>>> {
        Box::pin(async move {
            match self.0.get(&name[..].into()).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                found => found.cannot("read", &name)?.bytes().await.map(Some).cannot("read", name),
            }
        })
    }

    fn list(&self, folder: &'static str) -> BoxFuture<'_, Result<Listing>> {
        let objects = self.0.list(Some(&folder.into())).map_ok(|it| {
            (it.location.to_string(), Listed { bytes: it.size, modified: it.last_modified.into() })
        });
        Box::pin(async move { objects.try_collect().await.cannot("list", folder) })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.0.delete(&name[..].into()).await.cannot("delete", name) })
    }
}
