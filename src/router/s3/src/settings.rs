//! Settings of buckets reach every gateway.
//!
//! Gateways keep them in memory and hear of changes from their filer. One that connects to a filer before that knows the others, as after
//! every restart of it, hears of the changes at that filer only: with versions switched on elsewhere it goes on overwriting objects. So
//! whatever was set at one gateway is set at all. That is the same request: signatures do not say which gateway it is for.
//!
//! A gateway may also hear of an older change afterwards, such as that the bucket was made, and then forgets the setting. So every filer
//! is made to announce the bucket as it is now: that is the last that anybody hears from it (docs/decisions/s3-retries.md).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use http::Method;
use tokio::time::timeout;

use super::connections::Connections;
use super::gateways::Gateways;
use super::payload::empty;
use super::request::Ask;
use super::upload::Upload;

/// For a gateway's or a filer's answer. A gateway that is away reads all settings when it comes back.
const TELL_MAX: Duration = Duration::from_secs(2);

/// Whether a request changes a setting of a bucket, such as `PUT /bucket?versioning`.
fn is_one(ask: &Ask) -> bool {
    let (bucket, key) = ask.names();
    let query = ask.head.uri.query().unwrap_or_default();
    let named = query
        .split('&')
        .any(|pair| !pair.is_empty() && !pair.starts_with("x-id="));
    let changes = matches!(ask.head.method, Method::PUT | Method::DELETE);
    changes && !bucket.is_empty() && key.is_empty() && named
}

/// Passes on what a gateway has accepted, if that has made a bucket or changed its settings.
pub(super) async fn spread(gateways: &Gateways, ask: &Ask, upload: Option<&Upload>) {
    let (bucket, key) = ask.names();
    if is_one(ask) {
        tell_gateways(gateways, ask, upload).await;
    } else if ask.head.method != Method::PUT || bucket.is_empty() || !key.is_empty() {
        return;
    }
    let announced = gateways.filers.all.iter().map(|filer| async move {
        if timeout(TELL_MAX, announce(filer, bucket)).await != Ok(Some(())) {
            tracing::warn!(
                filer = filer.address(),
                bucket,
                "a filer did not announce a bucket's settings"
            );
        }
    });
    join_all(announced).await;
}

/// Setting no tags writes the entry as it is. A gateway's repetition would not do: filers announce no update that changes nothing.
async fn announce(filer: &Arc<Connections>, bucket: &str) -> Option<()> {
    let path = format!("/buckets/{bucket}?tagging").parse().ok()?;
    let answer = filer.ask(Method::PUT, path).await.ok()?;
    answer.status().is_success().then_some(())
}

async fn tell_gateways(gateways: &Gateways, ask: &Ask, upload: Option<&Upload>) {
    if let Some(upload) = upload
        && !upload.again().await
    {
        return;
    }
    let told = gateways.all().iter().map(|gateway| async move {
        let request = ask.request(upload.map_or_else(empty, Upload::body), |_| {});
        let answer = timeout(TELL_MAX, gateway.send(true, request)).await;
        if !matches!(&answer, Ok(Ok(answer)) if answer.status().is_success()) {
            tracing::warn!(
                gateway = gateway.address(),
                path = ask.head.uri.path(),
                "a gateway did not accept a bucket setting; it loads it at its next start"
            );
        }
    });
    join_all(told).await;
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn settings_are_told_from_buckets_and_objects() {
        for (method, path, expected) in [
            ("PUT", "/b?versioning", true),
            ("PUT", "/b/?cors=&x-id=PutBucketCors", true),
            ("DELETE", "/b?policy", true),
            ("PUT", "/b", false),
            ("PUT", "/b?x-id=CreateBucket", false),
            ("GET", "/b?versioning", false),
            ("POST", "/b?delete", false),
            ("PUT", "/b/k?tagging", false),
        ] {
            let request = Request::builder().method(method).uri(path).body(()).unwrap();
            assert_eq!(is_one(&Ask::new(request.into_parts().0)), expected, "{method} {path}");
        }
    }
}
