//! Propagates bucket settings to every gateway (docs/decisions/s3-retries.md).
//!
//! Gateways keep the settings in memory and learn of changes from their filer. A gateway that connects to a filer
//! before that knows its peers, as after every filer restart, learns only of changes made at that filer. If versioning
//! is enabled elsewhere, it keeps overwriting objects. So a setting accepted by one gateway is repeated at all; the
//! same request works, because signatures do not name the gateway.
//!
//! A gateway may also receive an older event afterwards, such as the bucket's creation, and then lose the setting. So
//! every filer is made to announce the bucket's current state, which is then its last event for that bucket.
//!
//! A gateway that misses versioning even for a moment destroys data. Such a request therefore waits until no filer has
//! come or gone recently, because old events arrive then, and succeeds only when every live gateway has accepted it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use http::Method;
use tokio::time::{sleep, timeout};

use super::connections::Connections;
use super::gateways::{Gateway, Gateways};
use super::payload::empty;
use super::request::RequestInfo;
use super::upload::Upload;

/// Timeout for a gateway's or filer's response. A gateway that is down loads all settings when it restarts.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a request that protects versions is repeated at a gateway.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

pub(super) const UNCONFIRMED: &str = "a filer has just started or stopped, or a gateway cannot reach one, so versioning may not be in \
                                      force at every gateway. Repeat the request";

/// Whether a request changes a setting of a bucket, such as `PUT /bucket?versioning`.
fn is_bucket_setting(request_info: &RequestInfo) -> bool {
    let (bucket, key) = request_info.names();
    let changes = matches!(request_info.head.method, Method::PUT | Method::DELETE);
    changes && !bucket.is_empty() && key.is_empty() && request_info.has_subresource()
}

/// Whether a request changes a bucket's versioning or Object Lock, or creates a bucket with them.
pub(super) fn protects_versions(request_info: &RequestInfo) -> bool {
    if request_info.creates_bucket() {
        let header = request_info.head.headers.get("x-amz-bucket-object-lock-enabled");
        return header.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"true"));
    }
    is_bucket_setting(request_info)
        && ["versioning", "object-lock"]
            .iter()
            .any(|name| request_info.parameter(name).is_some())
}

/// Propagates a request that a gateway has accepted, if it created a bucket or changed its settings.
///
/// Returns false if it [protects versions](protects_versions), and a live gateway did not accept it within `wait`.
pub(super) async fn propagate(
    gateways: &Gateways,
    request_info: &RequestInfo,
    upload: Option<&Upload>,
    wait: Duration,
) -> bool {
    let (bucket, _) = request_info.names();
    let is_confirmed = if is_bucket_setting(request_info) {
        timeout(wait, send_to_all_gateways(gateways, request_info, upload)).await == Ok(true)
            || !protects_versions(request_info)
    } else if request_info.creates_bucket() {
        true
    } else {
        return true;
    };
    let announced = gateways.filers.all.iter().map(|filer| async move {
        if timeout(PROPAGATION_TIMEOUT, announce(filer, bucket)).await != Ok(Some(())) {
            tracing::warn!(
                filer = filer.address(),
                bucket,
                "a filer did not announce a bucket's settings"
            );
        }
    });
    join_all(announced).await;
    is_confirmed
}

/// Makes the filer announce the bucket by setting no tags, which rewrites its entry unchanged. Repeating the request at
/// a gateway is not enough, because filers do not announce an update that changes nothing.
async fn announce(filer: &Arc<Connections>, bucket: &str) -> Option<()> {
    let path = format!("/buckets/{bucket}?tagging").parse().ok()?;
    let response = filer.send_empty(Method::PUT, path).await.ok()?;
    response.status().is_success().then_some(())
}

/// Returns false if the body cannot be sent again.
async fn send_to_all_gateways(gateways: &Gateways, request_info: &RequestInfo, upload: Option<&Upload>) -> bool {
    if let Some(upload) = upload
        && !upload.is_replayable().await
    {
        return false;
    }
    let sent = gateways.all().iter().map(|gateway| async move {
        while !is_accepted(gateway, request_info, upload).await {
            if !(protects_versions(request_info) && gateway.is_alive().await) {
                tracing::warn!(
                    gateway = gateway.address(),
                    path = request_info.head.uri.path(),
                    "a gateway did not accept a bucket setting; it loads it at its next start"
                );
                break;
            }
            sleep(REPEAT_AFTER).await;
        }
    });
    join_all(sent).await;
    true
}

async fn is_accepted(gateway: &Gateway, request_info: &RequestInfo, upload: Option<&Upload>) -> bool {
    let body = upload.map_or_else(empty, |upload| upload.body(gateway.connections()));
    let request = request_info.request(body, |_| {});
    let response = timeout(PROPAGATION_TIMEOUT, gateway.send(true, request)).await;
    matches!(response, Ok(Ok(response)) if response.status().is_success())
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn a_new_bucket_protects_versions_only_with_object_lock() {
        for (value, expected) in [("true", true), ("True", true), ("false", false)] {
            let request = Request::put("/b").header("x-amz-bucket-object-lock-enabled", value);
            let request_info = RequestInfo::new(request.body(()).unwrap().into_parts().0);
            assert_eq!(protects_versions(&request_info), expected, "{value}");
        }
    }

    #[test]
    fn settings_are_distinguished_from_buckets_and_objects() {
        for (method, path, expected) in [
            ("PUT", "/b?versioning", true),
            ("PUT", "/b/?cors=&x-id=PutBucketCors", true),
            ("DELETE", "/b?policy", true),
            ("PUT", "/b", false),
            ("PUT", "/b?x-id=CreateBucket", false),
            ("PUT", "/b?X-Amz-Expires=60&X-Amz-Signature=1", false),
            ("GET", "/b?versioning", false),
            ("POST", "/b?delete", false),
            ("PUT", "/b/k?tagging", false),
        ] {
            let request = Request::builder().method(method).uri(path).body(()).unwrap();
            assert_eq!(
                is_bucket_setting(&RequestInfo::new(request.into_parts().0)),
                expected,
                "{method} {path}"
            );
        }
    }
}
