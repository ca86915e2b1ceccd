//! Restore jobs, which write into the running tier.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_model::UnixMillis;
use quorate_model::backup::{MariadbSource, Restore, Scope, Target};
use quorate_model::seaweedfs::PolicyFile;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::coverage::Catalog;
use super::job_context::{Done, JobContext};
use super::restore_order::{cluster, verb};
use super::{access, tables};
use crate::mariadb::restore::Selection;
use crate::redis::Destination;
use crate::repository::{Kind, Lineage, Manifest};
use crate::{Context as _, Error, ErrorKind, Result, new_tier, redis, seaweedfs};

/// The record with the Redis snapshots that a new tier has received, which a repeated job skips.
const RESTORED: &str = "restored";
/// MariaDB gets this long to open, and the time that copying its data takes at this rate.
const OPEN_MAX: Duration = Duration::from_secs(3600);
const COPY_BYTES_PER_SECOND: u64 = 4 << 20;
/// The servers of a new tier may still be starting.
const RETRY_DELAYS_S: [u64; 5] = [2, 4, 8, 16, 32];

pub(super) async fn run(job: &JobContext, restore: &Restore) -> Result<Done> {
    let work = match &restore.scope {
        Scope::Table { from, to } => tables::run(job, restore, Selection::table(from, to)?).boxed(),
        Scope::Database { from, to } => tables::run(job, restore, Selection::database(from, to)?).boxed(),
        Scope::Bucket { .. } => snapshot(job, restore, Kind::Seaweedfs).boxed(),
        Scope::Redis => snapshot(job, restore, Kind::Redis).boxed(),
        Scope::NewTier => whole_tier(job, restore).boxed(),
    };
    work.await
}

fn snapshot_time(restore: &Restore) -> Result<Option<UnixMillis>> {
    match restore.point.target {
        Target::Latest => Ok(None),
        Target::Time(time) => Ok(Some(time)),
        Target::Gtid(_) => Err(Error::invalid("Redis and SeaweedFS have no GTIDs. Use --to-time")),
    }
}

async fn snapshot(job: &JobContext, restore: &Restore, kind: Kind) -> Result<Done> {
    let lineage = job.tier.source(restore.point.lineage.as_deref()).await?;
    let manifest = lineage.latest(kind, cluster(restore)?, snapshot_time(restore)?).await?;
    apply(job, restore, &lineage, &manifest).await
}

async fn apply(job: &JobContext, restore: &Restore, lineage: &Lineage, manifest: &Manifest) -> Result<Done> {
    match manifest.kind {
        Kind::Redis => keys(job, restore, lineage, manifest).boxed().await,
        _ => objects(job, restore, lineage, manifest).boxed().await,
    }
}

async fn keys(job: &JobContext, restore: &Restore, lineage: &Lineage, manifest: &Manifest) -> Result<Done> {
    let (client, address) = access::redis_router(&job.tier.config, &manifest.cluster)?;
    let destination = Destination {
        client,
        address,
        overwrite: restore.overwrite,
        dry_run: restore.dry_run,
    };
    let (_turn, scratch) = (
        job.tier.redis_scratch.acquire().await,
        access::redis_scratch(&job.tier.config),
    );
    let outcome = redis::restore(lineage, manifest, &scratch, &destination, &job.progress).await?;
    Ok(Done {
        summary: format!("{} {outcome}", verb(restore)),
        output: json!(outcome),
    })
}

async fn objects(job: &JobContext, restore: &Restore, lineage: &Lineage, manifest: &Manifest) -> Result<Done> {
    let (cluster, order) = (&manifest.cluster, job.tier.order());
    let mut policies = manifest.details::<seaweedfs::Details>()?.policies;
    let mut request = seaweedfs::Restore {
        overwrite: restore.overwrite,
        dry_run: restore.dry_run,
        ..seaweedfs::Restore::default()
    };
    if let Scope::Bucket { from, to } = &restore.scope {
        (request.bucket, request.rename) = (Some(from.clone()), (from != to).then(|| to.clone()));
        // A bucket that has a policy keeps it.
        let has_policy = order
            .seaweedfs
            .get(cluster)
            .is_some_and(|it| it.policies.buckets.contains_key(to));
        let saved = policies.buckets.remove(from).filter(|_| !has_policy);
        policies = PolicyFile {
            buckets: saved.map(|it| (to.clone(), it)).into_iter().collect(),
            default: None,
        };
    }
    let gateway = job.tier.gateway(cluster)?;
    let restored = seaweedfs::restore(lineage, manifest, &gateway, &request, &job.progress).await?;
    if !restore.dry_run {
        job.policies
            .send_modify(|all| drop(all.insert(cluster.clone(), policies)));
    }
    Ok(Done {
        summary: format!("{} {restored}", verb(restore)),
        output: json!(restored),
    })
}

