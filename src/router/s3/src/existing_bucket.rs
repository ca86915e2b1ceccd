//! Answers `CreateBucket` for an existing bucket that has settings (docs/decisions/s3-retries.md).
//!
//! A gateway that fails to look the bucket up creates it again, without its versioning, Object Lock, policy and CORS
//! rules. Many applications send this request at every start.

use http::{Response, StatusCode};
use serde_json::Value;

use super::S3;
use super::error_response::error;
use super::payload::Payload;
use super::request::RequestInfo;

/// The attributes of a new bucket. SeaweedFS 4.18 writes only the first.
const OWNER: [&str; 2] = ["s3-identity-id", "Seaweed-X-Amz-Owner"];

impl S3 {
    /// The response to return instead of forwarding the request, if it would create such a bucket again.
    pub(super) async fn existing_bucket(&self, request_info: &RequestInfo) -> Option<Response<Payload>> {
        let filers = &self.gateways.filers;
        if !request_info.creates_bucket() || filers.all.is_empty() {
            return None;
        }
        let path = format!("/buckets/{}", request_info.names().0);
        let bucket = match self.await_filers(|| filers.lookup(&path)).await {
            Ok(bucket) => bucket,
            Err(response) => return Some(response),
        };
        has_settings(&bucket).then(|| error(StatusCode::CONFLICT, "BucketAlreadyExists", "the bucket already exists"))
    }
}

/// CORS rules, tags and encryption settings are the entry's content. The other settings are attributes.
fn has_settings(bucket: &Value) -> bool {
    let attributes = bucket.get("Extended").and_then(Value::as_object);
    let content = bucket.get("Content").and_then(Value::as_str);
    attributes.is_some_and(|it| it.keys().any(|name| !OWNER.contains(&name.as_str())))
        || content.is_some_and(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::filers::VERSIONING;

    #[test]
    fn an_owner_is_no_setting() {
        for (bucket, expected) in [
            (Value::Null, false),
            (json!({"Extended": null, "Content": null}), false),
            (json!({"Extended": {"s3-identity-id": "YQ=="}, "Content": ""}), false),
            (json!({"Extended": {"Seaweed-X-Amz-Owner": "YQ=="}}), false),
            (
                json!({"Extended": {"s3-identity-id": "YQ==", VERSIONING: "YQ=="}}),
                true,
            ),
            (json!({"Content": "YQ=="}), true),
        ] {
            assert_eq!(has_settings(&bucket), expected, "{bucket}");
        }
    }
}
