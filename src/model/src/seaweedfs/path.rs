//! Paths outside buckets that have a policy. Each gets a collection of its own, as a bucket has: copies are kept volume by volume.
//!
//! The collection is named after the path, with `_` for `/` and `=` for `_`. No bucket's name has either.

/// The collection of the empty volume that makes the masters skip ids. No bucket can have this name.
pub const PLACEHOLDER: &str = "quorate_placeholder";

/// Longest path, in bytes: the collection is part of the names of a volume's files.
const PATH_MAX: usize = 100;

/// The collection of a folder such as `/data/logs`. None unless it has 1 to 100 of letters, digits and `/._-`, and is absolute and plain.
#[must_use]
pub fn collection_of(path: &str) -> Option<String> {
    let inner = path.strip_prefix('/')?;
    let inner = inner.strip_suffix('/').unwrap_or(inner);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_name = |name: &str| !["", ".", ".."].contains(&name) && name.bytes().all(is_allowed);
    (path.len() <= PATH_MAX && inner.split('/').all(is_name))
        .then(|| format!("_{}", inner.replace('_', "=").replace('/', "_")))
}

/// The folder of a collection, with a `/` at its end. None for a bucket.
#[must_use]
pub fn path_of(collection: &str) -> Option<String> {
    let inner = collection.strip_prefix('_')?;
    Some(format!("/{}/", inner.replace('_', "/").replace('=', "_")))
}

/// What people call a collection: its bucket or its folder.
#[must_use]
pub fn label(collection: &str) -> String {
    if collection.is_empty() {
        return "the default collection".to_owned();
    }
    path_of(collection).unwrap_or_else(|| collection.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collection_tells_its_folder() {
        for path in ["/data/", "/data/a_b/", "/data/a/b/", "/_/"] {
            assert_eq!(label(&collection_of(path).unwrap()), path);
        }
        assert_eq!(collection_of("/data/logs").as_deref(), Some("_data_logs"));
        assert_eq!(label("models"), "models");
        for bad in ["data", "/", "//", "/a//b", "/a/../b", "/a=b", "/a b", &"/a".repeat(51)] {
            assert_eq!(collection_of(bad), None, "{bad}");
        }
    }
}
