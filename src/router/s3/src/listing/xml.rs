//! Writes a page as the XML of its operation.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::entry::{Entry, EntryKind};
use super::page::{Item, Page};
use super::query::{Operation, Query};
use super::versions;

/// The characters that `encoding-type=url` encodes.
const IN_KEY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
/// The owner that gateways show for an object without one.
const ANONYMOUS: &str = "anonymous";
/// The approximate size of one object's elements.
const ITEM_BYTES: usize = 320;

pub(super) const fn root_element(operation: Operation) -> &'static str {
    match operation {
        Operation::ListObjects | Operation::ListObjectsV2 => "ListBucketResult",
        Operation::ListObjectVersions => "ListVersionsResult",
    }
}

/// The response body. The owners' display names come from `gateways_listing`, because only gateways know the accounts.
pub(super) fn document(query: &Query, page: &Page, gateways_listing: &str) -> String {
    let mut xml = Writer {
        text: String::with_capacity(ITEM_BYTES * (page.items.len() + 2)),
        query,
        gateways_listing,
        display_names: BTreeMap::new(),
    };
    let root = root_element(query.operation);
    xml.raw(format_args!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root} xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
    ));
    xml.head(page);
    for item in &page.items {
        if let Item::Version { key, entry, is_latest } = item {
            xml.version(key, entry, *is_latest);
        }
    }
    for item in &page.items {
        if let Item::CommonPrefix(prefix) = item {
            xml.raw("<CommonPrefixes>");
            xml.key("Prefix", prefix);
            xml.raw("</CommonPrefixes>");
        }
    }
    xml.raw(format_args!("</{root}>"));
    xml.text
}

struct Writer<'a> {
    text: String,
    query: &'a Query,
    gateways_listing: &'a str,
    /// By the owner's id. They are escaped already.
    display_names: BTreeMap<&'a str, String>,
}

impl<'a> Writer<'a> {
    fn head(&mut self, page: &Page) {
        let query = self.query;
        self.element("Name", &query.bucket);
        // boto3 does not decode this element in the first version of the operation, and gateways do not encode it.
        match query.operation {
            Operation::ListObjects => self.element("Prefix", &query.prefix),
            Operation::ListObjectsV2 | Operation::ListObjectVersions => self.key("Prefix", &query.prefix),
        }
        match query.operation {
            Operation::ListObjects => {
                self.key("Marker", &query.marker);
                // Amazon S3 omits this without a delimiter, but the last key is not enough for a page that ends early.
                if let Some(next) = &page.next {
                    self.key("NextMarker", &next.to_text());
                }
            }
            Operation::ListObjectsV2 => {
                if !query.marker.is_empty() {
                    self.key("StartAfter", &query.marker);
                }
                if let Some(token) = &query.continuation_token {
                    self.element("ContinuationToken", token);
                }
                if let Some(next) = &page.next {
                    self.element("NextContinuationToken", &next.to_token());
                }
                self.raw(format_args!("<KeyCount>{}</KeyCount>", page.items.len()));
            }
            Operation::ListObjectVersions => {
                self.key("KeyMarker", &query.marker);
                self.element("VersionIdMarker", &query.version_id_marker);
                if let Some(next) = &page.next {
                    self.key("NextKeyMarker", &next.to_text());
                    if let Some(id) = &next.version_id {
                        self.element("NextVersionIdMarker", id);
                    }
                }
            }
        }
        self.raw(format_args!("<MaxKeys>{}</MaxKeys>", query.max_keys));
        if !query.delimiter.is_empty() {
            self.key("Delimiter", &query.delimiter);
        }
        if query.encodes_keys {
            self.element("EncodingType", "url");
        }
        self.raw(format_args!("<IsTruncated>{}</IsTruncated>", page.next.is_some()));
    }

    fn version(&mut self, key: &str, entry: &'a Entry, is_latest: bool) {
        let lists_versions = self.query.operation == Operation::ListObjectVersions;
        let name = match entry.kind {
            EntryKind::DeleteMarker => "DeleteMarker",
            _ if lists_versions => "Version",
            _ => "Contents",
        };
        self.text.extend(["<", name, ">"]);
        self.key("Key", key);
        if lists_versions {
            self.element("VersionId", versions::id(entry));
            self.raw(format_args!("<IsLatest>{is_latest}</IsLatest>"));
        }
        self.raw(format_args!("<LastModified>{:.3}</LastModified>", entry.modified));
        if entry.kind != EntryKind::DeleteMarker {
            self.text.push_str("<ETag>&quot;");
            escape(&mut self.text, &entry.etag);
            self.raw(format_args!("&quot;</ETag><Size>{}</Size>", entry.size));
            self.element("StorageClass", entry.storage_class.as_deref().unwrap_or("STANDARD"));
        }
        if self.query.wants_owner {
            self.owner(entry.owner.as_deref().unwrap_or(ANONYMOUS));
        }
        self.text.extend(["</", name, ">"]);
    }

    fn owner(&mut self, id: &'a str) {
        self.text.push_str("<Owner>");
        self.element("ID", id);
        let display_name = self.display_names.entry(id).or_insert_with(|| {
            let mut escaped = String::new();
            escape(&mut escaped, id);
            let found = self
                .gateways_listing
                .split_once(&format!("<ID>{escaped}</ID><DisplayName>"));
            let found = found.and_then(|(_, rest)| rest.split_once('<'));
            found.map_or(escaped, |(name, _)| name.to_owned())
        });
        self.text
            .extend(["<DisplayName>", display_name, "</DisplayName></Owner>"]);
    }

    /// An element to which `encoding-type` applies.
    fn key(&mut self, name: &str, key: &str) {
        if self.query.encodes_keys {
            self.raw(format_args!("<{name}>{}</{name}>", utf8_percent_encode(key, IN_KEY)));
        } else {
            self.element(name, key);
        }
    }

    fn element(&mut self, name: &str, value: &str) {
        self.text.extend(["<", name, ">"]);
        escape(&mut self.text, value);
        self.text.extend(["</", name, ">"]);
    }

    fn raw(&mut self, xml: impl Display) {
        let _writing_to_a_string_cannot_fail = write!(self.text, "{xml}");
    }
}

/// Control characters become references, as at Amazon S3. A strict parser refuses most of them, which is better than
/// returning another key; such keys need `encoding-type=url`.
fn escape(xml: &mut String, text: &str) {
    for character in text.chars() {
        match character {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '\0'..' ' | '\u{85}' | '\u{2028}' => drop(write!(xml, "&#x{:X};", u32::from(character))),
            _ => xml.push(character),
        }
    }
}
