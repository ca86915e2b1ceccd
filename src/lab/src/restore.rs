//! Creates a lab from existing data: `--restore` and `--adopt`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_api::rest::{RestoreRequest, RestoreScope};
use quorate_backup::mariadb::archive::Target;
use quorate_backup::new_tier;
use quorate_backup::repository::{Kind, Lineage, Repository};
use quorate_deploy::config::read_checked;
use quorate_deploy::restore::{finish, has_data, seed_node};
use quorate_model::UnixMillis;
use quorate_output::{Console, Problem, Progress};
use quorate_supervisor::config::RedisPolicy;

use super::dir::LabDir;
use super::inventory::Inventory;
use super::options::{BackupOptions, UpOptions};
use super::spec::{LabSpec, REDIS_SHARDS, RedisCluster};
use super::{accounts, backup, database, seaweedfs, show};

/// The timeout of one login through the router.
const LOGIN_MAX: Duration = Duration::from_secs(10);

/// The backups that a lab is created from.
#[derive(Debug)]
pub(crate) struct Restore {
    lineage: Lineage,
    time: Option<UnixMillis>,
    clusters: BTreeSet<(Kind, String)>,
}

impl Restore {
    /// Opens the repository of `--restore` and checks it, before anything is created.
    pub(super) async fn open(options: &BackupOptions) -> anyhow::Result<Option<Self>> {
        let Some(settings) = backup::settings(options)?.filter(|_| options.restore.is_some()) else {
            return Ok(None);
        };
        let (repository, time) = (Repository::open(&settings.repository()).await?, options.restore_to_time);
        let lineage = new_tier::source(&repository, options.lineage.as_deref(), time).await?;
        let clusters = new_tier::check(&lineage, time).await?;
        Ok(Some(Self {
            lineage,
            time,
            clusters,
        }))
    }

    /// The id of the lab that was backed up. Its successor keeps it, so that the repository has one tier.
    pub(super) fn lab_id(&self) -> Option<String> {
        let id = self.lineage.tier().strip_prefix("lab-")?.split('-').next()?;
        id.bytes()
            .all(|byte| byte.is_ascii_alphanumeric())
            .then(|| id.to_owned())
    }

    fn names(&self, kind: Kind) -> Vec<String> {
        self.clusters
            .iter()
            .filter(|it| it.0 == kind)
            .map(|it| it.1.clone())
            .collect()
    }

    /// Adds the repository's clusters where the flags name none.
    pub(super) fn complete(&self, given: &UpOptions) -> anyhow::Result<UpOptions> {
        let mut options = given.clone();
        let [databases, caches, stores] = [Kind::Mariadb, Kind::Redis, Kind::Seaweedfs].map(|kind| self.names(kind));
        if options.mariadb == 0 && !databases.is_empty() {
            return Err(Problem::usage(
                "the repository holds MariaDB, but --mariadb is 0",
                "leave out --mariadb",
            )
            .into());
        }
        if options.cluster.is_empty() && databases != ["lab"] {
            if databases.is_empty() && stores.is_empty() {
                options.mariadb = 0;
            }
            options.cluster = databases;
        }
        if options.redis == 0 && !caches.is_empty() {
            options.redis = 2 * REDIS_SHARDS;
        }
        if options.engines.redis_clusters.is_empty() {
            let policy = RedisPolicy::Store;
            options.engines.redis_clusters = caches.into_iter().map(|name| RedisCluster { name, policy }).collect();
        }
        if options.seaweedfs == 0 && !stores.is_empty() {
            options.seaweedfs = seaweedfs::VOLUMES_MIN;
        }
        if options.engines.seaweedfs_clusters.is_empty() {
            options.engines.seaweedfs_clusters = stores;
        }
        Ok(options)
    }

    /// Takes over the users' passwords, if the repository has those of a lab.
    pub(super) async fn secrets(&self, dir: &LabDir) -> anyhow::Result<()> {
        if self.names(Kind::Config).is_empty() || dir.secret(accounts::ADMIN).exists() {
            return Ok(());
        }
        let saved = tempfile::tempdir_in(dir.path()).context("creating a folder in the lab")?;
        new_tier::files(&self.lineage, self.time, saved.path(), false).await?;
        for name in [accounts::APP, accounts::ADMIN] {
            let file = saved.path().join("secrets").join(name);
            if file.is_file() {
                std::fs::rename(file, dir.secret(name)).with_context(|| format!("restoring the secret `{name}`"))?;
            }
        }
        Ok(())
    }

