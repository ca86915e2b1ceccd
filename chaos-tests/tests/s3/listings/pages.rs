//! A client's side of the three listing operations: it sends the parameters, parses the XML and follows the markers.

use anyhow::{Context as _, Result, bail, ensure};
use percent_encoding::percent_decode_str;
use quorate_chaos::s3::Client;
use reqwest::Method;
use roxmltree::{Document, Node};

/// A listing that needs more pages than this does not end.
const PAGES_MAX: usize = 2000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Operation {
    V1,
    #[default]
    V2,
    Versions,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Request {
    pub(crate) operation: Operation,
    pub(crate) prefix: String,
    pub(crate) delimiter: String,
    pub(crate) marker: String,
    pub(crate) version_id_marker: String,
    pub(crate) max_keys: Option<usize>,
    pub(crate) is_encoded: bool,
}

/// An object, a version, a delete marker or a common prefix.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) name: String,
    /// Only in a listing of versions, with whether it is the latest.
    pub(crate) version: Option<(String, bool)>,
    /// The `ETag` and the size, unless it is a delete marker or a common prefix.
    pub(crate) content: Option<(String, usize)>,
}

impl Request {
    /// The names of all pages, in the order in which they arrive.
    pub(crate) async fn names(&self, client: &Client) -> Result<Vec<String>> {
        let lines = self.pages(client).await?.into_iter().flatten();
        Ok(lines.map(|line| line.name).collect())
    }

    /// In each page, the common prefixes are merged into the other lines without changing the order of either.
    pub(crate) async fn pages(&self, client: &Client) -> Result<Vec<Vec<Line>>> {
        let (mut request, mut token, mut pages) = (self.clone(), None::<String>, Vec::new());
        while pages.len() < PAGES_MAX {
            let xml = request.send(client, token.as_deref()).await?;
            let document = Document::parse(&xml).with_context(|| xml.clone())?;
            let root = document.root_element();
            let page = request.lines(root)?;
            let key = |name| request.key(root, name);
            let prefix = match self.operation {
                Operation::V1 => text(root, "Prefix"),
                Operation::V2 | Operation::Versions => key("Prefix")?,
            };
            ensure!(
                (prefix, key("Delimiter")?) == (self.prefix.clone(), self.delimiter.clone()),
                "{xml}"
            );
            ensure!(self.operation != Operation::V2 || text(root, "KeyCount") == page.len().to_string());
            pages.push(page);
            if text(root, "IsTruncated") != "true" {
                return Ok(pages);
            }
            match self.operation {
                Operation::V1 => request.marker = key("NextMarker")?,
                Operation::V2 => token = Some(text(root, "NextContinuationToken")),
                Operation::Versions => {
                    request.marker = key("NextKeyMarker")?;
                    request.version_id_marker = text(root, "NextVersionIdMarker");
                }
            }
        }
        bail!("the listing does not end: {self:?}")
    }

    async fn send(&self, client: &Client, token: Option<&str>) -> Result<String> {
        let max_keys = self.max_keys.map(|count| count.to_string()).unwrap_or_default();
        let (selector, marker) = match self.operation {
            Operation::V1 => (None, "marker"),
            Operation::V2 => (Some(("list-type", "2")), "start-after"),
            Operation::Versions => (Some(("versions", "")), "key-marker"),
        };
        let mut query = vec![
            ("prefix", self.prefix.as_str()),
            ("delimiter", &self.delimiter),
            (marker, &self.marker),
            ("version-id-marker", &self.version_id_marker),
            ("continuation-token", token.unwrap_or_default()),
            ("max-keys", &max_keys),
            ("encoding-type", if self.is_encoded { "url" } else { "" }),
        ];
        query.retain(|(_, value)| !value.is_empty());
        query.extend(selector);
        query.sort_unstable();
        let response = client.call(Method::GET, "", &query, &[])?.send().await?;
        let (status, xml) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{query:?}: {status} {xml}");
        Ok(xml)
    }

    fn lines(&self, root: Node<'_, '_>) -> Result<Vec<Line>> {
        let (mut lines, mut prefixes) = (Vec::new(), Vec::new());
        for node in root.children() {
            let kind = node.tag_name().name();
            if kind == "CommonPrefixes" {
                prefixes.push(self.key(node, "Prefix")?);
            } else if ["Contents", "Version", "DeleteMarker"].contains(&kind) {
                let size = (kind != "DeleteMarker")
                    .then(|| text(node, "Size").parse())
                    .transpose()?;
                lines.push(Line {
                    name: self.key(node, "Key")?,
                    version: (kind != "Contents").then(|| (text(node, "VersionId"), text(node, "IsLatest") == "true")),
                    content: size.map(|size| (text(node, "ETag"), size)),
                });
            }
        }
        ensure!(prefixes.is_sorted(), "{prefixes:?}");
        for name in prefixes {
            let at = lines.iter().position(|line| line.name > name).unwrap_or(lines.len());
            lines.insert(
                at,
                Line {
                    name,
                    ..Line::default()
                },
            );
        }
        Ok(lines)
    }

    fn key(&self, node: Node<'_, '_>, name: &str) -> Result<String> {
        let text = text(node, name);
        if !self.is_encoded {
            return Ok(text);
        }
        Ok(percent_decode_str(&text.replace('+', " ")).decode_utf8()?.into_owned())
    }
}

fn text(node: Node<'_, '_>, name: &str) -> String {
    let child = node.children().find(|child| child.tag_name().name() == name);
    child.and_then(|child| child.text()).unwrap_or_default().to_owned()
}
