//! `route`: runs a router, reloads its configuration, and optionally takes over from a running router.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::{BuildInfo, ProcessInfo};
use quorate_deploy::config;
use quorate_model::RouterId;
use quorate_output::{Console, Exit};
use quorate_router::{Config, Error, Router, route_inference};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::enrol::{enrolled, keep_enrolled};
use super::role::{LinkedRoleOptions, route_with};

/// How often the configuration file is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct RouteOptions {
    #[command(flatten)]
    linked: LinkedRoleOptions,
    /// Take over from the router that runs with this configuration, if one does: no connection and no reply is lost
    #[arg(long)]
    take_over: bool,
}

/// Inode, size and modification time, which detect a change without reading the file.
type Stamp = (u64, u64, i64, i64);

/// Watches the configuration file.
struct ConfigWatcher {
    path: PathBuf,
    /// The id that the supervisors assigned at enrolment, which is not in the file.
    router: RouterId,
    stamp: Option<Stamp>,
    hangup: Signal,
}

pub(super) fn route(console: Console, options: &RouteOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    let LinkedRoleOptions { host, role } = &options.linked;
    let (path, take_over) = (role.config().to_owned(), options.take_over);
    route_with(console, role, move |config, shutdown| {
        run(path, take_over, config, host.process(build, Vec::new()), shutdown)
    })
}

async fn run(
    path: PathBuf,
    take_over: bool,
    config: Config,
    process: ProcessInfo,
    shutdown: CancellationToken,
) -> Result<(), Error> {
    process.restart.follow_rotations(&config.tls.ca);
    // Before enrolment, which dials the supervisors. Routers may share a directory, but not a state file.
    quorate_dns::persist(config.state_file.with_added_extension(quorate_dns::CACHE_FILE));
    quorate_dns::prefetch(config.redis.iter().flat_map(|redis| &redis.nodes));
    if config.enrolment.is_some() && !config.serves_data() {
        let serving = route_inference(config.clone(), process, Box::pin(enrolled(config.clone())), shutdown);
        return tokio::select! {
            result = Box::pin(serving) => result,
            never = Box::pin(keep_enrolled(config)) => never,
        };
    }
    let config = tokio::select! {
        config = enrolled(config) => config,
        () = shutdown.cancelled() => return Ok(()),
    };
    let watcher = ConfigWatcher::new(path, config.router.clone());
    let enrolment = keep_enrolled(config.clone());
    let (changed, changes) = watch::channel(config.clone());
    let router = if take_over {
        Router::take_over(config).await?
    } else {
        Router::bind(config).await?
    };
    let serving = router.with_process(process).run_with_reload(changes, shutdown);
    let mut watcher = match watcher {
        Ok(watcher) => watcher,
        Err(error) => {
            tracing::error!(%error, "changes of the configuration will not be noticed");
            return tokio::select! {
                () = serving => Ok(()),
                never = enrolment => never,
            };
        }
    };
    tokio::select! {
        () = serving => Ok(()),
        never = watcher.publish_changes(&changed) => never,
        never = enrolment => never,
    }
}

impl ConfigWatcher {
    fn new(path: PathBuf, router: RouterId) -> anyhow::Result<Self> {
        Ok(Self {
            // Forces one reload soon after the start: the file may have been replaced while it was first read.
            stamp: None,
            path,
            router,
            hangup: signal(SignalKind::hangup()).context("listening for SIGHUP")?,
        })
    }

    /// Reloads the file on SIGHUP or when it changes, and sends each valid configuration to `changed`. An invalid one
    /// is logged.
    async fn publish_changes(&mut self, changed: &watch::Sender<Config>) -> ! {
        loop {
            let asked = tokio::select! {
                hangup = self.hangup.recv() => hangup.is_some(),
                () = tokio::time::sleep(POLL_INTERVAL) => false,
            };
            let now = stamp(&self.path);
            if !asked && (now == self.stamp || now.is_none()) {
                continue;
            }
            self.stamp = now;
            match config::read_checked::<Config>(&self.path) {
                Ok(mut config) => {
                    if config.enrolment.is_some() {
                        config.router = self.router.clone();
                    }
                    tracing::debug!(file = %self.path.display(), asked, "configuration reloaded");
                    changed.send_replace(config);
                }
                Err(problem) => {
                    tracing::error!(%problem, "the changed configuration cannot be used; the present one stays");
                }
            }
        }
    }
}

/// Follows symlinks, because a mounted configuration is updated by replacing a symlink.
fn stamp(path: &Path) -> Option<Stamp> {
    let found = fs::metadata(path).ok()?;
    Some((found.ino(), found.len(), found.mtime(), found.mtime_nsec()))
}
