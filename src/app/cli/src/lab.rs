//! The subcommands of `lab`.

use std::path::{Path, PathBuf};

use quorate_lab::demo::{self, DemoOptions};
use quorate_lab::{self as lab, DownOptions, Fault, KillScope, LabDir, Target, UpOptions, runner};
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
    /// Kill a process with SIGKILL: m1's server, s1, r1, registry, t1, sync1; or a whole host
    Kill {
        #[command(flatten)]
        target: TargetOptions,
        /// Kill the server's agent instead of the server
        #[arg(long, conflicts_with_all = ["all", "host"])]
        agent: bool,
        /// Kill the agent and the server
        #[arg(long, conflicts_with = "host")]
        all: bool,
    },
    /// Suspend a process or a host with SIGSTOP; for a MariaDB node, both the agent and the server
    Freeze(TargetOptions),
    /// Resume a frozen process or host with SIGCONT
    Thaw(TargetOptions),
    /// Stop a process or a host gracefully and start it again immediately
    Restart(TargetOptions),
    /// Lose a host under load, and show each engine's write gap and lost writes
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

#[derive(Debug, Clone, clap::Args)]
#[group(required = true, multiple = false)]
struct TargetOptions {
    /// The process's name, as shown by `quorate lab status`
    id: Option<String>,
    /// All processes of this host at once, such as data1; `quorate lab status` lists the hosts
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
}

impl From<TargetOptions> for Target {
    fn from(options: TargetOptions) -> Self {
        match options.host {
            Some(name) => Self::Host(name),
            None => Self::Process(options.id.unwrap_or_default()),
        }
    }
}

pub(super) async fn run(console: Console, global: &Global, options: LabOptions) -> anyhow::Result<Exit> {
    let named = options.dir.as_deref().or(global.lab.as_deref());
    let dir = || LabDir::at(named.unwrap_or_else(|| Path::new(DEFAULT_DIR)));
    let inject = async |fault, target: TargetOptions| lab::inject_fault(console, &dir()?, fault, &target.into()).await;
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
        LabVerb::Kill { target, agent, all } => {
            let scope = match (agent, all || target.host.is_some()) {
                (true, _) => KillScope::Agent,
                (false, true) => KillScope::All,
                (false, false) => KillScope::Server,
            };
            inject(Fault::Kill(scope), target).await
        }
        LabVerb::Freeze(target) => inject(Fault::Freeze, target).await,
        LabVerb::Thaw(target) => inject(Fault::Thaw, target).await,
        LabVerb::Restart(target) => inject(Fault::Restart, target).await,
        LabVerb::Demo(options) => demo::demo(console, named, options).await,
        LabVerb::Run { attached, log } => {
            telemetry::start(&log)?;
            runner::run(dir()?, attached).await.map(|()| Exit::Ok)
        }
    }
}
