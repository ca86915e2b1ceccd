//! Locks the data directory and checks that it belongs to this supervisor.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::error::Error;

const FILE: &str = "owner.json";

/// The contents of the owner file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    supervisor: String,
}

/// The lock on the data directory, held until this is dropped.
#[derive(Debug)]
pub(super) struct DataDirLock {
    _lock: File,
}

impl DataDirLock {
    /// Locks the directory. If it has no owner yet, records this supervisor as its owner.
    pub(super) fn take(config: &Config) -> Result<Self, Error> {
        let dir = |source| Error::DataDir {
            data_dir: config.data_dir.clone(),
            source,
        };
        fs::create_dir_all(&config.data_dir).map_err(dir)?;
        let path = config.data_dir.join(FILE);
        let mut file = open(&path).map_err(dir)?;
        flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| Error::DataInUse {
            data_dir: config.data_dir.clone(),
        })?;
        let text = fs::read_to_string(&path).map_err(dir)?;
        let wanted = Owner {
            supervisor: config.id.clone(),
        };
        if text.is_empty() {
            write(&mut file, &config.data_dir, &wanted).map_err(dir)?;
            return Ok(Self { _lock: file });
        }
        let found: Owner = serde_json::from_str(&text).map_err(|source| Error::Owner { path, source })?;
        if found == wanted {
            return Ok(Self { _lock: file });
        }
        Err(Error::ForeignData {
            data_dir: config.data_dir.clone(),
            found: found.supervisor,
            wanted: wanted.supervisor,
        })
    }
}

fn open(path: &PathBuf) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

fn write(file: &mut File, dir: &Path, owner: &Owner) -> io::Result<()> {
    file.write_all(&serde_json::to_vec(owner)?)?;
    file.sync_all()?;
    File::open(dir)?.sync_all()
}
