//! The machine and the unit that a role runs in. They are no configuration keys, because an earlier release would refuse
//! the keys after a rollback.

use std::env;
use std::path::{Path, PathBuf};

use quorate_api::restart::Restart;
use quorate_api::{BuildInfo, HostName, InvalidHostName, ProcessInfo};
use quorate_deploy::hosts::{UNIT_DIR, UNIT_VARIABLE, WATCH_VARIABLE};
use quorate_output::Problem;

const VARIABLE: &str = "QUORATE_HOST";

/// A value of `--host`. An empty one means unknown, like none.
#[derive(Debug, Clone)]
pub(super) struct HostArgument(Option<HostName>);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct HostOptions {
    /// The machine that this process runs on, for the status. Give all roles on a machine the same name
    #[arg(long, env = VARIABLE, value_name = "NAME", value_parser = parse)]
    host: Option<HostArgument>,
}

impl HostOptions {
    /// `files` are those that the role reads only when it starts.
    pub(super) fn process(&self, build: BuildInfo, files: Vec<PathBuf>) -> ProcessInfo {
        process(build, self.name(), files)
    }

    pub(super) fn name(&self) -> Option<HostName> {
        self.host.clone().and_then(|host| host.0)
    }
}

/// Describes this process, and starts to watch `files`, its unit, and the files that the unit names.
pub(super) fn process(build: BuildInfo, host: Option<HostName>, mut files: Vec<PathBuf>) -> ProcessInfo {
    let unit = env::var(UNIT_VARIABLE).ok().filter(|it| !it.is_empty());
    files.extend(unit.iter().map(|unit| Path::new(UNIT_DIR).join(unit)));
    files.extend(env::var_os(WATCH_VARIABLE).iter().flat_map(env::split_paths));
    let restart = Restart::new(unit);
    if let Err(error) = restart.watch(files) {
        tracing::warn!(%error, "a pending restart will not be reported");
    }
    ProcessInfo { build, host, restart }
}

pub(super) fn parse(text: &str) -> Result<HostArgument, InvalidHostName> {
    let name = (!text.is_empty()).then(|| text.parse());
    name.transpose().map(HostArgument)
}

/// The name in `argument`, or else in `QUORATE_HOST`: for the commands whose `--host` has a variable of its own.
pub(super) fn or_from_environment(argument: Option<HostArgument>) -> Result<Option<HostName>, Problem> {
    if let Some(HostArgument(Some(name))) = argument {
        return Ok(Some(name));
    }
    let text = env::var_os(VARIABLE).unwrap_or_default();
    parse(&text.to_string_lossy())
        .map(|host| host.0)
        .map_err(|error| Problem::usage(format!("{VARIABLE} is invalid"), "correct or unset it").because(error))
}
