//! A bucket as Amazon S3 specifies it: a sorted map from keys to their versions.

use std::collections::BTreeMap;

use super::pages::{Line, Operation, Request};

pub(super) const NULL: &str = "null";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) id: String,
    /// The content and its `ETag`, unless it is a delete marker.
    pub(super) object: Option<(Vec<u8>, String)>,
}

/// The versions of each key, newest first.
#[derive(Debug, Default)]
pub(super) struct Model(pub(super) BTreeMap<String, Vec<Version>>);

impl Model {
    pub(super) fn add(&mut self, key: &str, version: Version) {
        self.remove(key, &version.id);
        self.0.entry(key.to_owned()).or_default().insert(0, version);
    }

    pub(super) fn remove(&mut self, key: &str, id: &str) {
        if let Some(versions) = self.0.get_mut(key) {
            versions.retain(|version| version.id != id);
        }
        self.0.retain(|_, versions| !versions.is_empty());
    }

    pub(super) fn current(&self, key: &str) -> Option<&(Vec<u8>, String)> {
        self.0.get(key)?[0].object.as_ref()
    }

    pub(super) fn pages(&self, request: &Request) -> Vec<Vec<Line>> {
        let mut lines: Vec<Line> = self.0.keys().flat_map(|key| self.lines(key, request)).collect();
        lines.retain(|line| line.name.starts_with(&request.prefix));
        for line in lines.iter_mut().filter(|_| !request.delimiter.is_empty()) {
            if let Some((between, _)) = line.name[request.prefix.len()..].split_once(&request.delimiter) {
                *line = Line {
                    name: format!("{}{between}{}", request.prefix, request.delimiter),
                    ..Line::default()
                };
            }
        }
        lines.dedup();
        let is_marker = |line: &Line| {
            line.name == request.marker
                && line
                    .version
                    .as_ref()
                    .is_some_and(|it| it.0 == request.version_id_marker)
        };
        let first = match lines.iter().position(is_marker) {
            Some(marker) => marker + 1,
            None => lines.partition_point(|line| line.name <= request.marker),
        };
        let pages = lines[first..]
            .chunks(request.max_keys.unwrap_or(1000))
            .map(<[Line]>::to_vec);
        let pages = Vec::from_iter(pages);
        if pages.is_empty() { vec![Vec::new()] } else { pages }
    }

    fn lines(&self, key: &str, request: &Request) -> Vec<Line> {
        let lists_versions = request.operation == Operation::Versions;
        let versions = self.0[key].iter().enumerate();
        let shown = versions.filter(|(nth, version)| lists_versions || (*nth == 0 && version.object.is_some()));
        let line = |(nth, version): (usize, &Version)| Line {
            name: key.to_owned(),
            version: lists_versions.then(|| (version.id.clone(), nth == 0)),
            content: version.object.as_ref().map(|(body, etag)| (etag.clone(), body.len())),
        };
        shown.map(line).collect()
    }
}
