//! Directories outside buckets that have a policy. Like a bucket, each gets its own collection, because replication is
//! per volume.
//!
//! The collection is named after the path, with `_` for `/` and `=` for `_`. A bucket name can contain neither.

/// The collection of the empty volume that is created with a high id, so that the masters do not assign a volume id
/// that was already used. No bucket can have this name.
pub const PLACEHOLDER_COLLECTION: &str = "quorate_placeholder";

/// Longest path, in bytes: the collection is part of the names of a volume's files.
const PATH_MAX: usize = 100;

/// The collection of a directory such as `/data/logs`. None unless the path is absolute, has no empty, `.` or `..`
/// component, and consists of at most 100 letters, digits and `/._-`.
#[must_use]
pub fn collection_of(path: &str) -> Option<String> {
    let inner = path.strip_prefix('/')?;
    let inner = inner.strip_suffix('/').unwrap_or(inner);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_name = |name: &str| !["", ".", ".."].contains(&name) && name.bytes().all(is_allowed);
    (path.len() <= PATH_MAX && inner.split('/').all(is_name))
        .then(|| format!("_{}", inner.replace('_', "=").replace('/', "_")))
}

/// The directory of a collection, with a trailing `/`. None for a bucket.
#[must_use]
pub fn path_of(collection: &str) -> Option<String> {
    let inner = collection.strip_prefix('_')?;
    Some(format!("/{}/", inner.replace('_', "/").replace('=', "_")))
}

/// The display name of a collection: its bucket or directory.
#[must_use]
pub fn collection_label(collection: &str) -> String {
    if collection.is_empty() {
        return "the default collection".to_owned();
    }
    path_of(collection).unwrap_or_else(|| collection.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collection_determines_its_folder() {
        for path in ["/data/", "/data/a_b/", "/data/a/b/", "/_/"] {
            assert_eq!(collection_label(&collection_of(path).unwrap()), path);
        }
        assert_eq!(collection_of("/data/logs").as_deref(), Some("_data_logs"));
        assert_eq!(collection_label("models"), "models");
        for bad in ["data", "/", "//", "/a//b", "/a/../b", "/a=b", "/a b", &"/a".repeat(51)] {
            assert_eq!(collection_of(bad), None, "{bad}");
        }
    }
}
