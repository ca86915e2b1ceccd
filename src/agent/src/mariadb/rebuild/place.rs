//! Installs a complete copy as the data directory.
//!
//! Rule: the two directories are exchanged atomically, or with two renames where the file system cannot do that, and
//! the old one is then quarantined. Invariant: after a crash at any point, `recover` leaves either the old or the new
//! directory in place and deletes neither.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use quorate_mariadb::Layout;
use quorate_mariadb::identity::Identity;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::quarantine::{self, QuarantineNote, sync};

/// The work directory in the node's home.
pub(super) const WORK: &str = "rebuild";
/// The temporary name of the replaced directory, on a file system without `RENAME_EXCHANGE`.
const REPLACED: &str = "replaced";

/// The folder in which a copy is made; its layout is that of a home, so that a server can be started in it.
pub(super) fn work_dir(home: &Path) -> PathBuf {
    home.join(WORK)
}

/// Exchanges the copy and the data directory, then moves the old one into quarantine.
pub(super) fn install_copy(home: &Path) -> io::Result<()> {
    let (data, work) = (Layout::below(home).datadir(), work_dir(home));
    let copy = Layout::below(&work).datadir();
    // The data directory may have been deleted, which is one reason for a rebuild.
    if !data.exists() {
        fs::create_dir(&data)?;
    }
    match renameat_with(CWD, &copy, CWD, &data, RenameFlags::EXCHANGE) {
        Ok(()) => {}
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {
            fs::rename(&data, work.join(REPLACED))?;
            sync(&work)?;
            fs::rename(&copy, &data)?;
        }
        Err(error) => return Err(error.into()),
    }
    sync(home)?;
    sync(&work)?;
    recover(home)
}

/// Completes or undoes an installation that was interrupted. Must run before anything else reads the data directory.
///
/// | `data` | `rebuild/` | state | action |
/// |---|---|---|---|
/// | old | `data` | not exchanged | none; the copy is used if its rebuild continues |
/// | new | `data` (the old one) | exchanged | quarantine the old one |
/// | none | `replaced`, `data` | interrupted between the two renames | restore the old one |
/// | new | `replaced` | both renamed | quarantine the old one |
pub(crate) fn recover(home: &Path) -> io::Result<()> {
    let (data, work) = (Layout::below(home).datadir(), work_dir(home));
    let replaced = work.join(REPLACED);
    if replaced.exists() {
        let destination = if data.exists() {
            Layout::below(&work).datadir()
        } else {
            data.clone()
        };
        fs::rename(&replaced, destination)?;
        sync(home)?;
        sync(&work)?;
    }
    // The note describes the replaced directory, and names the incarnation that replaces it.
    let Some(note) = QuarantineNote::read(&work)? else {
        return Ok(());
    };
    let current = Identity::read(&data).map_err(io::Error::other)?;
    if current.is_some_and(|current| current.incarnation == note.replaced_by) {
        quarantine::move_to_quarantine(home, &work, &note)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_model::Incarnation;

    use super::*;

    fn directory(path: &Path, incarnation: &str) {
        fs::create_dir_all(path).unwrap();
        let identity = Identity {
            cluster: "c".into(),
            node: "m1".into(),
            incarnation: Incarnation::new(incarnation),
            server_id: 1,
        };
        identity.write(path).unwrap();
    }

    /// `data` is `old`; a complete copy `new` waits.
    fn ready() -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        directory(&home.path().join("data"), "old");
        directory(&home.path().join("rebuild/data"), "new");
        QuarantineNote::example("old", "new")
            .write(&home.path().join("rebuild"))
            .unwrap();
        home
    }

    fn incarnation(path: &Path) -> Option<String> {
        Identity::read(path).unwrap().map(|found| found.incarnation.to_string())
    }

    fn assert_placed(home: &Path) {
        assert_eq!(incarnation(&home.join("data")).as_deref(), Some("new"));
        assert_eq!(incarnation(&home.join("quarantine/old/data")).as_deref(), Some("old"));
        assert!(!home.join("rebuild").exists());
    }

    #[test]
    fn the_copy_is_in_place_and_the_old_directory_in_quarantine() {
        let home = ready();
        install_copy(home.path()).unwrap();
        assert_placed(home.path());
        recover(home.path()).unwrap();
        assert_placed(home.path());
    }

    #[test]
    fn a_directory_that_was_deleted_is_replaced_too() {
        let home = ready();
        fs::remove_dir_all(home.path().join("data")).unwrap();
        install_copy(home.path()).unwrap();
        assert_eq!(incarnation(&home.path().join("data")).as_deref(), Some("new"));
        assert!(!home.path().join("rebuild").exists());
    }

    #[test]
    fn killed_before_the_exchange_everything_stays() {
        let home = ready();
        recover(home.path()).unwrap();
        assert_eq!(incarnation(&home.path().join("data")).as_deref(), Some("old"));
        assert_eq!(incarnation(&home.path().join("rebuild/data")).as_deref(), Some("new"));
    }

    #[test]
    fn killed_after_the_exchange_the_old_directory_goes_into_quarantine() {
        let home = ready();
        let (data, copy) = (home.path().join("data"), home.path().join("rebuild/data"));
        renameat_with(CWD, &copy, CWD, &data, RenameFlags::EXCHANGE).unwrap();
        recover(home.path()).unwrap();
        assert_placed(home.path());
    }

    #[test]
    fn killed_between_two_renames_the_old_directory_comes_back() {
        let home = ready();
        let (data, work) = (home.path().join("data"), home.path().join("rebuild"));
        fs::rename(&data, work.join(REPLACED)).unwrap();
        recover(home.path()).unwrap();
        assert_eq!(incarnation(&data).as_deref(), Some("old"));
        // And once more, one rename later.
        fs::rename(&data, work.join(REPLACED)).unwrap();
        fs::rename(work.join("data"), &data).unwrap();
        recover(home.path()).unwrap();
        assert_placed(home.path());
    }
}
