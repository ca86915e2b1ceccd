//! The end of the server's error log, for the error of a failed start.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// How many bytes at the end of the log are read.
const END_BYTES: u64 = 8 * 1024;
/// The first message of each server start.
const STARTING: &str = "[Note] Starting MariaDB";
/// How many lines an error carries.
const LINES_MAX: usize = 4;

/// The last error lines of the current start, or its last lines if there are no errors.
pub(super) fn last_errors(log: &Path) -> String {
    let Ok(text) = read_end(log) else {
        return "(it cannot be read)".to_owned();
    };
    // Earlier starts wrote into the same log.
    let this_start = text.rfind(STARTING).and_then(|at| text.get(at..)).unwrap_or(&text);
    let lines: Vec<&str> = this_start.lines().filter(|line| !line.trim().is_empty()).collect();
    // The cause of a file or directory error is on a line with `Errcode:` but no `[ERROR]`. The final `Aborting` adds
    // nothing.
    let is_error =
        |line: &&str| (line.contains("[ERROR]") || line.contains("Errcode: ")) && !line.ends_with("[ERROR] Aborting");
    let errors: Vec<&str> = lines.iter().copied().filter(is_error).collect();
    let chosen = if errors.is_empty() { &lines } else { &errors };
    let from = chosen.len().saturating_sub(LINES_MAX);
    chosen.iter().skip(from).copied().collect::<Vec<_>>().join(" | ")
}

fn read_end(log: &Path) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(END_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(END_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
