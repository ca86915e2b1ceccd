//! The jobs that leave the tier's data unchanged: backup, list, verify, drill, prune and find.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_model::backup::Find;
use serde_json::json;

use super::access;
use super::job_context::{Done, JobContext};
use super::tier::unknown_cluster;
use crate::mariadb::archive::{self, Target};
use crate::mariadb::restore::{self, Source};
use crate::prune::Retention;
use crate::repository::{Kind, Lineage};
use crate::scratch_space::require_space;
use crate::seaweedfs::listing;
use crate::{Error, ErrorKind, Result, files, inspect, now, redis, rfc3339, seaweedfs};

/// The record with the last backup of each cluster that passed a drill.
const DRILLED: &str = "drilled";
const DAY: Duration = Duration::from_secs(86_400);

/// The results of a job's clusters. One that fails does not stop the others, but fails the job.
#[derive(Default)]
struct Parts {
    lines: Vec<String>,
    errors: Vec<String>,
    /// Backup ids by `ENGINE/CLUSTER`.
    backups: BTreeMap<String, String>,
}

/// The backup that was taken or tested, and a description.
type Part = (String, String);

impl Parts {
    fn add(&mut self, kind: Kind, cluster: &str, result: Result<Part>) {
        let name = format!("{kind}/{cluster}");
        match result {
            Ok((backup, description)) => {
                self.lines.push(format!("{name}: {description}"));
                self.backups.insert(name, backup);
            }
            Err(error) => self.errors.push(format!("{name} failed: {error}")),
        }
    }

    fn finish(self) -> Result<Done> {
        if !self.errors.is_empty() {
            return Err(Error::failed([self.errors, self.lines].concat().join("; ")));
        }
        Ok(Done {
            summary: self.lines.join("; "),
            output: json!({"backups": self.backups}),
        })
    }
}

fn selected(job: &JobContext, only: Option<&str>) -> Result<Vec<(Kind, String)>> {
    let mut clusters = if only.is_some() {
        job.tier.clusters()
    } else {
        job.tier.included()
    };
    clusters.retain(|(_, name)| only.is_none_or(|only| only == name));
    match only {
        _ if !clusters.is_empty() => Ok(clusters),
        Some(name) => Err(unknown_cluster(name)),
        None => Err(Error::invalid(
            "`backup.exclude` names every cluster. Select one with --cluster",
        )),
    }
}

pub(super) async fn create(job: &JobContext, only: Option<&str>) -> Result<Done> {
    let (mut clusters, mut parts) = (selected(job, only)?, Parts::default());
    let lineage = job.tier.lineage().await?;
    match job.tier.refuse_own_store(lineage.repository()).boxed().await {
        Err(error) if error.kind() == ErrorKind::Invalid => return Err(error),
        Err(error) => parts.lines.push(format!("warning: {error}")),
        Ok(()) => {}
    }
    // First, so that every restorable time has them.
    if only.is_none() && job.tier.config.files != crate::config::Files::default() {
        clusters.insert(0, (Kind::Config, files::CLUSTER.to_owned()));
    }
    for (kind, cluster) in clusters {
        let result = back_up(job, lineage, kind, &cluster).boxed().await;
        job.progress.check()?;
        parts.add(kind, &cluster, result);
    }
    parts.finish()
}

async fn back_up(job: &JobContext, lineage: &Lineage, kind: Kind, cluster: &str) -> Result<Part> {
    let (config, order, progress) = (&job.tier.config, job.tier.order(), &job.progress);
    let mut note = String::new();
    let manifest = match kind {
        Kind::Mariadb => {
            job.tier
                .archiver(cluster)?
                .backup(Some(job.id.to_string()), progress)
                .boxed()
                .await?
        }
        Kind::Redis => {
            let source = order.redis.get(cluster).ok_or_else(|| unknown_cluster(cluster))?;
            let client = access::redis_nodes(config, cluster)?;
            redis::snapshot(lineage, cluster, &client, &source.seeds, progress)
                .boxed()
                .await?
        }
        Kind::Seaweedfs => {
            let source = order.seaweedfs.get(cluster).ok_or_else(|| unknown_cluster(cluster))?;
            let (gateway, scratch_dir) = (job.tier.gateway(cluster)?, config.scratch_dir());
            let manifest = seaweedfs::backup(lineage, cluster, &gateway, &source.policies, &scratch_dir, progress)
                .boxed()
                .await?;
            if let Some(omitted) = listing::omissions(&listing::buckets(lineage, &manifest).await?) {
                note = format!("; warning: these objects are unreadable and were not saved: {omitted}");
            }
            if !manifest.details::<seaweedfs::Details>()?.is_checked {
                note += &format!(
                    "; warning: the snapshot was not checked, and may lack objects. Set `seaweedfs.{cluster}.filers` in the \
                     backup worker's configuration"
                );
            }
            manifest
        }
        Kind::Config => {
            let saved = files::backup(lineage, &config.files.configs, &config.files.secrets, progress)
                .boxed()
                .await?;
            if !saved.skipped.is_empty() {
                note += " without the secrets, because the repository is not encrypted";
            }
            saved.manifest
        }
    };
    Ok((manifest.id, format!("saved as of {}{note}", rfc3339(manifest.time))))
}

