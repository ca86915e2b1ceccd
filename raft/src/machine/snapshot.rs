//! The snapshot format and the snapshot file.
//!
//! A snapshot is a JSON header line (format, Raft metadata, and the body's length and SHA-256), followed by the state
//! as JSON. The network uses the same format. The file is replaced atomically.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use quorate_model::Tier;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::compatibility;
use crate::fsio;
use crate::types::{SnapshotMeta, Vote};

const FILE: &str = "snapshot";
const FORMAT: u16 = 1;

/// The encoded state, used as openraft's snapshot data.
#[derive(Debug, Clone)]
pub struct SnapshotBody(pub(crate) Bytes);

/// The first line of a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SnapshotHeader {
    pub(crate) format: u16,
    pub(crate) meta: SnapshotMeta,
    pub(crate) length: u64,
    pub(crate) sha256: String,
    /// The sending leader's vote; only on the wire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) vote: Option<Vote>,
}

/// A snapshot could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Reading failed.
    #[error("cannot read the snapshot {}; check its owner and mode", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Writing failed.
    #[error("cannot write the snapshot {}; check the disk and its free space", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The content failed verification.
    #[error(
        "the snapshot {} is damaged ({detail}); move the data folder aside and start with an empty one: this \
         supervisor rejoins under a new id",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong, and at which byte.
        detail: String,
    },
    /// The content is intact but was written by a newer build.
    #[error("the snapshot {} is of a newer build ({detail}); upgrade this supervisor", path.display())]
    Newer {
        /// The file.
        path: PathBuf,
        /// The part that this build does not support.
        detail: String,
    },
}

impl SnapshotBody {
    pub(crate) fn encode(state: &Tier) -> serde_json::Result<Self> {
        Ok(Self(serde_json::to_vec(state)?.into()))
    }

    /// Decodes the state, or returns the reason why this build cannot.
    pub(crate) fn decode(&self) -> Result<Tier, String> {
        compatibility::state(&self.0)
    }
}

impl SnapshotHeader {
    pub(crate) fn new(meta: SnapshotMeta, body: &SnapshotBody, vote: Option<Vote>) -> Self {
        Self {
            format: FORMAT,
            meta,
            length: body.0.len() as u64,
            sha256: hex::encode(Sha256::digest(&body.0)),
            vote,
        }
    }

    pub(crate) fn to_line(&self) -> serde_json::Result<Vec<u8>> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        Ok(line)
    }

    pub(crate) fn parse(line: &[u8]) -> Result<Self, String> {
        let header: Self =
            serde_json::from_slice(line).map_err(|error| format!("the header in line 1 does not decode: {error}"))?;
        if header.format == FORMAT {
            Ok(header)
        } else {
            Err(format!(
                "format {} is unknown, this build knows {FORMAT}",
                header.format
            ))
        }
    }

    pub(crate) fn check(&self, body: &[u8]) -> Result<(), String> {
        if body.len() as u64 != self.length {
            return Err(format!(
                "{} bytes follow the header, {} are announced",
                body.len(),
                self.length
            ));
        }
        let found = hex::encode(Sha256::digest(body));
        if found == self.sha256 {
            Ok(())
        } else {
            Err(format!(
                "SHA-256 of the {} bytes after the header is {found}, {} is announced",
                body.len(),
                self.sha256
            ))
        }
    }
}

/// The one snapshot on disk.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotStore {
    path: PathBuf,
    /// The last log index in the file. The lock is held during replacement, so an older snapshot never overwrites a
    /// newer one.
    snapshot_index: Arc<Mutex<Option<u64>>>,
}

impl SnapshotStore {
    pub(crate) fn new(folder: &Path) -> Self {
        Self {
            path: folder.join(FILE),
            snapshot_index: Arc::default(),
        }
    }

    pub(crate) fn load(&self) -> Result<Option<(SnapshotMeta, SnapshotBody)>, SnapshotError> {
        let path = self.path.clone();
        let bytes = match fsio::read_if_present(&path) {
            Ok(Some(bytes)) => Bytes::from(bytes),
            Ok(None) => return Ok(None),
            Err(source) => return Err(SnapshotError::Read { path, source }),
        };
        let damaged = |detail| SnapshotError::Damaged {
            path: path.clone(),
            detail,
        };
        let end = bytes
            .iter()
            .position(|&byte| byte == b'\n')
            .ok_or_else(|| damaged("line 1 has no end".to_owned()))?;
        let header = SnapshotHeader::parse(&bytes[..end]).map_err(damaged)?;
        let body = bytes.slice(end + 1..);
        header.check(&body).map_err(damaged)?;
        let mut snapshot_index = self.snapshot_index.lock().unwrap_or_else(PoisonError::into_inner);
        *snapshot_index = header.meta.last_log_id.map(|id| id.index).max(*snapshot_index);
        Ok(Some((header.meta, SnapshotBody(body))))
    }

    /// Replaces the snapshot file, unless it already covers a higher index.
    pub(crate) fn save(&self, meta: &SnapshotMeta, body: &SnapshotBody) -> io::Result<()> {
        let line = SnapshotHeader::new(meta.clone(), body, None).to_line()?;
        let index = meta.last_log_id.map(|id| id.index);
        let mut snapshot_index = self.snapshot_index.lock().unwrap_or_else(PoisonError::into_inner);
        if *snapshot_index > index {
            return Ok(());
        }
        let content = [&line[..], &body.0[..]].concat();
        quorate_fs::replace(&self.path, &content, quorate_fs::Options::DEFAULT).map_err(|source| {
            io::Error::other(SnapshotError::Write {
                path: self.path.clone(),
                source,
            })
        })?;
        *snapshot_index = index;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_byte_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let store = SnapshotStore::new(folder.path());
        let body = SnapshotBody::encode(&Tier::default()).unwrap();
        store.save(&SnapshotMeta::default(), &body).unwrap();
        assert!(store.load().unwrap().is_some());
        let path = folder.path().join(FILE);
        let good = std::fs::read(&path).unwrap();
        let start = good.iter().position(|&b| b == b'\n').unwrap();
        for at in start..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 4;
            std::fs::write(&path, bad).unwrap();
            assert!(store.load().is_err(), "byte {at}");
        }
        std::fs::write(&path, &good[..good.len() - 1]).unwrap();
        let error = store.load().unwrap_err().to_string();
        assert!(error.contains("bytes follow the header"), "{error}");
    }
}
