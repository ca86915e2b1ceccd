//! Moves the Raft files of a [rewound](crate::Formation::Rewound) node to `rewound-N` in its data directory.
//!
//! The running node only creates the directory `rewound.new`. The next start moves the files there and then renames it,
//! so a crash at any point leaves either the old identity with its log, or an empty disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

const PENDING: &str = "rewound.new";
const FILES: [&str; 3] = ["identity.json", "log", "snapshot"];

/// Whether the node of this data directory has stopped in order to rejoin under a new id. It does so when it is started
/// again.
#[must_use]
pub fn is_rejoin_pending(data_dir: &Path) -> bool {
    data_dir.join(PENDING).is_dir()
}

/// Records durably that the next start must set the files aside.
pub(crate) fn request(data_dir: &Path) -> io::Result<()> {
    fs::create_dir_all(data_dir.join(PENDING))?;
    File::open(data_dir)?.sync_all()
}

/// Sets the files aside if that was requested, and returns their directory.
pub(crate) fn complete(data_dir: &Path) -> io::Result<Option<PathBuf>> {
    if !is_rejoin_pending(data_dir) {
        return Ok(None);
    }
    let pending = data_dir.join(PENDING);
    for name in FILES {
        match fs::rename(data_dir.join(name), pending.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    File::open(&pending)?.sync_all()?;
    File::open(data_dir)?.sync_all()?;
    let mut names = (1..=u16::MAX).map(|number| data_dir.join(format!("rewound-{number}")));
    let kept = names.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(&pending, &kept)?;
    File::open(data_dir)?.sync_all()?;
    Ok(Some(kept))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_move_is_completed_and_earlier_copies_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        for name in ["identity.json", "log", "owner.json"] {
            fs::write(dir.join(name), name).unwrap();
        }
        fs::create_dir(dir.join("rewound-1")).unwrap();
        assert_eq!(complete(dir).unwrap(), None);

        request(dir).unwrap();
        fs::rename(dir.join("identity.json"), dir.join(PENDING).join("identity.json")).unwrap();
        let kept = complete(dir).unwrap().unwrap();
        assert_eq!(kept, dir.join("rewound-2"));
        for name in ["identity.json", "log"] {
            assert!(kept.join(name).exists() && !dir.join(name).exists(), "{name}");
        }
        assert!(dir.join("owner.json").exists() && !is_rejoin_pending(dir));
    }
}
