//! Logs: for people on a terminal, as JSON for machines.

use std::io::{self, IsTerminal as _};

use anyhow::Context as _;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

use crate::output::{Problem, escape};

/// How log lines look.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// One readable line per event.
    #[default]
    Human,
    /// One JSON object per event.
    Json,
}

/// What to log and how.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct LogOptions {
    /// Log filter: a level, or targets with levels (`info,quorate_agent=debug`)
    #[arg(
        long,
        env = "QUORATE_LOG",
        default_value = "info,openraft=warn,openraft::core::heartbeat=error",
        value_name = "FILTER",
        hide_env_values = true
    )]
    log: String,
    /// Log format
    #[arg(long, value_enum, default_value_t)]
    log_format: LogFormat,
}

/// Keeps each event on one line, whatever its message and fields contain.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape(&text))
    }
}

/// Starts logging to stderr. Call once.
pub(crate) fn start(options: &LogOptions) -> anyhow::Result<()> {
    let filter = EnvFilter::try_new(&options.log).map_err(|error| {
        Problem::usage(
            format!("`{}` is not a valid log filter", options.log),
            "give a level (error, warn, info, debug, trace) or targets with levels: info,quorate_agent=debug",
        )
        .because(error)
    })?;
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // Reporting a failed write to stderr on stderr would panic, and an agent takes its server with it.
        .log_internal_errors(false)
        .with_writer(io::stderr);
    match options.log_format {
        LogFormat::Human => log
            .with_ansi(io::stderr().is_terminal())
            .fmt_fields(EscapedFields)
            .try_init(),
        LogFormat::Json => log.json().flatten_event(true).try_init(),
    }
    .map_err(anyhow::Error::from_boxed)
    .context("starting the log")
}
