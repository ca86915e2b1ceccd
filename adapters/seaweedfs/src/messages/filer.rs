//! From `filer.proto`.

use std::collections::BTreeMap;

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FilerConfiguration {
    #[prost(string, tag = "2")]
    pub(crate) replication: String,
    /// The folder with all buckets.
    #[prost(string, tag = "5")]
    pub(crate) buckets: String,
}

/// `DeleteEntry` has the same fields.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lookup {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LookupResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) entry: Option<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) attributes: Option<Attributes>,
    /// The inline content of a small file. Larger files are stored in volumes.
    #[prost(bytes = "vec", tag = "9")]
    pub(crate) content: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Attributes {
    #[prost(uint64, tag = "1")]
    pub(crate) size: u64,
    #[prost(int64, tag = "2")]
    pub(crate) modified: i64,
    #[prost(uint32, tag = "3")]
    pub(crate) mode: u32,
    #[prost(int64, tag = "6")]
    pub(crate) created: i64,
    /// Seconds from `created`; zero: no expiry.
    #[prost(int32, tag = "10")]
    pub(crate) ttl_s: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct CreateEntry {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) entry: Option<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Assign {
    #[prost(int32, tag = "1")]
    pub(crate) count: i32,
    #[prost(string, tag = "3")]
    pub(crate) replication: String,
    #[prost(string, tag = "6")]
    pub(crate) path: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AssignResponse {
    #[prost(string, tag = "7")]
    pub(crate) replication: String,
    #[prost(string, tag = "8")]
    pub(crate) error: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ListEntries {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(string, tag = "3")]
    pub(crate) start: String,
    #[prost(bool, tag = "4")]
    pub(crate) inclusive: bool,
    #[prost(uint32, tag = "5")]
    pub(crate) limit: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ListEntriesResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) entry: Option<ChunkedEntry>,
}

/// An [`Entry`] with the location of its content.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ChunkedEntry {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(bool, tag = "2")]
    pub(crate) is_directory: bool,
    #[prost(message, repeated, tag = "3")]
    pub(crate) chunks: Vec<Chunk>,
    #[prost(message, optional, tag = "4")]
    pub(crate) attributes: Option<Attributes>,
    #[prost(btree_map = "string, bytes", tag = "5")]
    pub(crate) extended: BTreeMap<String, Vec<u8>>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Chunk {
    #[prost(uint64, tag = "3")]
    pub(crate) size: u64,
    #[prost(message, optional, tag = "7")]
    pub(crate) id: Option<FileId>,
    /// Its content lists further chunks, and `size` is their total.
    #[prost(bool, tag = "11")]
    pub(crate) is_manifest: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct FileId {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) object: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DeleteTree {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(bool, tag = "4")]
    pub(crate) with_chunks: bool,
    #[prost(bool, tag = "5")]
    pub(crate) is_recursive: bool,
}
