//! `quorate secrets apply-accounts`: applies a plan, and repeats that until the engines answer.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use quorate_backup::seaweedfs::Gateway;
use quorate_output::{Console, Exit, exit_of};
use tokio::time::{Instant, sleep, timeout};

use super::{Plan, mariadb, redis};
use crate::credentials::{replace_private, sha256_hex};

/// Longer than a router holds a request. An attempt that ends here keeps what it has done.
const ATTEMPT_MAX: Duration = Duration::from_secs(90);
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The arguments of `quorate secrets apply-accounts`.
#[derive(Debug, Clone, clap::Args)]
pub struct ApplyOptions {
    /// The plan that `init` or `manifests` has generated, or `-` for standard input
    plan: PathBuf,
    /// A file that records the applied plan, which is then not applied again
    #[arg(long, value_name = "FILE")]
    done: Option<PathBuf>,
    /// Wait until the plan is the one for these declarations
    #[arg(long, value_name = "DIGEST")]
    declarations: Option<String>,
    /// Seconds after which to stop retrying
    #[arg(long, value_name = "N", default_value_t = 240)]
    patience: u32,
}

/// Creates, updates and locks the declared accounts.
pub fn run(console: Console, options: ApplyOptions) -> LocalBoxFuture<'static, anyhow::Result<Exit>> {
    Box::pin(async move {
        let deadline = Instant::now() + Duration::from_secs(options.patience.into());
        let piped = (options.plan == Path::new("-")).then(|| io::read_to_string(io::stdin()));
        let piped = piped.transpose().context("reading the plan")?;
        loop {
            let attempt = timeout(ATTEMPT_MAX, Box::pin(attempt(&options, piped.clone()))).await;
            match attempt.context("the engines did not answer in time").flatten() {
                Ok(()) => break,
                Err(error) if exit_of(&error) == Exit::Refused || Instant::now() >= deadline => return Err(error),
                Err(_) => sleep(RETRY_AFTER).await,
            }
        }
        console.line("the declared accounts are up to date");
        Ok(Exit::Ok)
    })
}

/// The file is read each time, because it may be replaced meanwhile.
async fn attempt(options: &ApplyOptions, piped: Option<String>) -> anyhow::Result<()> {
    let text = piped.map_or_else(|| fs::read_to_string(&options.plan), Ok);
    let text = text.with_context(|| format!("reading `{}`", options.plan.display()))?;
    let digest = sha256_hex(&text);
    if (options.done.iter()).any(|done| fs::read_to_string(done).is_ok_and(|it| it == digest)) {
        return Ok(());
    }
    // The parser's message could quote a password.
    let plan: Plan = serde_json::from_str(&text).ok().context("the plan is damaged")?;
    let is_current = options.declarations.as_ref().is_none_or(|it| *it == plan.declarations);
    anyhow::ensure!(
        is_current,
        "the plan is that of other declarations; see the Job quorate-secrets"
    );
    for target in &plan.mariadb {
        mariadb::apply(target).await?;
    }
    for target in &plan.redis {
        redis::apply(target).await?;
    }
    for target in &plan.buckets {
        let gateway = Gateway::with_keys(&target.address, &target.user, &target.password)?;
        gateway.create_missing(&target.wanted).await?;
    }
    options
        .done
        .iter()
        .try_for_each(|done| replace_private(done, digest.as_bytes()))
}
