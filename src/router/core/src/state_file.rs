//! Stores the last route table, from which the router serves while no supervisor is reachable.
//!
//! The file has two lines: a header with the checksum of the second, and the table as JSON. It is replaced atomically
//! and synced before the router reports to the supervisors that it has left all earlier epochs.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_model::ClusterId;
use quorate_model::mariadb::RouteTable;
use serde::{Deserialize, Serialize};

use crate::Error;

/// The file format's version. A file of another version is renamed like a damaged one.
const VERSION: u32 = 1;
/// One block, enough for a table. A smaller probe might be stored in the inode and so succeed on a full disk.
const PROBE_BYTES: usize = 4096;

#[derive(Debug, Serialize, Deserialize)]
struct Header {
    quorate_routes: u32,
    crc32: u32,
}

/// The file that stores the route table.
#[derive(Debug, Clone)]
pub struct StateFile {
    path: PathBuf,
}

impl StateFile {
    /// Opens the file and returns the stored table. A damaged file is renamed with the suffix `.damaged`, and the
    /// router starts without a table, since the supervisors will send one.
    pub fn open(path: &Path, cluster: &ClusterId) -> Result<(Self, Option<RouteTable>), Error> {
        let this = Self { path: path.to_owned() };
        let failed = |source| Error::StateFile {
            path: path.to_owned(),
            source,
        };
        if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
            fs::create_dir_all(folder).map_err(failed)?;
        }
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // Detect an unwritable directory at startup instead of at the first table.
                this.write_probe(b"").map_err(failed)?;
                return Ok((this, None));
            }
            Err(error) => return Err(failed(error)),
        };
        match decode(&bytes) {
            Ok(table) if table.cluster == *cluster => Ok((this, Some(table))),
            Ok(table) => Err(Error::ForeignStateFile {
                path: path.to_owned(),
                found: table.cluster,
                expected: cluster.clone(),
            }),
            Err(why) => {
                let damaged_path = beside(path, ".damaged");
                fs::rename(path, &damaged_path).map_err(failed)?;
                tracing::warn!(file = %path.display(), kept_as = %damaged_path.display(), why,
                    "route table on disk is damaged; starting without one");
                Ok((this, None))
            }
        }
    }

    /// Replaces the table. It survives a power loss when this returns.
    pub fn replace(&self, table: &RouteTable) -> io::Result<()> {
        // Two routers share the file during a takeover.
        quorate_fs::replace(&self.path, &encode(table)?, quorate_fs::Options::PRIVATE.concurrent())
    }

    /// Checks that the disk has space for another table. The probe is not synced and is removed afterwards.
    pub(crate) fn probe(&self) -> io::Result<()> {
        self.write_probe(&[0; PROBE_BYTES])
    }

    fn write_probe(&self, bytes: &[u8]) -> io::Result<()> {
        let probe = beside(&self.path, ".probe");
        let written = fs::write(&probe, bytes);
        // During a takeover the other process may already have removed it.
        let _ = fs::remove_file(&probe);
        written
    }
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

fn encode(table: &RouteTable) -> io::Result<Vec<u8>> {
    let body = serde_json::to_vec(table)?;
    let header = Header {
        quorate_routes: VERSION,
        crc32: crc32fast::hash(&body),
    };
    let mut bytes = serde_json::to_vec(&header)?;
    bytes.push(b'\n');
    bytes.extend_from_slice(&body);
    bytes.push(b'\n');
    Ok(bytes)
}

fn decode(bytes: &[u8]) -> Result<RouteTable, String> {
    let mut lines = bytes.splitn(3, |byte| *byte == b'\n');
    let (Some(header), Some(body)) = (lines.next(), lines.next()) else {
        return Err("it is truncated".to_owned());
    };
    let header: Header = serde_json::from_slice(header).map_err(|error| format!("its header: {error}"))?;
    if header.quorate_routes != VERSION {
        return Err(format!("it has version {}, not {VERSION}", header.quorate_routes));
    }
    if crc32fast::hash(body) != header.crc32 {
        return Err("its checksum is wrong".to_owned());
    }
    serde_json::from_slice(body).map_err(|error| format!("its table: {error}"))
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::*;

    fn table() -> RouteTable {
        RouteTable {
            cluster: "lab".into(),
            epoch: Epoch(3),
            index: 7,
            revision: 1,
            writable: None,
            elected: None,
            standby: Vec::new(),
            lazy_confirmation: false,
            readable: Vec::new(),
        }
    }

    #[test]
    fn a_table_comes_back_and_a_foreign_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/r1.routes");
        let (file, none) = StateFile::open(&path, &"lab".into()).unwrap();
        assert_eq!(none, None);
        file.replace(&table()).unwrap();
        assert_eq!(StateFile::open(&path, &"lab".into()).unwrap().1, Some(table()));
        let foreign = StateFile::open(&path, &"other".into()).unwrap_err().to_string();
        assert!(foreign.contains("`lab`") && foreign.contains("`other`"), "{foreign}");
    }

    #[test]
    fn damage_anywhere_is_detected_and_the_file_is_renamed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("r1.routes");
        let whole = encode(&table()).unwrap();
        for at in 0..whole.len() - 1 {
            let mut bytes = whole.clone();
            bytes[at] ^= 0x10;
            assert!(decode(&bytes).is_err(), "byte {at}");
            assert!(decode(&whole[..at]).is_err(), "cut at {at}");
        }
        fs::write(&path, &whole[..20]).unwrap();
        assert_eq!(StateFile::open(&path, &"lab".into()).unwrap().1, None);
        assert!(dir.path().join("r1.routes.damaged").exists() && !path.exists());
    }

    #[test]
    fn a_folder_that_cannot_be_written_is_found_at_the_start() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        let error = StateFile::open(&dir.path().join("file/r1.routes"), &"lab".into()).unwrap_err();
        assert!(error.to_string().contains("state_file"), "{error}");
    }

    #[test]
    fn the_file_of_each_release_loads() {
        for commit in ["c280cad", "419b4bb8", "a4689aa4", "5cbeefc5", "cc39f40a"] {
            let release = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../app/tests/releases/{commit}"));
            let status = fs::read(release.join("raft-snapshot/status.json")).unwrap();
            let status = &serde_json::from_slice::<serde_json::Value>(&status).unwrap()["clusters"][0];
            // A copy, because a file that does not load is renamed.
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("routes.json");
            fs::copy(release.join("router/routes.json"), &path).unwrap();
            let cluster = status["cluster"].as_str().unwrap().into();
            let table = StateFile::open(&path, &cluster).unwrap().1.unwrap();
            assert_eq!(table.epoch.0, status["epoch"], "{commit}");
            let primary = table.writable.unwrap();
            assert_eq!(primary.node.as_str(), status["primary"], "{commit}");
            let mut nodes = status["nodes"].as_array().unwrap().iter();
            let node = nodes.find(|node| node["id"] == status["primary"]).unwrap();
            assert_eq!(primary.door, node["door"], "{commit}");
        }
    }
}
