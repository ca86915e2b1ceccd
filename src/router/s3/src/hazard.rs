//! Requests with which some SeaweedFS releases destroy data. The router refuses them.

use std::time::Duration;

use http::{Method, Response, StatusCode};
use percent_encoding::percent_decode_str;
use tokio::time::{sleep, timeout};

use super::error_response::error;
use super::filers::{Filers, LATEST_VERSION, attribute, versioning};
use super::payload::Payload;
use super::request::{COPY_SOURCE, Kind, RequestInfo, stored_name};
use super::{S3, directory};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hazard {
    /// `PutObjectAcl` on `m/config` writes the entry to `config`, unless it has a version id.
    NestedAcl,
    /// `PutObjectTagging` and `DeleteObjectTagging` do the same, but only in versioned buckets.
    NestedTagging,
    /// The new version shares its chunks with the old one, and deleting either frees them.
    SelfCopy,
}

/// The kind of object that a request would change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    UnversionedBucket,
    /// An object written before versioning was enabled, or while it was suspended.
    NullVersion,
    Version,
    /// The filers cannot be consulted with this configuration.
    Unknown,
}

impl Hazard {
    fn of(request_info: &RequestInfo) -> Option<Self> {
        if request_info.kind == Kind::Copy {
            return is_self_copy(request_info).then_some(Self::SelfCopy);
        }
        // Tagging a specific version is harmless in every versioning state.
        let names_version = request_info
            .parameter("versionId")
            .is_some_and(|id| !matches!(&*percent_decode_str(id).decode_utf8_lossy(), "" | "null"));
        let hazard = match request_info.head.method {
            Method::PUT if request_info.parameter("acl").is_some() => Self::NestedAcl,
            Method::PUT | Method::DELETE if request_info.parameter("tagging").is_some() && !names_version => {
                Self::NestedTagging
            }
            _ => return None,
        };
        stored_name(request_info.names().1).contains('/').then_some(hazard)
    }

    const fn fixed_in(self) -> (u32, u32) {
        match self {
            Self::NestedAcl | Self::NestedTagging => (4, 40),
            Self::SelfCopy => (4, 41),
        }
    }

    const fn is_harmless(self, target: Target) -> bool {
        matches!(
            (self, target),
            (Self::NestedAcl | Self::NestedTagging, Target::Version)
                | (Self::NestedTagging | Self::SelfCopy, Target::UnversionedBucket)
        )
    }

    fn message(self, target: Target) -> String {
        let (problem, remedy) = match self {
            Self::NestedAcl => (
                "setting the ACL of a nested key overwrites the object of the same name in the bucket's root",
                "Use a bucket policy",
            ),
            Self::NestedTagging => (
                "tagging the null version of a nested key overwrites the object of the same name in the bucket's root",
                "Upload the object again with x-amz-tagging",
            ),
            Self::SelfCopy => (
                "copying an object onto itself in a versioned bucket makes two versions share data, and deleting one destroys both",
                "Upload the object again or copy it through another key",
            ),
        };
        let (major, minor) = self.fixed_in();
        let unknown = if target == Target::Unknown {
            " The router cannot check whether this request is affected: that needs s3.filers, and buckets in /buckets \
             (see s3.allow_unsafe_requests)."
        } else {
            ""
        };
        format!(
            "request refused: before SeaweedFS {major}.{minor}, {problem}. {remedy}, or upgrade SeaweedFS.{unknown}"
        )
    }
}

impl S3 {
    /// The error to return instead of forwarding the request, if it could destroy data.
    pub(super) async fn refusal(&self, request_info: &RequestInfo, body: Option<&[u8]>) -> Option<Response<Payload>> {
        // Before the release `PREFIX_OBJECTS`, an object's key cannot also be a directory that contains other keys.
        let filers = &self.gateways.filers;
        let damages_object = if self.gateways.are_at_least(directory::PREFIX_OBJECTS) {
            directory::replaces_prefix_object(filers, request_info).await
        } else {
            self.known_directories.is_below_object(filers, request_info).await
        };
        if damages_object {
            return Some(error(
                StatusCode::CONFLICT,
                "ExistingObjectIsFile",
                directory::BELOW_OBJECT_MESSAGE,
            ));
        }
        if let Some(reason) = crate::keys::refusal_reason(request_info, body) {
            return Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", reason));
        }
        if Box::pin(self.known_directories.deletes_below_object(filers, request_info, body)).await {
            return Some(directory::response_to_deletion(request_info));
        }
        if let Some(response) = self.existing_bucket(request_info).await {
            return Some(response);
        }
        if let Some(response) = self.check_hazard(request_info).await {
            return Some(response);
        }
        if let Some(response) = Box::pin(self.check_copy(request_info)).await {
            return Some(response);
        }
        Box::pin(self.check_versioned_write(request_info, body)).await
    }

