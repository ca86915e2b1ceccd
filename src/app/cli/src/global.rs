//! Options shared by several commands.

use std::path::PathBuf;

use clap::Args;
use quorate_output::ColorChoice;

/// The heading of [`Global`] in help texts.
pub(crate) const HEADING: &str = "Global options";

/// Options of every command.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = HEADING)]
pub(crate) struct Global {
    /// Run the command against the lab in this directory
    #[arg(long, global = true, env = "QUORATE_LAB", value_name = "DIR", hide_env_values = true)]
    pub(crate) lab: Option<PathBuf>,
    /// URL of a supervisor's REST API; with several, the leader is found automatically
    #[arg(
        long,
        global = true,
        env = "QUORATE_API",
        value_name = "URL",
        value_delimiter = ',',
        hide_env_values = true
    )]
    pub(crate) api: Vec<String>,
    /// File with the bearer token
    #[arg(
        long,
        global = true,
        env = "QUORATE_TOKEN_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    pub(crate) token_file: Option<PathBuf>,
    /// Root certificate that signed the supervisors' certificates
    #[arg(long, global = true, env = "QUORATE_CA", value_name = "FILE", hide_env_values = true)]
    pub(crate) ca: Option<PathBuf>,
    /// JSON instead of tables
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// When to use colours
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN")]
    pub(crate) color: ColorChoice,
    /// The selected cluster; see [`ClusterScoped`].
    #[arg(skip)]
    pub(crate) cluster: Option<String>,
}

impl Global {
    /// These options without a selected cluster.
    pub(crate) fn for_all_clusters(&self) -> Self {
        Self {
            cluster: None,
            ..self.clone()
        }
    }
}

/// The options of a command that applies to one cluster.
#[derive(Debug, Clone, Args)]
pub(crate) struct ClusterScoped<T: Args> {
    /// The cluster; required if the command applies to one and there are several
    #[arg(long, env = "QUORATE_CLUSTER", value_name = "NAME", hide_env_values = true)]
    pub(crate) cluster: Option<String>,
    #[command(flatten)]
    pub(crate) options: T,
}

/// The options of a command that has none of its own.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Plain {}

impl<T: Args> ClusterScoped<T> {
    pub(crate) fn global(&self, global: &Global) -> Global {
        Global {
            cluster: self.cluster.clone(),
            ..global.clone()
        }
    }
}
