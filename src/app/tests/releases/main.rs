//! Compatibility with earlier releases: their stored data loads, and their public surface still exists.
//!
//! Each directory named after a commit holds files that its binary wrote; `scripts/record-release.sh` records them. Never edit
//! them. Files with a private loader are tested beside it: `quorate-agent.json` and `routes.json` in the agent and the router,
//! `storage-policy.json` and `filer.conf` in the SeaweedFS adapter.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on stops")]

mod compatibility;
mod files;
mod folders;
mod raft;
mod surface;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// The releases, oldest first.
const RELEASES: [&str; 5] = ["c280cad", "419b4bb8", "a4689aa4", "5cbeefc5", "cc39f40a"];

const BINARY: &str = env!("CARGO_BIN_EXE_quorate");

fn fixture(commit: &str, name: &str) -> PathBuf {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases");
    releases.join(commit).join(name)
}

fn read(commit: &str, name: &str) -> String {
    fs::read_to_string(fixture(commit, name)).unwrap_or_else(|error| panic!("reading {commit}/{name}: {error}"))
}

fn read_json(commit: &str, name: &str) -> Value {
    serde_json::from_str(&read(commit, name)).unwrap()
}
