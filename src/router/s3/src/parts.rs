//! Removes duplicates from `ListParts` responses.
//!
//! SeaweedFS stores and lists every upload of a part, so a part that the router has retried or hedged would appear
//! twice. Version 4.18 also begins each page with the last part of the previous one. A client that completes the upload
//! from that list would name the part twice too.

use std::collections::HashSet;

use http::header::CONTENT_LENGTH;
use http::{Method, Response};
use http_body_util::{BodyExt as _, Limited};

use super::payload::{Payload, full};
use super::request::RequestInfo;

/// An upload has up to 10,000 parts, and each takes about 200 bytes.
const LIST_BYTES_MAX: usize = 16 << 20;
const START: &str = "<Part>";
const END: &str = "</Part>";

/// Whether the request is a `ListParts`.
pub(super) fn is_listed_by(request_info: &RequestInfo) -> bool {
    request_info.head.method == Method::GET && request_info.parameter("uploadId").is_some()
}

/// The response with each part listed once. `None` if its body cannot be read.
pub(super) async fn list_once(request_info: &RequestInfo, response: Response<Payload>) -> Option<Response<Payload>> {
    let marker = request_info
        .parameter("part-number-marker")
        .and_then(|it| it.parse().ok());
    let (mut head, body) = response.into_parts();
    let mut body = Limited::new(body, LIST_BYTES_MAX).collect().await.ok()?.to_bytes();
    if let Ok(xml) = str::from_utf8(&body) {
        body = without_duplicates(xml, marker).into();
    }
    head.headers.insert(CONTENT_LENGTH, body.len().into());
    Some(Response::from_parts(head, full(body)))
}

/// Drops the part that `marker` names, and each part with the same number and `ETag` as an earlier one.
///
/// The list cannot show which of two different uploads is newer, because its times are whole seconds. Parts below the
/// marker stay, because SeaweedFS lists part 10000 before part 1000.
fn without_duplicates(xml: &str, marker: Option<u32>) -> String {
    let (before, parts) = xml.split_at(xml.find(START).unwrap_or(0));
    let mut seen = HashSet::new();
    let is_new = |piece: &&str| match (element(piece, "PartNumber"), element(piece, "ETag")) {
        (Some(number), _) if marker.is_some_and(|it| number.parse() == Ok(it)) => false,
        (Some(number), Some(etag)) => seen.insert((number.to_owned(), etag.to_owned())),
        _ => true,
    };
    std::iter::once(before)
        .chain(parts.split_inclusive(END).filter(is_new))
        .collect()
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
        assert_eq!(without_duplicates(&listed, None), expected);
        assert_eq!(without_duplicates(&list(&[]), None), list(&[]));
    }

    #[test]
    fn a_page_does_not_repeat_the_part_of_its_marker() {
        let page = list(&[(2, "a"), (2, "b"), (3, "c")]);
        assert_eq!(without_duplicates(&page, Some(2)), list(&[(3, "c")]));
        assert_eq!(without_duplicates(&list(&[(3, "c")]), Some(3)), list(&[]));
        let page = list(&[(10_000, "a"), (1000, "b")]);
        assert_eq!(without_duplicates(&page, Some(10_000)), list(&[(1000, "b")]));
    }
}
