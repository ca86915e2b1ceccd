//! Recognises the requests that turn on server-side encryption, for `s3.refuse_sse`.

use http::Method;

use crate::request::RequestInfo;

pub(super) const REFUSAL: &str = "request refused: SeaweedFS cannot read ranges of an object with server-side encryption while its \
    volume servers use TLS (encrypt_content). Upload without it, or encrypt in the client (see s3.refuse_sse)";
/// The names for the source of a copy begin differently, so an encrypted object can still be copied to a plain one.
const PREFIX: &str = "x-amz-server-side-encryption";
/// S3's limit for the fields that precede a form's file.
pub(super) const FORM_FIELDS_BYTES: usize = 20 << 10;

/// Whether the request stores encrypted content, or makes that a bucket's default.
pub(super) fn is_requested(request_info: &RequestInfo) -> bool {
    let headers = request_info.head.headers.keys().map(http::HeaderName::as_str);
    let mut names = headers.chain(request_info.head.uri.query().unwrap_or_default().split('&'));
    let is_sse = |name: &str| {
        name.get(..PREFIX.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(PREFIX))
    };
    matches!(request_info.head.method, Method::PUT | Method::POST)
        && (request_info.parameter("encryption").is_some() || names.any(is_sse))
}

pub(super) fn is_form(request_info: &RequestInfo) -> bool {
    request_info.head.method == Method::POST && request_info.names().1.is_empty() && !request_info.deletes()
}

/// Whether a form with this beginning requests encryption. SeaweedFS would ignore that and store the object
/// unencrypted.
pub(super) fn is_in_form(start: &[u8]) -> bool {
    let text = String::from_utf8_lossy(start).to_ascii_lowercase();
    let headers = text.lines().filter(|line| line.starts_with("content-disposition:"));
    let names = headers.filter_map(|line| line.split(';').find_map(|it| it.trim().strip_prefix("name=")));
    names
        .map(|it| it.trim_matches('"'))
        .take_while(|it| *it != "file")
        .any(|it| it.starts_with(PREFIX))
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forms_fields_count_but_its_file_does_not() {
        let field = |name: &str| format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\na\r\n");
        assert!(is_in_form(
            ["filename", "X-Amz-Server-Side-Encryption", "file"]
                .map(field)
                .concat()
                .as_bytes()
        ));
        assert!(!is_in_form(["key", "file", PREFIX].map(field).concat().as_bytes()));
    }

    #[test]
    fn uploads_and_defaults_count_but_reads_and_decrypting_copies_do_not() {
        for (method, path, header, expected) in [
            ("PUT", "/b/k", PREFIX, true),
            (
                "POST",
                "/b/k?uploads",
                "x-amz-server-side-encryption-customer-key",
                true,
            ),
            ("PUT", "/b/k?X-Amz-Server-Side-Encryption=AES256", "host", true),
            ("PUT", "/b?encryption", "host", true),
            ("DELETE", "/b?encryption", "host", false),
            ("GET", "/b/k", "x-amz-server-side-encryption-customer-key", false),
            (
                "PUT",
                "/b/k",
                "x-amz-copy-source-server-side-encryption-customer-key",
                false,
            ),
        ] {
            let request = http::Request::builder()
                .method(method)
                .uri(path)
                .header(header, "a")
                .body(())
                .unwrap();
            assert_eq!(
                is_requested(&RequestInfo::new(request.into_parts().0)),
                expected,
                "{method} {path} {header}"
            );
        }
    }
}
