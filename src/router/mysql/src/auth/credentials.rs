//! The credentials file, `{"user": "password", …}`, for accounts whose auth response cannot be reused to log in to a
//! server.
//!
//! It is reloaded whenever it changes, and must not be accessible to other users.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use thiserror::Error;
use zeroize::Zeroizing;

use super::secret::Secret;

/// Maximum file size.
const FILE_MAX: u64 = 1024 * 1024;

/// The file's path and its cached contents.
#[derive(Debug)]
pub(crate) struct Credentials {
    path: PathBuf,
    cached: Mutex<Option<Cached>>,
}

#[derive(Debug)]
struct Cached {
    stamp: Stamp,
    secrets: HashMap<String, Secret>,
}

/// The metadata by which a change of the file is detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stamp {
    file: (u64, u64),
    changed: (i64, i64),
    size: u64,
}

/// The file cannot be used.
#[derive(Debug, Error)]
#[error("`{}` (`credentials_file`) {why}", path.display())]
pub(crate) struct CredentialsError {
    path: PathBuf,
    why: String,
}

impl Credentials {
    /// Loads and validates the file.
    pub(crate) fn open(path: &Path) -> Result<Self, CredentialsError> {
        let credentials = Self {
            path: path.to_owned(),
            cached: Mutex::new(None),
        };
        credentials.find("")?;
        Ok(credentials)
    }

    /// A user's password, if the file has one.
    pub(crate) fn find(&self, user: &str) -> Result<Option<Secret>, CredentialsError> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let metadata = fs::metadata(&self.path).map_err(|error| self.error(format!("cannot be read: {error}")))?;
        let stamp = stamp(&metadata);
        if cached.as_ref().is_none_or(|cached| cached.stamp != stamp) {
            let secrets = self.read(&metadata)?;
            *cached = Some(Cached { stamp, secrets });
        }
        Ok(cached.as_ref().and_then(|cached| cached.secrets.get(user)).cloned())
    }

    fn read(&self, metadata: &Metadata) -> Result<HashMap<String, Secret>, CredentialsError> {
        if metadata.mode() & 0o007 != 0 {
            return Err(self.error("is accessible to all users on this machine; chmod o= it".to_owned()));
        }
        if metadata.len() > FILE_MAX {
            return Err(self.error(format!("is larger than {FILE_MAX} bytes")));
        }
        let text = fs::read(&self.path).map_err(|error| self.error(format!("cannot be read: {error}")))?;
        let text = Zeroizing::new(text);
        // The parser's error message could quote a password.
        let parsed: HashMap<String, String> = serde_json::from_slice(&text).map_err(|error| {
            let at = format!("line {}, column {}", error.line(), error.column());
            self.error(format!("is not JSON of the form {{\"user\": \"password\"}} ({at})"))
        })?;
        let secrets = parsed.into_iter().map(|(user, password)| {
            let password = Zeroizing::new(password.into_bytes());
            (user, Secret::password(password))
        });
        Ok(secrets.collect())
    }

    fn error(&self, why: String) -> CredentialsError {
        CredentialsError {
            path: self.path.clone(),
            why,
        }
    }
}

fn stamp(metadata: &Metadata) -> Stamp {
    Stamp {
        file: (metadata.dev(), metadata.ino()),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
        size: metadata.len(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn file(text: &str, mode: u32) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        (dir, path)
    }

    #[test]
    fn a_changed_file_is_read_again() {
        let (_dir, path) = file(r#"{"ann": "first password"}"#, 0o600);
        let credentials = Credentials::open(&path).unwrap();
        assert!(credentials.find("ann").unwrap().is_some() && credentials.find("bob").unwrap().is_none());
        fs::write(&path, r#"{"bob": "a longer password"}"#).unwrap();
        assert!(credentials.find("ann").unwrap().is_none() && credentials.find("bob").unwrap().is_some());
    }

    #[test]
    fn world_readable_and_non_json_files_are_refused_without_quoting_them() {
        let (_dir, path) = file(r#"{"ann": "pw"}"#, 0o644);
        assert!(Credentials::open(&path).unwrap_err().to_string().contains("chmod"));
        let (_dir, path) = file(r#"{"ann": hunter2}"#, 0o600);
        let error = Credentials::open(&path).unwrap_err().to_string();
        assert!(error.contains("line 1") && !error.contains("hunter2"), "{error}");
    }
}
