//! Prints the public surface of a build, for `scripts/record-release.sh`.
//!
//! Usage: `surface BINARY SOURCE_TREE`

#[path = "../tests/releases/surface/mod.rs"]
mod surface;

use std::io::{self, Write as _};
use std::path::PathBuf;

fn main() -> anyhow::Result<()> {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [binary, root] = arguments.as_slice() else {
        anyhow::bail!("usage: surface BINARY SOURCE_TREE");
    };
    let mut stdout = io::stdout().lock();
    for item in surface::of(binary, root)? {
        writeln!(stdout, "{item}")?;
    }
    Ok(())
}
