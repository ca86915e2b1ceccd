//! The backup repository: a folder or an S3 prefix with compressed, checksummed and optionally encrypted files.
//!
//! A [`Repository`] has one [`Lineage`] for each incarnation of a tier. A lineage has snapshots, each described by a
//! [`Manifest`], and binlog [`Segment`]s. The format is in `docs/decisions/backup-repository.md`.

mod codec;
mod config;
mod entry;
pub(crate) mod fence;
mod file;
mod folder;
mod key;
mod lineage;
mod lineages;
mod manifest;
mod marker;
pub(crate) mod order;
mod root;
mod segment;
mod snapshot;
mod store;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use codec::sha256;
pub use config::RepositoryConfig;
pub(crate) use entry::Entry;
pub use file::StoredFile;
pub use key::{Key, generate_key};
pub use lineage::Lineage;
pub use manifest::{Kind, Manifest};
pub use root::Repository;
pub(crate) use segment::BINLOG;
pub use segment::{Segment, SegmentRange};
pub(crate) use snapshot::DATA;
