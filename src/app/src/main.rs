//! The `quorate` binary. Start reading at [`quorate_cli`].
//!
//! Only this crate knows the commit hash, so a new commit recompiles nothing else.

use std::process::ExitCode;

use quorate_api::BuildInfo;

fn main() -> ExitCode {
    let commit = option_env!("QUORATE_COMMIT").filter(|commit| !commit.is_empty());
    quorate_cli::main(BuildInfo::new(commit))
}
