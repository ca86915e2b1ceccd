//! The S3 client, used for repositories and for the tier's own buckets.

mod bucket;
mod client;
mod credentials;
mod object;
mod upload;

pub(crate) use client::{Client, Connection, validate_endpoint};
pub(crate) use credentials::Keys;
pub(crate) use object::{Download, Head, Headers};
pub(crate) use upload::Upload;
