//! Objects in an S3 bucket.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectMeta, ObjectStore as _, ObjectStoreExt, RetryConfig};

use crate::retry::{Cause, Patience, Retry};
use crate::{Listed, Listing, ObjectStore, OpenError, Request, S3Options, StoreError};

const DEADLINE_DEFAULT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Bucket {
    location: String,
    client: PrefixStore<AmazonS3>,
    retry: Retry,
    /// Amazon's directory buckets list their keys in no order, so such a listing cannot continue.
    lists_in_order: bool,
}

impl Bucket {
    /// `location` is a bucket's name, and optionally a slash and a prefix.
    pub(crate) fn open(location: &str, options: &S3Options) -> Result<Bucket, OpenError> {
        Bucket::build(AmazonS3Builder::from_env(), location, options)
    }

    fn build(
        builder: AmazonS3Builder,
        location: &str,
        options: &S3Options,
    ) -> Result<Bucket, OpenError> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        if bucket.is_empty()
            || !bucket.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it))
        {
            return Err(OpenError::BadBucket);
        }
        let retry = Retry { deadline: options.deadline.unwrap_or(DEADLINE_DEFAULT) };
        let mut builder = builder
            .with_bucket_name(bucket)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
        // A bucket with Object Lock refuses an upload without a checksum.
        if builder.get_config_value(&AmazonS3ConfigKey::Checksum).is_none() {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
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
        let lists_in_order = !bucket.ends_with("--x-s3");
        Ok(Bucket { location: location.to_owned(), client, retry, lists_in_order })
    }

    /// Lists the objects after `last`, and returns whether those are all. An error that follows
    /// some objects only ends the part.
    async fn list_part(
        &self,
        folder: &str,
        last: Option<&Path>,
        patience: Patience,
    ) -> Result<(Vec<ObjectMeta>, bool), Cause> {
        let folder = Path::from(folder);
        let mut objects = match last {
            Some(last) => self.client.list_with_offset(Some(&folder), last),
            None => self.client.list(Some(&folder)),
        };
        let mut part = Vec::new();
        loop {
            match patience.wait(objects.try_next()).await.and_then(|next| Ok(next?)) {
                Ok(Some(object)) => part.push(object),
                Ok(None) => return Ok((part, true)),
                Err(error) => {
                    let has_advanced = part.last().map(|object| &object.location) > last;
                    let continues = self.lists_in_order && has_advanced;
                    return if continues { Ok((part, false)) } else { Err(error) };
                }
            }
        }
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
        Box::pin(async move {
            let mut listing = Listing::new();
            let mut last = None;
            // The client takes an error that comes with the status 200 for an empty page.
            let mut may_be_empty = false;
            loop {
                let attempt = |patience| self.list_part(folder, last.as_ref(), patience);
                let listed = self.retry.run(0, attempt).await;
                let (part, is_complete) =
                    listed.map_err(|cause| StoreError::new("list", folder, cause))?;
                for ObjectMeta { location, size, last_modified, .. } in part {
                    let listed = Listed { bytes: size, modified: last_modified.into() };
                    listing.insert(location.to_string(), listed);
                    last = Some(location);
                }
                if is_complete && (may_be_empty || !listing.is_empty()) {
                    return Ok(listing);
                }
                may_be_empty = true;
            }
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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn response(status: u16, body: &str) -> String {
        let length = body.len();
        let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\netag: \"0\"");
        format!("{head}\r\ncontent-length: {length}\r\n\r\n{body}")
    }

    fn failure(status: u16, code: &str) -> String {
        response(status, &format!("<Error><Code>{code}</Code></Error>"))
    }

    fn page(key: &str, rest: &str) -> String {
        let time = "<LastModified>2020-01-01T00:00:00Z</LastModified>";
        let object = format!("<Contents><Key>p/f/{key}</Key><Size>1</Size>{time}</Contents>");
        response(200, &format!("<ListBucketResult>{object}{rest}</ListBucketResult>"))
    }

    fn deletion(code: Option<&str>) -> String {
        let result = code.map_or("<Deleted><Key>p/f/a</Key></Deleted>".to_owned(), |code| {
            format!("<Error><Key>p/f/a</Key><Code>{code}</Code><Message>no</Message></Error>")
        });
        response(200, &format!("<DeleteResult>{result}</DeleteResult>"))
    }

    /// Runs `call` against a server on loopback that sends these responses. Returns its result, and
    /// the head of each request.
    async fn exchange<T>(
        responses: &[String],
        call: impl AsyncFnOnce(&Bucket) -> T,
    ) -> (T, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Some(format!("http://{}", listener.local_addr().unwrap()));
        let builder = AmazonS3Builder::new()
            .with_access_key_id("test")
            .with_secret_access_key("test")
            .with_region("us-east-1");
        let options = S3Options { endpoint, ..S3Options::default() };
        let bucket = Bucket::build(builder, "bucket/p", &options).unwrap();
        let mut heads = Vec::new();
        let serving = async {
            for response in responses {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut head = String::new();
                while stream.read_line(&mut head).await.unwrap() > 2 {}
                let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
                let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
                stream.read_exact(&mut body).await.unwrap();
                heads.push(head);
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            drop(listener.accept().await);
        };
        let result = tokio::select! {
            result = call(&bucket) => result,
            () = serving => panic!("the client has sent too many requests"),
        };
        (result, heads)
    }

    async fn put(bucket: &Bucket) -> Result<(), StoreError> {
        bucket.put("f/a", vec!["tea".into()]).await
    }

    #[tokio::test]
    async fn upload_has_a_checksum_and_outlasts_passing_faults() {
        let faults = [failure(400, "RequestTimeout"), failure(503, ""), failure(429, "")];
        for fault in faults.into_iter().chain([String::new()]) {
            let (written, heads) = exchange(&[fault, response(200, "")], put).await;

            written.unwrap();
            assert!(heads[1].contains("x-amz-checksum-sha256: "), "{heads:?}");
        }
    }

    #[tokio::test]
    async fn refusal_is_not_repeated() {
        for (status, code) in
            [(403, "AccessDenied"), (400, "InvalidRequest"), (404, "NoSuchBucket"), (301, "")]
        {
            exchange(&[failure(status, code)], put).await.0.unwrap_err();
        }
        let denied = [deletion(Some("AccessDenied"))];
        exchange(&denied, async |bucket| bucket.delete("f/a").await).await.0.unwrap_err();
    }

    #[tokio::test]
    async fn deletion_outlasts_a_closed_connection_and_an_error_for_its_key() {
        let responses = [String::new(), deletion(Some("InternalError")), deletion(None)];

        let (deleted, heads) =
            exchange(&responses, async |bucket| bucket.delete("f/a").await).await;

        deleted.unwrap();
        assert_eq!(heads.len(), 3);
    }

    #[tokio::test]
    async fn listing_that_is_cut_off_continues_after_its_last_key() {
        let first = page("a", "<NextContinuationToken>t</NextContinuationToken>");
        let last = page("b", "");
        let cut = last[..last.len() - 9].to_owned();
        let responses = [cut.clone(), first, cut, last];

        let (listed, heads) = exchange(&responses, async |bucket| bucket.list("f").await).await;

        assert_eq!(Vec::from_iter(listed.unwrap().into_keys()), ["f/a", "f/b"]);
        assert!(heads[3].contains("start-after=p%2Ff%2Fa"), "{heads:?}");
    }
}
