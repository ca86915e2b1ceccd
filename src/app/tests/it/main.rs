//! Drives the built binary as a user would.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on stops")]

mod bad_start;
mod browser;
mod command_line;
mod composition;
mod configuration;
mod demo;
mod generated;
mod guides;
mod init;
mod lab;
mod lock_file;
mod metrics;
mod notify;
mod operations;
mod operator;
mod page;
mod platform_commands;
mod prepare_node;
mod redis;
mod redis_tls;
mod schemas;
mod secrets;
mod shown;
mod stalled_log;
mod support_bundle;
mod user_input;

use std::path::{Path, PathBuf};

use assert_cmd::Command;

/// The binary under test. `make verify` names an optimised one.
fn program() -> PathBuf {
    std::env::var_os("QUORATE_BINARY").map_or_else(|| env!("CARGO_BIN_EXE_quorate").into(), PathBuf::from)
}

/// The binary, with nothing of the environment that could point it anywhere.
fn quorate() -> Command {
    let mut command = Command::new(program());
    for name in [
        "QUORATE_LAB",
        "QUORATE_API",
        "QUORATE_TOKEN_FILE",
        "QUORATE_CA",
        "QUORATE_LOG",
    ] {
        command.env_remove(name);
    }
    command
}

/// Runs it; returns exit code, stdout and stderr.
fn run(args: &[&str]) -> (i32, String, String) {
    let output = quorate().args(args).output().unwrap();
    (
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
