//! What a test needs from the machine. A test without its prerequisite fails: it must not pass without having run.

use std::env;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

/// Debian installs servers here, and leaves it out of the `PATH` of unprivileged users.
const SYSTEM_DIR: &str = "/usr/sbin";

/// The path of a program, or an error that names the Debian package to install.
pub fn program(name: &str, package: &str) -> Result<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain([PathBuf::from(SYSTEM_DIR)]);
    dirs.map(|dir| dir.join(name))
        .find(|file| file.is_file())
        .with_context(|| {
            format!("`{name}` is missing: install the Debian package `{package}`, or run `scripts/setup.sh --dev`")
        })
}

/// Fails unless the process runs as root. `purpose` completes "this test needs root to".
pub fn require_root(purpose: &str) -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test needs root to {purpose}: run it as root"
    );
    Ok(())
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn a_missing_program_is_an_error_that_names_its_package() {
        assert!(program("sh", "dash").unwrap().is_file());
        let error = program("no-such-program", "its-package").unwrap_err().to_string();
        assert!(error.contains("no-such-program") && error.contains("its-package"));
    }
}
