//! The command's arguments, and what it needs from a site.

use std::path::{Path, PathBuf};

use quorate_api::rest::StatusView;
use quorate_output::{Exit, Problem};

use crate::secrets::{Entry, SecretSet};

/// The reason that the audit events of a rotation give.
pub(super) const WHY: &str = "rotation of secrets";

/// The arguments of `quorate secrets rotate`.
#[derive(Debug, Clone, clap::Args)]
pub struct RotateOptions {
    /// The folder that `quorate manifests` has written, or the directory with hosts.yaml
    pub(super) dir: PathBuf,
    /// The secrets, by their paths below DIR/secrets: token, redis, s3, mariadb/app, accounts/shop. Without any, lists them
    #[arg(value_name = "NAME")]
    pub(super) names: Vec<String>,
    /// Every secret of the site
    #[arg(long, conflicts_with = "names")]
    pub(super) all: bool,
    /// Revoke the old value, and close the sessions that use it
    #[arg(long)]
    pub(super) finish: bool,
    /// Continue although a host is dead, or a router still uses the old value
    #[arg(long)]
    pub(super) force: bool,
    /// Minutes that one pod or unit may take to become ready
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=1440))]
    pub(super) patience: u64,
    /// The user for ssh; one other than root needs passwordless sudo (hosts) [default: root]
    #[arg(long, value_name = "NAME")]
    pub(super) ssh_user: Option<String>,
}

/// A site on hosts or on Kubernetes.
pub(super) trait Site {
    fn entries(&self) -> Vec<Entry>;
    /// The hosts that cannot be reached. They are left out of [`Self::install`].
    fn dead_hosts(&self) -> &[String];
    /// Lets `change` read and write the `secrets` directory.
    async fn edit<T>(&self, change: impl FnOnce(&Path) -> anyhow::Result<T>) -> anyhow::Result<T>;
    /// Distributes the secrets, and restarts the processes that do not reload them.
    async fn install(&self, secrets: &SecretSet) -> anyhow::Result<()>;
    async fn status(&self) -> anyhow::Result<StatusView>;
    /// Starts a backup, if the site has any.
    async fn back_up(&self) -> anyhow::Result<()>;
}

/// Keeps a second command from advancing the same directory's rotations, for as long as the result lives.
pub(super) fn lock(dir: &Path) -> anyhow::Result<std::fs::File> {
    let file = std::fs::File::open(dir)?;
    let is_taken = matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock));
    let busy = || Problem::new("another rotation is running in this directory", "wait for it").exiting(Exit::Refused);
    Ok((!is_taken).then_some(file).ok_or_else(busy)?)
}
