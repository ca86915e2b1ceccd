//! A directory in a bucket's table, and the SQL that checks, deletes and restores its row.
//!
//! Rows are keyed by the hash of their directory and by their name. An object whose directory has no row can be read, but is in no listing.

use quorate_model::UnixMillis;
use quorate_seaweedfs::store::{DIRECTORY_PREFIX, directory_meta};
use quorate_sql::quote::{hex_lower, identifier};

/// A path below the root of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Directory {
    /// The table's name, quoted for SQL.
    table: String,
    /// `/a/b` for the prefix `a/b/`.
    path: String,
}

impl Directory {
    /// None for the root of a bucket, and for the table of everything outside buckets.
    pub(super) fn new(table: &str, path: &str) -> Option<Self> {
        (table != "filemeta" && path.len() > 1 && path.starts_with('/')).then(|| Self {
            table: identifier(table),
            path: path.to_owned(),
        })
    }

    /// This directory, and then each above it.
    pub(super) fn with_ancestors(&self) -> Vec<Self> {
        let parent = |child: &Self| {
            let (path, _) = child.split();
            (path != "/").then(|| Self {
                table: self.table.clone(),
                path: path.to_owned(),
            })
        };
        std::iter::successors(Some(self.clone()), parent).collect()
    }

    pub(super) fn is_in(&self, parent: &Self) -> bool {
        self.table == parent.table && self.split().0 == parent.path
    }

    fn split(&self) -> (&str, &str) {
        match self.path.rsplit_once('/').unwrap_or_default() {
            ("", name) => ("/", name),
            parts => parts,
        }
    }

    fn own_row(&self) -> String {
        let (parent, name) = self.split();
        format!("dirhash = {} AND name = {}", hash(parent), literal(name))
    }

    fn first_child(&self) -> String {
        format!("FROM {} WHERE dirhash = {} LIMIT 1", self.table, hash(&self.path))
    }

    /// Returns a row if all of these distinct directories of one bucket exist.
    pub(super) fn select_all(directories: &[Self]) -> String {
        let table = directories.first().map_or("", |it| &it.table);
        let rows = Vec::from_iter(directories.iter().map(Self::own_row)).join(" OR ");
        format!(
            "SELECT COUNT(*) FROM {table} WHERE {rows} HAVING COUNT(*) = {}",
            directories.len()
        )
    }

    /// Returns a row if this path or one above it is an object. No directory may be restored below one: a filer turns
    /// the object into a directory only when it finds the next level missing, and until then nothing below is listed.
    pub(super) fn select_object_in_path(&self) -> String {
        let rows = Vec::from_iter(self.with_ancestors().iter().map(Self::own_row)).join(" OR ");
        format!(
            "SELECT 1 FROM {} WHERE ({rows}) AND LEFT(meta, 2) <> {} LIMIT 1",
            self.table,
            hex_lower(&DIRECTORY_PREFIX)
        )
    }

    fn directory_row(&self) -> String {
        format!(
            "FROM {} WHERE {} AND LEFT(meta, 2) = {}",
            self.table,
            self.own_row(),
            hex_lower(&DIRECTORY_PREFIX)
        )
    }

    /// Returns a row if the path is a directory, and not an object.
    pub(super) fn select(&self) -> String {
        format!("SELECT 1 {}", self.directory_row())
    }

    /// Deletes the directory's row only if it has no children. Under `REPEATABLE READ`, the gap lock orders this
    /// against the insert of a child.
    pub(super) fn delete_if_empty(&self) -> String {
        let (row, child) = (self.directory_row(), self.first_child());
        format!("DELETE {row} AND NOT EXISTS (SELECT 1 FROM (SELECT dirhash {child} LOCK IN SHARE MODE) child)")
    }

    /// Inserts the directory's row if it is missing and has children.
    pub(super) fn restore(&self, now: UnixMillis) -> String {
        let (parent, name) = self.split();
        let values = [
            hash(parent),
            literal(name),
            literal(parent),
            hex_lower(&directory_meta(now.0 / 1000)),
        ]
        .join(", ");
        format!(
            "INSERT IGNORE INTO {} (dirhash, name, directory, meta) SELECT {values} {}",
            self.table,
            self.first_child()
        )
    }
}

/// The first eight bytes of the MD5, as a signed number.
fn hash(path: &str) -> String {
    let digest = u128::from_be_bytes(<md5::Md5 as md5::Digest>::digest(path).into());
    ((digest >> 64) as i64).to_string()
}

/// Keys come from clients. In hexadecimal they stay text in every `sql_mode`.
fn literal(text: &str) -> String {
    format!("_utf8mb4 {}", hex_lower(text.as_bytes()))
}
