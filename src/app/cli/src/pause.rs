//! `pause` and `resume`.

use std::time::Duration;

use jiff::SignedDuration;
use quorate_api::rest::{ActionReply, PauseRequest, ReasonRequest};
use quorate_output::api::problem;
use quorate_output::default_reason;
use quorate_output::time;
use quorate_output::{Console, Exit};

use super::connect::client;
use super::global::Global;

/// The audit reason and the dry-run flag.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct ReasonOptions {
    /// The reason, for the audit event [default: the user and host that ran the command]
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
    /// Check the request and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// The reason for a pause, and its duration.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct PauseOptions {
    #[command(flatten)]
    reason: ReasonOptions,
    /// End the pause by itself after this time, such as 30m or 2h [default: `quorate resume` ends it]
    #[arg(long = "for", value_name = "TIME", value_parser = span)]
    lasts: Option<Duration>,
}

pub(super) fn span(text: &str) -> Result<Duration, String> {
    let span = text
        .parse::<SignedDuration>()
        .map_err(|error| format!("{error}; write it as 30m or 2h"))?;
    Duration::try_from(span)
        .ok()
        .filter(|span| !span.is_zero())
        .ok_or_else(|| "it must be positive".to_owned())
}

impl From<ReasonOptions> for ReasonRequest {
    fn from(options: ReasonOptions) -> Self {
        Self {
            cluster: None,
            why: options.why.unwrap_or_else(default_reason),
            dry_run: options.dry_run,
        }
    }
}

pub(super) async fn pause(console: Console, global: &Global, options: PauseOptions) -> anyhow::Result<Exit> {
    let for_ms = options
        .lasts
        .map(|lasts| u64::try_from(lasts.as_millis()).unwrap_or(u64::MAX));
    let ReasonRequest { cluster, why, dry_run } = options.reason.into();
    let request = PauseRequest {
        cluster,
        why,
        for_ms,
        dry_run,
    };
    let reply = client(global)?.pause(&request).await.map_err(problem)?;
    let until = for_ms.map_or_else(
        || "until `quorate resume`".to_owned(),
        |ms| format!("for {}, or until `quorate resume`", time::span(ms)),
    );
    report(
        console,
        &reply,
        &format!("paused: no automatic actions in this cluster {until}"),
    )
}

pub(super) async fn resume(console: Console, global: &Global, options: ReasonOptions) -> anyhow::Result<Exit> {
    let reply = client(global)?.resume(&options.into()).await.map_err(problem)?;
    report(console, &reply, "resumed: automatic actions are enabled")
}

pub(super) fn report(console: Console, reply: &ActionReply, done: &str) -> anyhow::Result<Exit> {
    if console.json {
        console.document(reply)?;
    } else {
        console.line(if reply.committed { done } else { "nothing was changed" });
        reply.effect.iter().for_each(|effect| console.line(effect));
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_in_human_readable_form() {
        assert_eq!(span("30m"), Ok(Duration::from_secs(1800)));
        assert_eq!(span("1h 30m"), Ok(Duration::from_secs(5400)));
        for wrong in ["", "30", "-5m", "0s", "soon"] {
            assert!(span(wrong).is_err(), "{wrong}");
        }
    }
}
