//! A rotation on hosts. Each stage is an upgrade, which restarts exactly the units whose files have changed.

use std::path::Path;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{BackupRequest, StatusView};
use quorate_output::api::problem;
use quorate_output::{Console, Problem};

use super::site::{RotateOptions, Site, WHY};
use crate::hosts::catalogue;
use crate::hosts::upgrade::{Options, Upgrade, client, unreachable};
use crate::secrets::{Entry, SecretSet};
use crate::site::hosts_yaml::{self, Settings};

pub(super) struct OnHosts<'a> {
    console: Console,
    options: Options<'a>,
    settings: Settings,
    dead: Vec<String>,
}

impl<'a> OnHosts<'a> {
    pub(super) async fn open(console: Console, given: &'a RotateOptions) -> anyhow::Result<Self> {
        let settings = hosts_yaml::read(&given.dir, &[])?.settings;
        if !given.dir.join("hosts").exists() {
            return Err(Problem::usage(
                "this site has not been generated",
                "install it first, with `quorate upgrade`",
            )
            .into());
        }
        let mut options = Options {
            dir: &given.dir,
            ssh_user: given.ssh_user.as_deref().unwrap_or("root"),
            patience: Duration::from_secs(given.patience * 60),
            force: false,
        };
        let dead = unreachable(&options, &settings).await;
        // Without a host, some services cannot spare any other server.
        options.force = !dead.is_empty();
        Ok(Self {
            console,
            options,
            settings,
            dead,
        })
    }

    /// It is built for each call, because the token may have changed.
    fn client(&self) -> anyhow::Result<Client> {
        client(self.options.dir, &self.settings)
    }
}

impl Site for OnHosts<'_> {
    fn entries(&self) -> Vec<Entry> {
        catalogue(&self.settings)
    }

    fn dead_hosts(&self) -> &[String] {
        &self.dead
    }

    async fn edit<T>(&self, change: impl FnOnce(&Path) -> anyhow::Result<T>) -> anyhow::Result<T> {
        change(&self.options.dir.join("secrets"))
    }

    async fn install(&self, _: &SecretSet) -> anyhow::Result<()> {
        let upgrade = Upgrade::generate(self.console, &self.options)?;
        upgrade.install(&self.dead).await?;
        // First, so that no session can log in with a revoked password after the restart that closes it.
        upgrade.apply_accounts(&self.dead).await?;
        upgrade.restart_outdated().await.map(drop)
    }

    async fn status(&self) -> anyhow::Result<StatusView> {
        self.client()?.status().await.map_err(problem)
    }

    async fn back_up(&self) -> anyhow::Result<()> {
        let request = BackupRequest {
            cluster: None,
            why: WHY.to_owned(),
            dry_run: false,
        };
        if self.settings.backup.is_some() {
            self.client()?
                .operate("/v1/backup/create", &request)
                .await
                .map_err(problem)?;
        }
        Ok(())
    }
}
