//! The supervisor's local state files for a cluster, in the format of earlier releases.
//!
//! They hold the highest volume id, the known volume servers, and the servers on which each volume was last seen.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

use super::LocalState;

#[derive(Debug, Clone)]
pub(super) struct LocalFiles {
    highest_id: PathBuf,
    servers: PathBuf,
    volumes: PathBuf,
}

impl LocalFiles {
    pub(super) fn new(data_dir: &Path, cluster: &str) -> Self {
        let path = |topic: &str| data_dir.join(format!("seaweedfs-{cluster}.{topic}"));
        Self {
            highest_id: path("volume-id"),
            servers: path("servers"),
            volumes: path("volumes"),
        }
    }

    pub(super) fn load(&self) -> LocalState {
        LocalState {
            highest_id: read(&self.highest_id),
            servers: read(&self.servers),
            volumes: read(&self.volumes),
        }
    }

    /// Writes the files with blocking IO. Failures are logged.
    pub(super) fn save(&self, state: &LocalState) {
        write(&self.highest_id, &state.highest_id);
        write(&self.servers, &state.servers);
        write(&self.volumes, &state.volumes);
    }
}

fn read<T: DeserializeOwned + Default>(path: &Path) -> T {
    fs::read(path)
        .and_then(|text| Ok(serde_json::from_slice(&text)?))
        .unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(file = %path.display(), %error, "ignoring an unreadable SeaweedFS state file");
            }
            T::default()
        })
}

fn write(path: &Path, value: &impl Serialize) {
    let written = serde_json::to_vec(value).map_err(io::Error::from).and_then(|text| {
        if fs::read(path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        quorate_fs::replace(path, &text, quorate_fs::Options::DEFAULT)
    });
    if let Err(error) = written {
        warn!(file = %path.display(), %error, "cannot write a SeaweedFS state file");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_keep_the_format_of_release_419b4bb8() {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let contents = [
            ("volume-id", "7"),
            ("servers", r#"{"a:1":{"grpc":2,"heard":3}}"#),
            (
                "volumes",
                r#"{"7":{"collection":"b","holders":["a:1"],"is_dwindling":false,"is_lost":true}}"#,
            ),
        ];
        let path = |nth: usize, topic: &str| dirs[nth].path().join(format!("seaweedfs-store.{topic}"));
        for (topic, text) in contents {
            fs::write(path(0, topic), text).unwrap();
        }
        LocalFiles::new(dirs[1].path(), "store").save(&LocalFiles::new(dirs[0].path(), "store").load());
        for (topic, text) in contents {
            assert_eq!(fs::read_to_string(path(1, topic)).unwrap(), text);
        }
    }
}
