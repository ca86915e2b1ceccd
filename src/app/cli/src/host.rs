//! The name of the machine that a role runs on. It is no configuration key, because an earlier release would refuse
//! the key after a rollback.

use quorate_api::{BuildInfo, HostName, InvalidHostName, ProcessInfo};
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
    pub(super) fn process(&self, build: BuildInfo) -> ProcessInfo {
        let host = self.name();
        ProcessInfo { build, host }
    }

    pub(super) fn name(&self) -> Option<HostName> {
        self.host.clone().and_then(|host| host.0)
    }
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
    let text = std::env::var_os(VARIABLE).unwrap_or_default();
    parse(&text.to_string_lossy())
        .map(|host| host.0)
        .map_err(|error| Problem::usage(format!("{VARIABLE} is invalid"), "correct or unset it").because(error))
}
