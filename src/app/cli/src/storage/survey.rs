//! `storage check`, and the report that other commands end with.

use clap::Args;
use quorate_model::Severity;
use quorate_model::seaweedfs::StorageFinding;
use quorate_output::{Console, Exit};
use quorate_supervisor::seaweedfs::{DirectOptions, Inspection};
use serde_json::json;

use super::target::{Target, failure};
use crate::global::Global;

/// Steps shown per finding.
const SHOWN_MAX: usize = 10;

/// Limits on the volume servers' load.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct LimitOptions {
    /// MiB/s that one server copies or reads, unless a policy sets a rate; 0: no limit [default: the supervisors' `rate_mib`, or 0]
    #[arg(long, value_name = "MIB")]
    pub(super) rate: Option<u32>,
    /// The volume servers' -minFreeSpacePercent; supervisors use their own information instead
    #[arg(long, value_name = "PERCENT", default_value_t = 1, value_parser = clap::value_parser!(u8).range(..=100))]
    min_free_percent: u8,
}

impl LimitOptions {
    pub(super) fn direct(self, scrub: bool) -> DirectOptions {
        DirectOptions {
            scrub,
            rate_mib: self.rate.unwrap_or_default(),
            min_free_percent: self.min_free_percent,
            drain: None,
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct CheckOptions {
    #[command(flatten)]
    target: Target,
    /// The lab's cluster, if it has several
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Also verify the checksums of all objects
    #[arg(long)]
    scrub: bool,
    #[command(flatten)]
    limits: LimitOptions,
}

pub(super) async fn check(console: Console, global: &Global, mut options: CheckOptions) -> anyhow::Result<Exit> {
    options.target.complete(global, options.cluster.as_deref())?;
    inspect(console, &options.target, options.limits.direct(options.scrub)).await
}

pub(super) async fn inspect(console: Console, target: &Target, options: DirectOptions) -> anyhow::Result<Exit> {
    report(
        console,
        &Box::pin(target.direct(console, options).check())
            .await
            .map_err(failure)?,
    )
}

/// Prints the findings, and returns the exit code for them.
pub(super) fn report(console: Console, seen: &Inspection) -> anyhow::Result<Exit> {
    let (servers, found) = (seen.topology.servers.len(), &seen.report);
    let is_degraded = found
        .findings
        .iter()
        .any(|finding| finding.severity >= Severity::Warning);
    let exit = if is_degraded { Exit::Degraded } else { Exit::Ok };
    if console.json {
        let finding = |finding: &StorageFinding| {
            json!({
                "code": finding.code,
                "severity": finding.severity,
                "problem": finding.problem,
                "remedy": finding.remedy,
                "steps": finding.steps.iter().map(ToString::to_string).collect::<Vec<_>>(),
            })
        };
        console.document(&json!({
            "servers": servers,
            "volumes": found.volumes,
            "complete": found.fully_replicated,
            "troubles": found.findings.iter().map(finding).collect::<Vec<_>>(),
            "repair_s": seen.estimate.seconds,
        }))?;
        return Ok(exit);
    }
    console.line(format_args!(
        "{servers} volume servers; {} of {} volumes have all their copies",
        found.fully_replicated, found.volumes
    ));
    for finding in &found.findings {
        console.line(format_args!("{} ({})", finding.problem, finding.code));
        for step in finding.steps.iter().take(SHOWN_MAX) {
            console.line(format_args!("  {step}"));
        }
        if let Some(more @ 1..) = finding.steps.len().checked_sub(SHOWN_MAX) {
            console.line(format_args!("  and {more} more such steps"));
        }
        if !finding.remedy.is_empty() {
            console.line(format_args!("  {}", finding.remedy));
        }
    }
    if seen.estimate.bytes > 0 {
        console.line(seen.estimate);
    }
    Ok(exit)
}
