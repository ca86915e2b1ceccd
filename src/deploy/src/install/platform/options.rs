//! The arguments that several `platform` commands share.

use std::path::PathBuf;
use std::time::Duration;

use quorate_output::{Console, Exit, timeout};
use serde_json::json;

use super::step::Step;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Target {
    /// The directory with quorate.yaml
    #[arg(value_name = "DIR")]
    pub(super) dir: PathBuf,
    /// Show what would be done, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Timeout {
    /// How long one step may make no progress, such as 90s or 2h; a bare number is minutes
    #[arg(long = "timeout", value_name = "TIME", default_value = "30m", value_parser = step_timeout)]
    pub(super) duration: Duration,
}

fn step_timeout(text: &str) -> Result<Duration, String> {
    let range = Duration::from_secs(1)..=Duration::from_secs(24 * 3600);
    Some(timeout::minutes(text)?)
        .filter(|it| range.contains(it))
        .ok_or_else(|| "use 1s to 24h".to_owned())
}

impl Target {
    /// Prints the plan after a dry run, and the summary after a real one.
    pub(super) fn report(&self, console: Console, steps: &[Step], summary: &str) -> anyhow::Result<Exit> {
        if console.json {
            console.document(&json!({"dry_run": self.dry_run, "steps": steps}))?;
        } else if self.dry_run {
            for Step { action, target, detail } in steps {
                console.line(format!("{action:<9} {target}  {detail}").trim_end());
            }
            console.remark("dry run: nothing was changed");
        } else {
            console.line(summary);
        }
        Ok(Exit::Ok)
    }
}
