//! Removes duplicates from `ListParts` responses.
//!
//! SeaweedFS stores and lists every upload of a part, so a part that the router has retried or hedged would appear
//! twice. A client that completes the upload from that list would name it twice too.

use std::collections::HashSet;

use http::header::CONTENT_LENGTH;
use http::{Method, Response};
use http_body_util::{BodyExt as _, Limited};

use super::payload::{Payload, full};
use super::request::RequestInfo;

/// An upload has up to 10,000 parts, and each takes about 200 bytes.
const LIST_BYTES_MAX: usize = 16 << 20;
const END: &str = "</Part>";

/// Whether the request is a `ListParts`.
pub(super) fn is_listed_by(request_info: &RequestInfo) -> bool {
    request_info.head.method == Method::GET && request_info.parameter("uploadId").is_some()
}

/// The response with each part listed once. `None` if its body cannot be read.
pub(super) async fn list_once(response: Response<Payload>) -> Option<Response<Payload>> {
    let (mut head, body) = response.into_parts();
    let mut body = Limited::new(body, LIST_BYTES_MAX).collect().await.ok()?.to_bytes();
    if let Ok(xml) = str::from_utf8(&body) {
        body = without_duplicates(xml).into();
    }
    head.headers.insert(CONTENT_LENGTH, body.len().into());
    Some(Response::from_parts(head, full(body)))
}

/// Drops a part only if an earlier one has the same number and `ETag`. The list cannot show which of two different
/// uploads is newer, because its times are whole seconds.
fn without_duplicates(xml: &str) -> String {
    let mut seen = HashSet::new();
    let is_new = |piece: &&str| match (element(piece, "PartNumber"), element(piece, "ETag")) {
        (Some(number), Some(etag)) => seen.insert((number.to_owned(), etag.to_owned())),
        _ => true,
    };
    // The first piece also has the elements before the parts, and is always new.
    xml.split_inclusive(END).filter(is_new).collect()
}

fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(parts: &[(u32, &str)]) -> String {
        let part = |(number, etag): &(u32, &str)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>&#34;{etag}&#34;</ETag></Part>")
        };
        let parts: String = parts.iter().map(part).collect();
        format!("<ListPartsResult><PartNumberMarker>0</PartNumberMarker>{parts}<Size>1</Size></ListPartsResult>")
    }

    #[test]
    fn only_identical_uploads_of_a_part_are_merged() {
        let listed = list(&[(1, "a"), (1, "b"), (1, "a"), (2, "a"), (3, "c"), (3, "c")]);
        let expected = list(&[(1, "a"), (1, "b"), (2, "a"), (3, "c")]);
        assert_eq!(without_duplicates(&listed), expected);
        assert_eq!(without_duplicates(&list(&[])), list(&[]));
    }
}
