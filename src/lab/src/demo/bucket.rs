//! A minimal S3 client for one bucket: path-style requests with AWS Signature Version 4.

use std::time::Duration;

use anyhow::Context as _;
use jiff::Timestamp;
use reqwest::{Method, Response, StatusCode};
use sha2::{Digest as _, Sha256};

use crate::inventory::AccountEntry;

/// Not a bucket that the lab's router caches, so every read reaches SeaweedFS.
const NAME: &str = "demo";
const REGION: &str = "us-east-1";
const SIGNED_HEADERS: &str = "host;x-amz-content-sha256;x-amz-date";
/// Longer than the 20 s for which SeaweedFS can keep an object locked after a failure.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const SHA256_BLOCK_BYTES: usize = 64;

/// The demo's bucket. Keys must not need URL encoding.
#[derive(Debug)]
pub(super) struct Bucket {
    http: reqwest::Client,
    address: String,
    account: AccountEntry,
}

impl Bucket {
    /// A client for the S3 endpoint at `address` (`host:port`).
    pub(super) fn new(address: String, account: AccountEntry) -> anyhow::Result<Self> {
        let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let http = builder.timeout(REQUEST_TIMEOUT).build();
        Ok(Self {
            http: http.context("creating the S3 client")?,
            address,
            account,
        })
    }

    /// Creates the bucket unless it exists.
    pub(super) async fn create(&self) -> reqwest::Result<()> {
        let response = self.send(Method::PUT, &format!("/{NAME}"), Vec::new()).await?;
        if response.status() == StatusCode::CONFLICT {
            return Ok(());
        }
        response.error_for_status().map(drop)
    }

    /// Uploads an object.
    pub(super) async fn put(&self, key: &str, content: Vec<u8>) -> reqwest::Result<()> {
        let response = self.send(Method::PUT, &format!("/{NAME}/{key}"), content).await?;
        response.error_for_status().map(drop)
    }

    /// Downloads an object; `None` if it does not exist.
    pub(super) async fn get(&self, key: &str) -> reqwest::Result<Option<Vec<u8>>> {
        let response = self.send(Method::GET, &format!("/{NAME}/{key}"), Vec::new()).await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        Ok(Some(response.error_for_status()?.bytes().await?.to_vec()))
    }

    async fn send(&self, method: Method, path: &str, body: Vec<u8>) -> reqwest::Result<Response> {
        let now = Timestamp::now();
        let (date, time) = (now.strftime("%Y%m%d"), now.strftime("%Y%m%dT%H%M%SZ"));
        let (date, time) = (date.to_string(), time.to_string());
        let (host, payload) = (&self.address, hex::encode(Sha256::digest(&body)));
        let headers = format!("host:{host}\nx-amz-content-sha256:{payload}\nx-amz-date:{time}\n");
        let canonical = format!("{method}\n{path}\n\n{headers}\n{SIGNED_HEADERS}\n{payload}");
        let scope = format!("{date}/{REGION}/s3/aws4_request");
        let to_sign = format!(
            "AWS4-HMAC-SHA256\n{time}\n{scope}\n{}",
            hex::encode(Sha256::digest(canonical))
        );
        let secret = format!("AWS4{}", self.account.password).into_bytes();
        let key = scope.split('/').fold(secret, |key, part| hmac(&key, part));
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={SIGNED_HEADERS}, Signature={}",
            self.account.user,
            hex::encode(hmac(&key, &to_sign))
        );
        self.http
            .request(method, format!("http://{host}{path}"))
            .header("authorization", authorization)
            .header("content-length", body.len())
            .header("x-amz-content-sha256", payload)
            .header("x-amz-date", time)
            .body(body)
            .send()
            .await
    }
}

/// HMAC-SHA256 (RFC 2104).
fn hmac(key: &[u8], message: &str) -> Vec<u8> {
    let mut block = if key.len() > SHA256_BLOCK_BYTES {
        Sha256::digest(key).to_vec()
    } else {
        key.to_vec()
    };
    block.resize(SHA256_BLOCK_BYTES, 0);
    let keyed = |pad: u8| Sha256::new_with_prefix(block.iter().map(|byte| byte ^ pad).collect::<Vec<_>>());
    let inner = keyed(0x36).chain_update(message).finalize();
    keyed(0x5c).chain_update(inner).finalize().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hmac_matches_rfc_4231_for_short_and_long_keys() {
        assert_eq!(
            hex::encode(hmac(b"Jefe", "what do ya want for nothing?")),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
        let message = "Test Using Larger Than Block-Size Key - Hash Key First";
        assert_eq!(
            hex::encode(hmac(&[0xaa; 131], message)),
            "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54"
        );
    }
}
