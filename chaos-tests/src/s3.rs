//! An S3 client for tests and benchmarks, whose requests are signed in their address.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use jiff::Timestamp;
use quorate_api::clock::Clock;
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use rusty_s3::signing::sign;
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};

/// How long a signature holds.
const SIGNED_FOR: Duration = Duration::from_secs(3600);

/// One endpoint, one bucket.
#[derive(Debug, Clone)]
pub struct Client {
    bucket: Bucket,
    credentials: Credentials,
    http: reqwest::Client,
}

impl Client {
    /// Speaks to `host:port`.
    ///
    /// # Errors
    /// That is no address.
    pub fn new(address: &str, bucket: &str, credentials: Credentials) -> Result<Self> {
        let endpoint = Url::parse(&format!("http://{address}"))?;
        Ok(Self {
            bucket: Bucket::new(endpoint, UrlStyle::Path, bucket.to_owned(), "us-east-1")?,
            credentials,
            http: reqwest::Client::builder().build()?,
        })
    }

    fn key(&self) -> Option<&Credentials> {
        Some(&self.credentials)
    }

    /// Makes the bucket.
    ///
    /// # Errors
    /// No answer.
    pub async fn create_bucket(&self) -> Result<StatusCode> {
        let url = self.bucket.create_bucket(&self.credentials).sign(SIGNED_FOR);
        Ok(self.http.put(url).send().await?.status())
    }

    /// An upload, to be sent.
    pub fn upload(&self, key: &str, body: Vec<u8>) -> RequestBuilder {
        let url = self.bucket.put_object(self.key(), key).sign(SIGNED_FOR);
        self.http.put(url).body(body)
    }

    /// The same with a further header that the signature covers.
    pub fn upload_signing(&self, key: &str, body: Vec<u8>, (name, value): (&str, &str)) -> RequestBuilder {
        let mut action = self.bucket.put_object(self.key(), key);
        action.headers_mut().insert(name, value);
        self.http
            .put(action.sign(SIGNED_FOR))
            .header(name, value.as_bytes())
            .body(body)
    }

