//! What both demos share: their lab, and how they end.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::process::Child;

use super::options::DemoOptions;
use super::screen::Screen;
use crate::dir::LabDir;
use crate::inventory::Inventory;
use crate::options::{BackupOptions, UpOptions};
use crate::spec::{EngineOptions, RestartDelay};
use crate::{show, up};

/// How a demo ended, unless with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    Failed,
    Interrupted,
}

/// Runs `failovers` unless the user interrupts them, then keeps the lab up if that is wanted.
pub(super) async fn conclude(
    screen: Screen,
    dir: &LabDir,
    options: &DemoOptions,
    runner: Child,
    failovers: LocalBoxFuture<'_, anyhow::Result<Verdict>>,
) -> anyhow::Result<Verdict> {
    let verdict = tokio::select! {
        verdict = failovers => verdict,
        signal = quorate_output::interrupted() => return signal.map(|()| Verdict::Interrupted),
    };
    if verdict.is_err() {
        screen.status_after_error(dir).await;
    } else if !options.once {
        stay(screen, dir, runner).await?;
    }
    verdict
}

/// A lab with MariaDB alone.
pub(super) fn lab_options() -> UpOptions {
    UpOptions {
        base_port: None,
        cluster: Vec::new(),
        mariadb: 3,
        redis: 0,
        redis_tls: false,
        seaweedfs: 0,
        seaweedfs_tls: false,
        encrypt_content: false,
        registry: false,
        triton: 0,
        engines: EngineOptions::default(),
        backup: BackupOptions::default(),
        routers: 1,
        restart_delay: RestartDelay::After(Duration::from_secs(1)),
        raft_profile: quorate_supervisor::config::RaftProfile::default(),
        timeout: Duration::from_secs(180),
    }
}

async fn stay(screen: Screen, dir: &LabDir, runner: Child) -> anyhow::Result<()> {
    let console = screen.console;
    if !console.json {
        let inventory = Inventory::require(dir)?;
        if screen.verbose {
            console.line("");
            show::print_addresses(console, dir, &inventory);
        } else if let Some(api) = inventory.apis().first() {
            console.line(format_args!("status page: {api}/"));
            console.line(format_args!("its token:   {}", inventory.token_file.display()));
            console.line(format_args!(
                "addresses:   quorate --lab {} lab status",
                dir.path().display()
            ));
        }
        console.remark("the lab stays up until Ctrl-C");
    }
    up::hold(dir, runner).await.map(|_| ())
}
