//! A bucket as the filers store it: a tree of directories, each sorted by name.

use quorate_api::s3::ListingFault;

use super::entry::Entry;

/// The parts of a multipart upload are in a directory below this one, whose name begins with a SHA-1 in hexadecimal.
const UPLOADS: &str = ".uploads/";
const SHA1_DIGITS: usize = 40;

/// Whether a directory belongs to a multipart upload, and so holds no objects.
pub(super) fn is_in_upload(directory: &str) -> bool {
    let digits = directory.strip_prefix(UPLOADS).and_then(|rest| rest.get(..SHA1_DIGITS));
    digits.is_some_and(|digits| digits.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// Read access to one bucket, for one page. A path is relative to the bucket, and that of a directory is empty or ends
/// in a slash.
pub(super) trait Tree: Sync {
    /// Up to `limit` entries whose names sort after `after`. A directory that does not exist has none.
    fn read(&self, directory: &str, after: &str, limit: usize) -> impl Future<Output = Result<Batch, Unlisted>> + Send;

    /// The file or directory at a path without a final slash.
    fn lookup(&self, path: &str) -> impl Future<Output = Result<Option<Entry>, Unlisted>> + Send;

    /// Whether the page has used up its share of work, and should end early.
    fn is_spent(&self) -> bool;
}

/// Consecutive entries of a directory, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) entries: Vec<Entry>,
    /// If false, there is at least one entry, and more may follow.
    pub(super) is_last: bool,
}

/// Why the router has no page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unlisted {
    /// No filer answered in time.
    Unavailable,
    /// The filers have no such bucket.
    NoBucket,
    /// The filers cannot be used for listings, until an operator changes the configuration.
    Fault(ListingFault),
}

/// How the gateways find an object's current version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Versioning {
    /// The bucket never had versioning, so no name is special.
    Off,
    /// They read the version that the directory names, or else the null version.
    ByPointer,
    /// The same, and if there is neither, they read the newest version.
    Recovering,
}
