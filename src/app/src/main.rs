//! The `quorate` binary: the only place where everything is named together.
//!
//! ```text
//!  main ─► cli (clap) ─┬─► supervise / agent / route   configuration ─► telemetry ─► the role's run()
//!                      ├─► lab                         all roles on this machine, with real servers
//!                      └─► status, switchover, ...     the REST API, as tables or JSON
//! ```
//!
//! Start reading at [`cli`]; the lab is in [`lab`].

mod cli;
mod config;
mod credentials;
mod init;
mod lab;
mod manifests;
mod output;
mod telemetry;

use std::process::ExitCode;

use quorate_api::BuildInfo;

fn main() -> ExitCode {
    cli::main(build_info())
}

fn build_info() -> BuildInfo {
    // Read only here, so that an incremental build after a commit recompiles no other module.
    let commit = option_env!("QUORATE_COMMIT").filter(|commit| !commit.is_empty());
    BuildInfo::new(commit)
}
