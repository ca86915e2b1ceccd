//! The subcommands of `lab`.

use std::path::{Path, PathBuf};

use quorate_lab::demo::{self, DemoOptions};
use quorate_lab::{self as lab, DownOptions, Fault, KillScope, LabDir, UpOptions, runner};
use quorate_output::{Console, Exit};

use super::global::Global;
use crate::telemetry::{self, LogOptions};

/// The default lab directory.
const DEFAULT_DIR: &str = "quorate-lab";

#[derive(Debug, Clone, clap::Args)]
pub(super) struct LabOptions {
    /// The lab's folder [default: the one given by --lab, else ./quorate-lab]
    #[arg(long, global = true, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(subcommand)]
    verb: LabVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum LabVerb {
    /// Start a lab: three supervisors, a router, and any combination of MariaDB, Redis, SeaweedFS and Triton
    Up {
        #[command(flatten)]
        options: Box<UpOptions>,
        /// Return when the tier is open for writes; stop it with `quorate lab down`
        #[arg(long)]
        detach: bool,
        /// With --detach: stop the lab when standard input, a pipe, is closed, so that it does not outlive a script
        #[arg(long, requires = "detach")]
        tied: bool,
    },
    /// Show the lab's processes and addresses
    Status,
    /// Stop a lab
    Down(DownOptions),
    /// Kill a process with SIGKILL: m1's server, s1, r1, registry, t1, sync1
    Kill {
        /// The process's name, as shown by `quorate lab status`
        id: String,
        /// Kill the server's agent instead of the server
        #[arg(long, conflicts_with = "all")]
        agent: bool,
        /// Kill the agent and the server, as the loss of a machine would
        #[arg(long)]
        all: bool,
    },
    /// Suspend a process with SIGSTOP; for a MariaDB node, both the agent and the server
    Freeze {
        /// The process's name, as shown by `quorate lab status`
        id: String,
    },
    /// Resume a frozen process with SIGCONT
    Thaw {
        /// The process's name, as shown by `quorate lab status`
        id: String,
    },
    /// Stop a process gracefully and start it again immediately
    Restart {
        /// The process's name, as shown by `quorate lab status`
        id: String,
    },
    /// Kill a primary under load and count the lost writes
    Demo(DemoOptions),
    /// Run the lab's process manager
    #[command(hide = true)]
    Run {
        /// Exit when stdin closes
        #[arg(long)]
        attached: bool,
        #[command(flatten)]
        log: LogOptions,
    },
}

pub(super) async fn run(console: Console, global: &Global, options: LabOptions) -> anyhow::Result<Exit> {
    let named = options.dir.as_deref().or(global.lab.as_deref());
    let dir = || LabDir::at(named.unwrap_or_else(|| Path::new(DEFAULT_DIR)));
    match options.verb {
        LabVerb::Up { options, detach, tied } => {
            let until = match (detach, tied) {
                (false, _) => lab::Until::ProcessExits,
                (true, false) => lab::Until::Stopped,
                (true, true) => lab::Until::StdinCloses,
            };
            Box::pin(lab::up(console, &dir()?, &options, until)).await
        }
        LabVerb::Status => lab::show(console, &dir()?).await,
        LabVerb::Down(options) => lab::down(console, &dir()?, options).await,
        LabVerb::Kill { id, agent, all } => {
            let scope = match (agent, all) {
                (true, _) => KillScope::Agent,
                (false, true) => KillScope::All,
                (false, false) => KillScope::Server,
            };
            lab::inject_fault(console, &dir()?, Fault::Kill(scope), &id).await
        }
        LabVerb::Freeze { id } => lab::inject_fault(console, &dir()?, Fault::Freeze, &id).await,
        LabVerb::Thaw { id } => lab::inject_fault(console, &dir()?, Fault::Thaw, &id).await,
        LabVerb::Restart { id } => lab::inject_fault(console, &dir()?, Fault::Restart, &id).await,
        LabVerb::Demo(options) => demo::demo(console, named, options).await,
        LabVerb::Run { attached, log } => {
            telemetry::start(&log)?;
            runner::run(dir()?, attached).await.map(|()| Exit::Ok)
        }
    }
}
