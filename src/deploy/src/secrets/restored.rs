//! Finds the secrets that a restore of the site's files brings back, although they were revoked later.

use std::path::{Path, PathBuf};

use super::state::{SUFFIX, State};

/// The names of the secrets in the directory `restored` with a value that the directory `latest` no longer has as its
/// current one. `latest` has the files of the newest backup, which are `latest_files`.
pub fn revoked_later(restored: &Path, latest: &Path, latest_files: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let (restored, latest) = (restored.join("secrets"), latest.join("secrets"));
    let names = latest_files
        .iter()
        .filter_map(|it| it.strip_prefix(&latest).ok()?.to_str()?.strip_suffix(SUFFIX));
    let mut revoked = Vec::new();
    for name in names {
        let then = match State::read(&restored, name)? {
            Some(state) => state.oldest(),
            // A backup of release 0.3.0 or older has no state.
            None if restored.join(name).exists() => 1,
            None => continue,
        };
        if State::read(&latest, name)?.is_some_and(|now| now.current().generation > then) {
            revoked.push(name.to_owned());
        }
    }
    Ok(revoked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_secret_that_was_replaced_after_the_backup_is_named() {
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (then, now) = (old.path().join("secrets"), new.path().join("secrets"));
        let names = ["mariadb/app", "redis"];
        for name in names {
            State::open(&then, name).unwrap();
            State::open(&now, name).unwrap();
        }
        let rotated = State::open(&now, names[0]).unwrap().prepare(&now, names[0]).unwrap();
        rotated.advance().advance().advance().write(&now, names[0]).unwrap();
        let files = names.map(|name| now.join(format!("{name}{SUFFIX}")));
        assert_eq!(revoked_later(old.path(), new.path(), &files).unwrap(), ["mariadb/app"]);
        assert_eq!(revoked_later(new.path(), new.path(), &files).unwrap(), [""; 0]);
    }
}
