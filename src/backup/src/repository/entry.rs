//! The entries of a directory listing, in a folder or under an S3 prefix.

use quorate_model::UnixMillis;

/// An entry of a directory.
#[derive(Debug, Clone, Default)]
pub(crate) struct Entry {
    pub(crate) name: String,
    pub(crate) is_directory: bool,
    pub(crate) bytes: u64,
    pub(crate) modified: Option<UnixMillis>,
}

/// Chooses by name the entries whose other fields a listing must fill. On a network file system, each costs a round trip.
pub(crate) trait Inspect: Fn(&str) -> bool + Send + 'static {}

impl<F: Fn(&str) -> bool + Send + 'static> Inspect for F {}
