//! Runs a demo in its folder, and cleans up.

use std::path::Path;

use futures_util::future::LocalBoxFuture;
use quorate_output::{Console, Exit};

use super::options::DemoOptions;
use super::screen::Screen;
use super::session::Verdict;
use super::{host_loss, platform};
use crate::dir::LabDir;
use crate::{accounts, down};

/// Shows a failover; in `dir` if one is named, else in a temporary folder that is deleted afterwards.
pub fn demo(console: Console, dir: Option<&Path>, options: DemoOptions) -> LocalBoxFuture<'_, anyhow::Result<Exit>> {
    Box::pin(async move {
        let temporary = dir.is_none();
        let path = dir.map_or_else(
            || std::env::temp_dir().join(format!("quorate-demo-{}", accounts::random_id())),
            Path::to_path_buf,
        );
        let dir = LabDir::at(&path)?;
        let screen = Screen {
            console,
            verbose: options.verbose,
        };
        let verdict = match options.model.first() {
            Some(first) => Box::pin(platform::perform(screen, &dir, first, &options)).await,
            None => Box::pin(host_loss::perform(screen, &dir, &options)).await,
        };
        down::stop(&dir).await?;
        // A failed demo keeps its logs.
        let logs = dir.path().join("log");
        if matches!(verdict, Ok(Verdict::Passed | Verdict::Interrupted)) {
            if temporary {
                down::purge(&dir)?;
            }
        } else if !console.json && logs.exists() {
            console.remark(format_args!("the demo failed; its logs are in {}", logs.display()));
        }
        Ok(if verdict? == Verdict::Passed {
            Exit::Ok
        } else {
            Exit::Failure
        })
    })
}
