//! Finds Cargo's output directory from inside a test or a harness program.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

/// Cargo keeps this file in each profile's directory. Where it puts test executables below that depends on its version.
const MARKER: &str = ".cargo-lock";

/// The directory `target/PROFILE` that this executable was built in, or its own directory if it was copied elsewhere.
pub fn profile_dir() -> Result<PathBuf> {
    let executable = std::env::current_exe()?;
    Ok(around(&executable).context("this program has no directory")?.to_owned())
}

fn around(executable: &Path) -> Option<&Path> {
    let marked = executable.ancestors().skip(1).find(|dir| dir.join(MARKER).exists());
    marked.or_else(|| executable.parent())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_finds_the_directory_of_its_profile() {
        let (found, executable) = (profile_dir().unwrap(), std::env::current_exe().unwrap());
        assert_ne!(Some(found.as_path()), executable.parent());
        assert!(found.join("build").is_dir(), "{}", found.display());
    }
}
