//! Responses in a form that can be compared, and content to upload.

use std::hash::{DefaultHasher, Hasher as _};

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use reqwest::{RequestBuilder, StatusCode};

const HEADERS: [&str; 6] = [
    "etag",
    "content-length",
    "content-range",
    "content-type",
    "last-modified",
    "x-amz-meta-note",
];

/// What a client can depend on. Of an error that is the status, since its body has a request id.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    headers: Vec<String>,
    body_hash: u64,
}

impl Reply {
    pub(crate) async fn to(request: RequestBuilder) -> Result<Self> {
        let response = request.send().await?;
        let (status, mut hasher) = (response.status(), DefaultHasher::new());
        let names = HEADERS.iter().filter(|_| status.is_success());
        let headers = names
            .map(|name| format!("{name}: {:?}", response.headers().get(*name)))
            .collect();
        let body = response.bytes().await?;
        if status.is_success() {
            hasher.write(&body);
        }
        Ok(Self {
            status,
            headers,
            body_hash: hasher.finish(),
        })
    }
}

/// Bytes that gzip cannot compress. Their period is a prime, so that a wrong offset shows.
pub(crate) fn content(seed: u64, size: usize) -> Vec<u8> {
    let mut block = vec![0; size.clamp(1, 65_537)];
    StdRng::seed_from_u64(seed).fill_bytes(&mut block);
    let mut content = block.repeat(size.div_ceil(block.len()));
    content.truncate(size);
    content
}