    /// Uploads an object.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn put(&self, key: &str, body: Vec<u8>) -> Result<()> {
        let answer = self.upload(key, body).send().await?;
        let status = answer.status();
        if status.is_success() {
            return Ok(());
        }
        bail!("PUT {key}: {status} {}", answer.text().await?)
    }

    /// A copy within the bucket, to be sent.
    pub fn copy(&self, from: &str, to: &str) -> RequestBuilder {
        let (name, source) = ("x-amz-copy-source", format!("{}/{from}", self.bucket.name()));
        let mut action = self.bucket.put_object(self.key(), to);
        action.headers_mut().insert(name, source.clone());
        self.http.put(action.sign(SIGNED_FOR)).header(name, source.as_bytes())
    }

    /// Deletes one version of an object permanently.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn delete_version(&self, key: &str, id: &str) -> Result<()> {
        let url = self.signed(rusty_s3::Method::Delete, self.bucket.object_url(key), ("versionId", id))?;
        self.http.delete(url).send().await?.error_for_status()?;
        Ok(())
    }

    /// Sends a request for an object, and returns the response regardless of its status.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn send(&self, method: Method, key: &str) -> Result<Response> {
        Ok(self.request(method, key).send().await?)
    }

    /// The request of [`Self::ask`], not sent yet.
    pub fn request(&self, method: Method, key: &str) -> RequestBuilder {
        let url = match method {
            Method::HEAD => self.bucket.head_object(self.key(), key).sign(SIGNED_FOR),
            Method::DELETE => self.bucket.delete_object(self.key(), key).sign(SIGNED_FOR),
            _ => self.bucket.get_object(self.key(), key).sign(SIGNED_FOR),
        };
        self.http.request(method, url)
    }

    /// An object's content.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn get(&self, key: &str) -> Result<Vec<u8>> {
        let answer = self.send(Method::GET, key).await?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer.bytes().await?.to_vec());
        }
        bail!("GET {key}: {status} {}", answer.text().await?)
    }

    /// Creates a multipart upload and returns its id.
    ///
    /// # Errors
    /// If the response is missing or unexpected.
    pub async fn begin_parts(&self, key: &str) -> Result<String> {
        let url = self.signed(rusty_s3::Method::Post, self.bucket.object_url(key), ("uploads", ""))?;
        let xml = self.http.post(url).send().await?.error_for_status()?.text().await?;
        let id = xml.split("<UploadId>").nth(1).and_then(|rest| rest.split('<').next());
        Ok(id.context("no id of the upload")?.to_owned())
    }

    /// Uploads one part, numbered from 1; its `ETag`.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn put_part(&self, key: &str, id: &str, nth: u16, body: Vec<u8>) -> Result<String> {
        let url = self.bucket.upload_part(self.key(), key, nth, id).sign(SIGNED_FOR);
        let answer = self.http.put(url).body(body).send().await?.error_for_status()?;
        Ok(answer.headers().get("etag").context("no ETag")?.to_str()?.to_owned())
    }

    /// Makes an object of the parts with these `ETag`s.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn end_parts(&self, key: &str, id: &str, tags: &[String]) -> Result<()> {
        let parts = (1..)
            .zip(tags)
            .map(|(nth, tag)| format!("<Part><PartNumber>{nth}</PartNumber><ETag>{tag}</ETag></Part>"));
        let body = format!(
            "<CompleteMultipartUpload>{}</CompleteMultipartUpload>",
            parts.collect::<String>()
        );
        let url = self.signed(rusty_s3::Method::Post, self.bucket.object_url(key), ("uploadId", id))?;
        self.http.post(url).body(body).send().await?.error_for_status()?;
        Ok(())
    }

    /// Aborts a multipart upload.
    ///
    /// # Errors
    /// If the response is missing or unexpected.
    pub async fn abort_parts(&self, key: &str, id: &str) -> Result<()> {
        let url = self.signed(rusty_s3::Method::Delete, self.bucket.object_url(key), ("uploadId", id))?;
        self.http.delete(url).send().await?.error_for_status()?;
        Ok(())
    }

    /// Lets the bucket keep the versions of its objects.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn keep_versions(&self) -> Result<()> {
        let url = self.signed(
            rusty_s3::Method::Put,
            self.bucket.base_url().clone(),
            ("versioning", ""),
        )?;
        let body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        self.http.put(url).body(body).send().await?.error_for_status()?;
        Ok(())
    }

    /// Status and text of a `GET` with one parameter, such as `("versions", "")`. An empty `key` means the bucket.
    ///
    /// # Errors
    /// No answer.
    pub async fn query(&self, key: &str, query: (&str, &str)) -> Result<(StatusCode, String)> {
        let url = self.signed(rusty_s3::Method::Get, self.bucket.object_url(key), query)?;
        let answer = self.http.get(url).send().await?;
        Ok((answer.status(), answer.text().await?))
    }

    /// Any request, not sent yet. `query` and `headers` are signed, and must be sorted by name. An empty `key` means the bucket.
    ///
    /// # Errors
    /// The method or the key cannot be signed.
    pub fn call(
        &self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
    ) -> Result<RequestBuilder> {
        let signed = match method {
            Method::GET => rusty_s3::Method::Get,
            Method::HEAD => rusty_s3::Method::Head,
            Method::POST => rusty_s3::Method::Post,
            Method::PUT => rusty_s3::Method::Put,
            Method::DELETE => rusty_s3::Method::Delete,
            _ => bail!("cannot sign {method}"),
        };
        let url = self.signed_with(signed, self.bucket.object_url(key), query, headers)?;
        let request = self.http.request(method, url);
        Ok(headers.iter().fold(request, |request, (name, value)| {
            request.header(*name, value.as_bytes())
        }))
    }

    /// Uploads an object as a multipart upload of one part, so that its `ETag` is not its MD5.
    ///
    /// # Errors
    /// No answer, or not the right one.
    pub async fn put_multipart(&self, key: &str, body: Vec<u8>) -> Result<()> {
        let id = self.begin_parts(key).await?;
        let tag = self.put_part(key, &id, 1, body).await?;
        self.end_parts(key, &id, &[tag]).await
    }

    /// The library signs these itself only with a feature that brings a parser for XML, or not at all.
    fn signed(&self, method: rusty_s3::Method, url: Url, query: (&str, &str)) -> Result<Url> {
        self.signed_with(method, url, &[query], &[])
    }

    fn signed_with(
        &self,
        method: rusty_s3::Method,
        url: Url,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
    ) -> Result<Url> {
        let now = i64::try_from(Clock.unix().0 / 1000)?;
        let (access, secret) = (self.credentials.key(), self.credentials.secret());
        Ok(sign(
            &Timestamp::from_second(now)?,
            method,
            url,
            access,
            secret,
            None,
            self.bucket.region(),
            SIGNED_FOR.as_secs(),
            query.iter().copied(),
            headers.iter().copied(),
        ))
    }

    /// Sends `HeadBucket` and returns the status.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn head_bucket(&self) -> Result<StatusCode> {
        let url = self.bucket.head_bucket(self.key()).sign(SIGNED_FOR);
        Ok(self.http.head(url).send().await?.status())
    }
}