    async fn check_hazard(&self, request_info: &RequestInfo) -> Option<Response<Payload>> {
        let hazard = Hazard::of(request_info).filter(|it| !self.gateways.are_at_least(it.fixed_in()))?;
        let target = match self.await_filers(|| target(&self.gateways.filers, request_info)).await {
            Ok(target) => target,
            Err(response) => return Some(response),
        };
        let refusal = || error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", &hazard.message(target));
        (!hazard.is_harmless(target)).then(refusal)
    }

    /// Repeats a lookup until a filer answers it. The error is the response for the client.
    pub(super) async fn await_filers<T, F: Future<Output = Option<T>>>(
        &self,
        lookup: impl Fn() -> F,
    ) -> Result<T, Response<Payload>> {
        let repeated = async move {
            loop {
                if let Some(found) = lookup().await {
                    return found;
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        self.within_wait(repeated).await
    }

    /// Waits for lookups at the filers. The error is the response for the client.
    pub(super) async fn within_wait<T>(&self, lookups: impl Future<Output = T>) -> Result<T, Response<Payload>> {
        timeout(self.wait, Box::pin(lookups)).await.map_err(|_| {
            self.metrics.failed.increment(1);
            self.gateways.faults().failed();
            let text = "no filer reported the state of the bucket or object within s3.wait_ms, and this request can destroy data in some \
                        states. Check s3.filers (see s3.allow_unsafe_requests)";
            error(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", text)
        })
    }
}

/// Gateways reject a copy onto itself that replaces neither metadata nor tags.
fn is_self_copy(request_info: &RequestInfo) -> bool {
    let header =
        |name: &str| String::from_utf8_lossy(request_info.head.headers.get(name).map_or(&[], |it| it.as_bytes()));
    let directives = ["x-amz-metadata-directive", "x-amz-tagging-directive"];
    if !directives.iter().any(|name| header(name) == "REPLACE") {
        return false;
    }
    let source = header(COPY_SOURCE);
    let source = match source.split_once('?') {
        Some((path, query)) if query.contains("versionId") => path,
        _ => &source,
    };
    let path = request_info.head.uri.path();
    // A source with an invalid escape sequence is taken literally.
    let literal = percent_decode_str(path).decode_utf8_lossy();
    stored_name(source) == stored_name(path) || source.trim_start_matches('/') == literal.trim_start_matches('/')
}

/// Returns `None` if no filer answers.
async fn target(filers: &Filers, request_info: &RequestInfo) -> Option<Target> {
    if filers.all.is_empty() {
        return Some(Target::Unknown);
    }
    let bucket = filers.lookup(&format!("/buckets/{}", request_info.names().0)).await?;
    if bucket.is_null() && filers.lookup("/buckets").await?.is_null() {
        return Some(Target::Unknown);
    }
    let Some(versioning) = versioning(&bucket) else {
        return Some(Target::UnversionedBucket);
    };
    let is_null = match request_info.parameter("versionId").filter(|id| !id.is_empty()) {
        Some(id) => id == "null",
        // A concurrent upload can create a null version.
        None if versioning == "Suspended" => true,
        None => {
            let path = request_info.filer_path();
            let versions = filers.lookup(&format!("{path}.versions")).await?;
            attribute(&versions, LATEST_VERSION).is_none() && !filers.lookup(&path).await?.is_null()
        }
    };
    Some(if is_null { Target::NullVersion } else { Target::Version })
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn only_changes_to_nested_keys_are_hazards() {
        for (method, path, expected) in [
            ("PUT", "/b/m/k?acl", Some(Hazard::NestedAcl)),
            ("PUT", "/b/m%5Ck?versionId=null&acl=", Some(Hazard::NestedAcl)),
            ("DELETE", "/b/m%2Fk?tagging", Some(Hazard::NestedTagging)),
            ("PUT", "/b/m/k?tagging&versionId=null", Some(Hazard::NestedTagging)),
            ("PUT", "/b/m/k?tagging&versionId=7", None),
            ("PUT", "/b/k?acl", None),
            ("GET", "/b/m/k?acl", None),
            ("PUT", "/b/m/acl", None),
        ] {
            let request = Request::builder().method(method).uri(path).body(()).unwrap();
            assert_eq!(
                Hazard::of(&RequestInfo::new(request.into_parts().0)),
                expected,
                "{path}"
            );
        }
    }

    #[test]
    fn a_self_copy_is_recognized_in_any_spelling() {
        for (source, expected) in [("b/ü k", true), ("/b%2F%C3%BC%20k?versionId=7", true), ("c/ü k", false)] {
            let request = Request::put("/b/%C3%BC%20k").header(COPY_SOURCE, source.as_bytes());
            let request = request.header("x-amz-tagging-directive", "REPLACE").body(()).unwrap();
            assert_eq!(
                is_self_copy(&RequestInfo::new(request.into_parts().0)),
                expected,
                "{source}"
            );
        }
    }
}
