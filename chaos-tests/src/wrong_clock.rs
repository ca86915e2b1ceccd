//! Runs a process with a wrong wall clock.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

/// The words to put before a command, so that it and its children run with a clock that is `offset_ms` ahead. This
/// covers Redis, MariaDB and debug builds of Quorate. The library is built in `folder`.
///
/// # Errors
/// If the C compiler fails.
pub fn wrapper(folder: &Path, offset_ms: i64) -> Result<Vec<PathBuf>> {
    let (source, library) = (folder.join("wrong_clock.c"), folder.join("wrong_clock.so"));
    fs::write(&source, include_str!("wrong_clock.c"))?;
    let mut compiler = Command::new("cc");
    let output = compiler
        .args(["-std=c23", "-shared", "-fPIC", "-o"])
        .args([&library, &source])
        .output()?;
    ensure!(output.status.success(), "cc: {output:?}");
    Ok(vec![
        "env".into(),
        format!("LD_PRELOAD={}", library.display()).into(),
        format!("QUORATE_TEST_CLOCK_OFFSET_MS={offset_ms}").into(),
    ])
}