    /// Restores each MariaDB cluster into its first node.
    pub(super) async fn databases(&self, dir: &LabDir, spec: &LabSpec, progress: &mut Progress) -> anyhow::Result<()> {
        let nodes = spec.node_ports();
        for name in self.names(Kind::Mariadb) {
            let node = nodes.iter().find(|node| node.cluster.name == name).ok_or_else(|| {
                Problem::usage(
                    format!("the repository holds the cluster `{name}`, but the lab does not"),
                    "leave out --cluster",
                )
            })?;
            let config = read_checked(&dir.conf(&node.id))?;
            if has_data(&config) {
                progress.milestone(format_args!(
                    "`{name}` was restored by an earlier start, and keeps its present data"
                ));
                continue;
            }
            let target = self.time.map_or(Target::Latest, Target::Time);
            let seeded = seed_node(&self.lineage, &name, target, &config, progress).await?;
            seeded.lines().into_iter().for_each(|line| progress.milestone(line));
        }
        Ok(())
    }

    /// Restores Redis and the buckets into the running lab.
    pub(super) async fn finish(&self, console: Console, dir: &LabDir, progress: &mut Progress) -> anyhow::Result<()> {
        progress.stage("completing the restore");
        let inventory = Inventory::require(dir)?;
        let request = RestoreRequest {
            scope: RestoreScope::NewTier,
            lineage: Some(self.lineage.id().to_owned()),
            to_unix_ms: self.time.map(|time| time.0),
            // No application has used this lab yet.
            overwrite: true,
            why: "quorate lab up --restore".to_owned(),
            ..RestoreRequest::default()
        };
        if let Some(job) = finish(console, &show::client(&inventory)?, &request).await? {
            progress.milestone(job.detail);
            reset_app_password(&inventory).await?;
        }
        Ok(())
    }
}

/// An unencrypted repository has no secrets, so the restored `app` gets the new lab's password.
async fn reset_app_password(inventory: &Inventory) -> anyhow::Result<()> {
    let app = &inventory.accounts.app;
    for router in &inventory.routers {
        let [Some(as_app), Some(as_admin)] =
            [app, &inventory.accounts.admin].map(|it| database::options(&router.tunnel, it))
        else {
            continue;
        };
        if database::is_writable(&as_app, LOGIN_MAX).await {
            continue;
        }
        let password = mysql_async::Value::from(app.password.as_str()).as_sql(false);
        let mut admin = Conn::new(as_admin)
            .await
            .context("connecting to the restored database")?;
        let altered = admin
            .query_drop(format!("ALTER USER IF EXISTS app@localhost IDENTIFIED BY {password}"))
            .await;
        altered.context("setting the password of `app`")?;
        admin.disconnect().await?;
    }
    Ok(())
}

/// See [`LabSpec::origin`].
pub(super) fn origin(options: &BackupOptions) -> anyhow::Result<Option<String>> {
    match &options.adopt {
        Some(datadir) => Ok(Some(backup::absolute(datadir)?.display().to_string())),
        None => Ok(backup::settings(options)?
            .filter(|_| options.restore.is_some())
            .map(|it| it.location)),
    }
}

/// Copies a data directory into the first node, unless an earlier start has done so.
pub(super) async fn adopt(dir: &LabDir, spec: &LabSpec, datadir: &Path, progress: &mut Progress) -> anyhow::Result<()> {
    let node = spec.node_ports().into_iter().next();
    let node = node.ok_or_else(|| Problem::usage("--adopt needs MariaDB", "leave out --mariadb 0"))?;
    let config = read_checked(&dir.conf(&node.id))?;
    if !has_data(&config) {
        progress.stage(format_args!("adopting {}", datadir.display()));
        let adopted = Box::pin(quorate_agent::adopt_datadir(&config, datadir, false)).await?;
        adopted.notes.iter().for_each(|note| progress.milestone(note));
    }
    Ok(())
}