pub(super) async fn drill(job: &JobContext, only: Option<&str>) -> Result<Done> {
    let (lineage, mut parts) = (job.tier.lineage().await?, Parts::default());
    for (kind, cluster) in selected(job, only)? {
        let result = test_restore(job, lineage, kind, &cluster).boxed().await;
        job.progress.check()?;
        parts.add(kind, &cluster, result);
    }
    let mut passed = drilled(lineage).await?;
    passed.extend(parts.backups.clone());
    lineage.put_record(DRILLED, &passed).await?;
    parts.finish()
}

async fn test_restore(job: &JobContext, lineage: &Lineage, kind: Kind, cluster: &str) -> Result<Part> {
    let (config, progress) = (&job.tier.config, &job.progress);
    if kind == Kind::Mariadb {
        job.tier.catch_up(lineage, cluster, Target::Latest).await?;
        // A drill must work while the cluster is down.
        let settings = async { access::mariadb(config, cluster)?.settings().await };
        let workspace = &access::workspace(config, settings.await.ok());
        // Before the base backup is read, which can take hours.
        let newest = archive::plan_unchecked(lineage, cluster, Target::Latest, &workspace.directory, progress).await?;
        require_space(&workspace.directory, workspace.limit, newest.bytes()).await?;
        let plan = &archive::plan(lineage, cluster, Target::Latest, &workspace.directory, progress).await?;
        let outcome = restore::drill(
            &Source {
                lineage,
                plan,
                workspace,
            },
            progress,
        )
        .await?;
        return Ok((plan.base.id.clone(), format!("restored and checked {outcome}")));
    }
    let manifest = lineage.latest(kind, cluster, None).await?;
    let description = if kind == Kind::Redis {
        let _turn = job.tier.redis_scratch.acquire().await;
        let outcome = redis::drill(lineage, &manifest, &access::redis_scratch(config), progress).await?;
        format!("loaded {outcome}")
    } else {
        let checked = seaweedfs::drill(lineage, &manifest, progress).await?;
        format!("checked {} objects ({} bytes)", checked.objects, checked.bytes)
    };
    Ok((manifest.id, description))
}

async fn drilled(lineage: &Lineage) -> Result<BTreeMap<String, String>> {
    Ok(lineage.record(DRILLED).await?.unwrap_or_default())
}

pub(super) async fn prune(job: &JobContext, dry_run: bool) -> Result<Done> {
    let (lineage, order) = (job.tier.lineage().await?, job.tier.order());
    let (spec, mut protected) = (&order.spec, Vec::new());
    // Without scheduled drills, nothing would ever replace that backup.
    if spec.interval_s > 0 && spec.drill_interval_s > 0 {
        protected.extend(drilled(lineage).await?.into_values());
    }
    let retention = Retention::of_schedule(
        DAY * spec.retention.keep_days,
        spec.retention.keep as usize,
        Duration::from_secs(spec.interval_s.into()),
    );
    let pruned = crate::prune::prune(lineage, retention, &protected, now(), dry_run, &job.progress).await?;
    let verb = if dry_run { "would delete" } else { "deleted" };
    Ok(Done {
        summary: format!("{verb} {pruned}"),
        output: json!(pruned),
    })
}

pub(super) async fn list(job: &JobContext) -> Result<Done> {
    let listing = inspect::list(job.tier.lineage().await?.repository()).await?;
    Ok(Done {
        summary: format!("{} backup(s)", listing.backups.len()),
        output: json!(listing),
    })
}

pub(super) async fn verify(job: &JobContext) -> Result<Done> {
    let verified = inspect::verify(job.tier.lineage().await?, &job.progress).await?;
    Ok(Done {
        summary: verified.to_string(),
        output: json!(verified),
    })
}

pub(super) async fn find(job: &JobContext, query: &Find) -> Result<Done> {
    let lineage = job.tier.source(query.lineage.as_deref()).await?;
    let cluster = inspect::mariadb_cluster(&lineage, query.cluster.as_deref()).await?;
    job.tier.catch_up(&lineage, &cluster, Target::Latest).await?;
    let found = inspect::find(&lineage, query, &job.tier.config.scratch_dir(), &job.progress).await?;
    Ok(Done {
        summary: format!("found {} statement(s)", found.changes.len()),
        output: json!(found),
    })
}