async fn whole_tier(job: &JobContext, restore: &Restore) -> Result<Done> {
    let (own, time) = (job.tier.lineage().await?, snapshot_time(restore)?);
    if !Catalog::load(own).await?.is_empty() {
        return Err(Error::invalid(
            "this tier has backups of its own, so it is not new. Use --redis, --bucket or --database with --lineage",
        ));
    }
    let source = new_tier::source(own.repository(), restore.point.lineage.as_deref(), time).await?;
    let mut lines = vec![format!("{} from lineage {}", verb(restore), source.id())];
    job.progress.run(wait_for_mariadb(job, &source)).await?;
    let manifests = snapshots(job, &source, time, &mut lines).await?;
    let mut restored: BTreeSet<String> = own.record(RESTORED).await?.unwrap_or_default();
    // Each restore checks its snapshot before it writes, so the first and usually largest needs no further check.
    let check = Restore {
        dry_run: true,
        overwrite: true,
        ..restore.clone()
    };
    for manifest in &manifests[manifests.len().min(1)..] {
        apply_with_retries(job, &check, &source, manifest).await?;
    }
    for manifest in &manifests {
        let name = format!("{}/{}", manifest.kind, manifest.cluster);
        let key = format!("{name}/{}", manifest.id);
        if restored.contains(&key) {
            lines.push(format!("{name}: restored by an earlier run"));
            continue;
        }
        let done = apply_with_retries(job, restore, &source, manifest).await?;
        lines.push(format!("{name}: {}", done.summary));
        if manifest.kind == Kind::Redis && !restore.dry_run {
            restored.insert(key);
            own.put_record(RESTORED, &restored).await?;
        }
    }
    let ids = Vec::from_iter(manifests.iter().map(|it| &it.id));
    Ok(Done {
        summary: lines.join("; "),
        output: json!({"lineage": source.id(), "backups": ids}),
    })
}

/// The filers need MariaDB, which opens only after its replicas have been copied.
async fn wait_for_mariadb(job: &JobContext, source: &Lineage) -> Result<()> {
    let largest = source
        .all_manifests()
        .await?
        .iter()
        .map(Manifest::bytes)
        .max()
        .unwrap_or_default();
    let limit = OPEN_MAX + Duration::from_secs(largest / COPY_BYTES_PER_SECOND);
    let opened = async {
        while job.tier.order().mariadb.values().any(|it| it.primary.is_none()) {
            job.progress.step("waiting for MariaDB to open");
            sleep(Duration::from_millis(250)).await;
        }
    };
    timeout(limit, opened).await.map_err(|_| {
        Error::failed(format!(
            "MariaDB has not opened within {} minutes. See `quorate explain`, then repeat the command",
            limit.as_secs() / 60
        ))
    })
}

async fn apply_with_retries(
    job: &JobContext,
    restore: &Restore,
    source: &Lineage,
    manifest: &Manifest,
) -> Result<Done> {
    let mut delays = RETRY_DELAYS_S.into_iter();
    loop {
        let result = apply(job, restore, source, manifest).await;
        match (
            result.with_context(|| format!("{}/{}", manifest.kind, manifest.cluster)),
            delays.next(),
        ) {
            (Err(error), Some(delay)) if error.kind() == ErrorKind::Failed => {
                job.progress.step(format!("retrying after: {error}"));
                sleep(Duration::from_secs(delay)).await;
            }
            (result, _) => return result,
        }
    }
}

/// The Redis and SeaweedFS snapshots for a new tier. Fails if any saved cluster would be left behind.
async fn snapshots(
    job: &JobContext,
    source: &Lineage,
    time: Option<UnixMillis>,
    notes: &mut Vec<String>,
) -> Result<Vec<Manifest>> {
    let (mut unmatched, order) = (BTreeSet::from_iter(job.tier.clusters()), job.tier.order());
    let mut manifests = Vec::new();
    for kind in [Kind::Mariadb, Kind::Seaweedfs, Kind::Redis] {
        for cluster in source.clusters(kind).await? {
            let problem = if !unmatched.remove(&(kind, cluster.clone())) {
                "this tier has no such cluster. Add it"
            } else if kind != Kind::Mariadb {
                manifests.push(source.latest(kind, &cluster, time).await?);
                continue;
            } else if order.mariadb.get(&cluster).is_some_and(started_empty) {
                "this tier's cluster was started empty. Start again with `quorate restore --new-tier --agent-config`"
            } else {
                continue;
            };
            return Err(Error::invalid(format!(
                "lineage {} has backups of {kind}/{cluster}, but {problem}, or restore single parts with --lineage and then run \
                 `quorate backup create`",
                source.id()
            )));
        }
    }
    notes.extend(
        unmatched
            .iter()
            .map(|(kind, cluster)| format!("{kind}/{cluster}: has no backup in this lineage and stays empty")),
    );
    Ok(manifests)
}

/// A restored cluster's history begins with its seed, in epoch 0.
fn started_empty(source: &MariadbSource) -> bool {
    source.timeline.terms().first().is_some_and(|term| term.epoch.0 > 0)
}
