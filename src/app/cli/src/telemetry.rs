//! Sets up logging, as text or JSON, and the optional export of traces.

mod otlp;
mod stderr;
mod targets;

use std::io::{self, IsTerminal as _};

use anyhow::Context as _;
use quorate_output::{Problem, escape};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

pub(crate) use stderr::finish;

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// One readable line per event.
    #[default]
    Human,
    /// One JSON object per event.
    Json,
}

/// The logging and tracing options.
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
    /// Send traces of failovers, jobs and rollouts to this OTLP/HTTP receiver
    #[arg(long, env = "QUORATE_OTLP_ENDPOINT", value_name = "URL", hide_env_values = true)]
    otlp_endpoint: Option<String>,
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
    let filter = EnvFilter::try_new(targets::with_current_paths(&options.log)).map_err(|error| {
        Problem::usage(
            format!("`{}` is not a valid log filter", options.log),
            "give a level (error, warn, info, debug, trace) or targets with levels: info,quorate_agent=debug",
        )
        .because(error)
    })?;
    let endpoint = options.otlp_endpoint.as_deref().filter(|text| !text.is_empty());
    let endpoint = endpoint
        .map(otlp::endpoint)
        .transpose()
        .map_err(|hint| Problem::usage("invalid --otlp-endpoint", hint))?;
    let traces = endpoint.as_ref().map(otlp::tracer).transpose()?.map(|tracer| {
        tracing_opentelemetry::layer()
            .with_tracer(tracer)
            .with_target(true)
            .with_location(false)
            .with_threads(false)
            .with_tracked_inactivity(false)
    });
    // Traces do not depend on the log level.
    let level = if traces.is_some() { "info" } else { "off" };
    let filter = filter.add_directive(format!("{}={level}", otlp::TARGET).parse()?);
    stderr::start().context("starting the log's thread")?;
    let log = tracing_subscriber::fmt::layer()
        // They would bypass the queue, and could block or panic.
        .log_internal_errors(false)
        .with_writer(|| stderr::Queued);
    let log = match options.log_format {
        LogFormat::Human => log
            .with_ansi(io::stderr().is_terminal())
            .fmt_fields(EscapedFields)
            .boxed(),
        LogFormat::Json => log.json().flatten_event(true).boxed(),
    };
    let subscriber = tracing_subscriber::registry().with(traces).with(log).with(filter);
    subscriber.try_init().context("starting the log")
}
