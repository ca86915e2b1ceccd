//! Copies the manual to another layout, and keeps its relative links working there.

use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::Context as _;

use super::{files, put};

/// A file or folder, as `(path in the repository, path in the copy)`.
pub(super) type Place<'a> = (&'a str, &'a str);

/// Copies each of `places` from the repository at `root` into `dir`.
///
/// A link to a file that has no place in the copy, such as source code, becomes plain text.
pub(super) fn copy(root: &Path, places: &[Place<'_>], dir: &Path) -> anyhow::Result<()> {
    for (from, to) in places {
        let source = root.join(from);
        super::copy(&source, &dir.join(to))?;
        let copied = if source.is_dir() { files(&source)? } else { vec![source] };
        for file in copied.iter().filter(|it| it.extension().is_some_and(|it| it == "md")) {
            let page = file.strip_prefix(root)?;
            let moved = destination(page, places).context("a copied page has a place")?;
            let text = fs::read_to_string(file).with_context(|| format!("reading `{}`", file.display()))?;
            let text = rewrite_links(&text, |target| {
                let linked = normalize(&page.with_file_name(target));
                if root.join(&linked).exists() {
                    destination(&linked, places).map(|it| relative(&moved, &it).display().to_string())
                } else {
                    // A URL, or code that only looks like a link.
                    Some(target.to_owned())
                }
            });
            put(&dir.join(moved), text.as_bytes(), 0o644)?;
        }
    }
    Ok(())
}

/// Replaces the path of each link, or leaves only the link's text where `replace` returns `None`.
fn rewrite_links(page: &str, replace: impl Fn(&str) -> Option<String>) -> String {
    let (mut written, mut rest) = (String::new(), page);
    while let Some((before, after)) = rest.split_once("](")
        && let Some((target, after)) = after.split_once(')')
    {
        written.push_str(before);
        let (path, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
        let path = if path.is_empty() {
            Some(String::new())
        } else {
            replace(path)
        };
        if let Some(path) = path {
            written.extend(["](", &path, anchor, ")"]);
        } else if let Some(bracket) = written.rfind('[') {
            written.remove(bracket);
        }
        rest = after;
    }
    written + rest
}

/// The path in the copy of a file of the repository.
fn destination(path: &Path, places: &[Place<'_>]) -> Option<PathBuf> {
    places
        .iter()
        .find_map(|(from, to)| Some(normalize(&Path::new(to).join(path.strip_prefix(from).ok()?))))
}

/// Resolves `..`, and drops a trailing slash.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        if part != Component::ParentDir || !normal.pop() {
            normal.push(part);
        }
    }
    normal
}

/// The link from `page` to `target`.
fn relative(page: &Path, target: &Path) -> PathBuf {
    let mut link = PathBuf::new();
    for folder in page.ancestors().skip(1) {
        if let Ok(below) = target.strip_prefix(folder) {
            return link.join(below);
        }
        link.push("..");
    }
    link
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_follow_their_files_and_those_to_source_code_become_text() {
        let (root, copied) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let guide = "[rules](../manifests/monitoring/), [`plan`](../src/plan.rs#L3), [home](../README.md#try), \
                     [top](#top), [Rust](https://rustup.rs), `calls[0](x)`";
        for (path, text) in [
            ("README.md", "[guide](docs/guide.md#install) ![page](docs/page.png)"),
            ("docs/guide.md", guide),
            ("docs/page.png", ""),
            ("manifests/monitoring/rules.yaml", ""),
            ("src/plan.rs", ""),
        ] {
            put(&root.path().join(path), text.as_bytes(), 0o644).unwrap();
        }
        let places = [
            ("docs", "docs"),
            ("README.md", "docs/README.md"),
            ("manifests/monitoring", "monitoring"),
        ];
        copy(root.path(), &places, copied.path()).unwrap();

        let read = |path| fs::read_to_string(copied.path().join(path)).unwrap();
        assert_eq!(read("docs/README.md"), "[guide](guide.md#install) ![page](page.png)");
        assert_eq!(
            read("docs/guide.md"),
            "[rules](../monitoring), `plan`, [home](README.md#try), [top](#top), [Rust](https://rustup.rs), `calls[0](x)`"
        );
        assert!(copied.path().join("monitoring/rules.yaml").exists());
    }
}
