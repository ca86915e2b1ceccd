//! The default demo: the host of the MariaDB primary is lost while all engines take writes.

use std::fs;

use anyhow::Context as _;
use futures_util::future::{OptionFuture, join_all};
use quorate_api::rest::{ServerRole, StatusView};
use quorate_deploy::credentials::replace_private;
use quorate_output::Progress;
use quorate_output::status::print as print_status;

use super::account;
use super::bucket::Bucket;
use super::health::ready;
use super::load::Load;
use super::options::DemoOptions;
use super::screen::Screen;
use super::session::{Verdict, conclude, lab_options};
use super::victim::{self, Victim};
use super::{mariadb, redis, seaweedfs, summary};
use crate::dir::LabDir;
use crate::faults::{Fault, KillScope, Target, inject};
use crate::inventory::Inventory;
use crate::options::UpOptions;
use crate::up::{self, Until};
use crate::{database, redis as lab_redis, show};

/// The results of all engines that the lab has.
struct Reports {
    victim: Victim,
    mariadb: account::FailoverReport,
    redis: Option<redis::FailoverReport>,
    seaweedfs: Option<seaweedfs::FailoverReport>,
}

pub(super) async fn perform(screen: Screen, dir: &LabDir, options: &DemoOptions) -> anyhow::Result<Verdict> {
    let servers = lab_redis::check(redis::SERVERS, None).map_or(0, |()| redis::SERVERS);
    let volume_servers = seaweedfs::volume_servers(screen.console, dir)?;
    let cluster = if servers > 0 { ", a Redis Cluster" } else { "" };
    let store = if volume_servers > 0 { ", SeaweedFS" } else { "" };
    screen.detail(format_args!(
        "starting three supervisors, three MariaDB servers with their agents{cluster}{store} and a router in {} (10 to 60 s)",
        dir.path().display()
    ));
    let up = UpOptions {
        redis: servers,
        seaweedfs: volume_servers,
        ..lab_options()
    };
    screen.step("starting the lab (10 to 60 s)").done();
    let runner = up::start(screen.stages(), dir, &up, Until::ProcessExits).await?;
    let loss = async {
        let inventory = Inventory::require(dir)?;
        screen.status(&ready(&inventory).await?);
        let reports = Box::pin(lose_host(screen, dir, &inventory)).await?;
        let host = &reports.victim.host;
        let progress = screen.step(format_args!("starting {host} again, and waiting until all is healthy"));
        fs::remove_file(dir.host_off(host)).with_context(|| format!("starting {host} again"))?;
        let status = ready(&inventory).await;
        progress.done();
        report(screen, &reports, &status?)
    };
    conclude(screen, dir, options, runner, Box::pin(loss)).await
}

/// Kills the host under load, waits until all engines serve again, and verifies the writes. The host stays off.
async fn lose_host(screen: Screen, dir: &LabDir, inventory: &Inventory) -> anyhow::Result<Reports> {
    let mut progress = screen.step("writing to all engines, and killing the host of the MariaDB primary");
    let router = inventory.routers.first().context("the lab has no router")?;
    let opts = database::writing(inventory)?;
    mariadb::prepare(&opts).await?;
    let bucket = router
        .s3
        .clone()
        .map(|it| Bucket::new(it, inventory.accounts.app.clone()));
    let bucket = bucket.transpose()?;
    OptionFuture::from(bucket.as_ref().map(seaweedfs::prepare))
        .await
        .transpose()?;
    let writers = OptionFuture::from(router.redis.as_deref().map(redis::connect)).await;
    let mut writers = writers.transpose()?;

    let [rows, keys, objects] = [mariadb::WRITES_MIN, redis::WRITES_MIN, seaweedfs::WRITES_MIN].map(Load::new);
    let mut loads = vec![("MariaDB", &rows)];
    loads.extend(writers.as_ref().map(|_| ("Redis", &keys)));
    loads.extend(bucket.as_ref().map(|_| ("SeaweedFS", &objects)));
    let writing = Box::pin(async {
        Ok(tokio::join!(
            mariadb::write(&opts, &rows),
            OptionFuture::from(writers.as_mut().map(|it| redis::write(it, &keys))),
            OptionFuture::from(bucket.as_ref().map(|it| seaweedfs::write(it, &objects))),
        ))
    });
    let killing = Box::pin(async {
        join_all(loads.iter().map(|(_, load)| load.warm_up())).await;
        let victim = kill(screen, dir, inventory, &mut progress).await?;
        loads.iter().for_each(|(_, load)| load.killed());
        anyhow::Ok(victim)
    });
    let ((outcomes, _, ledgers), victim) = tokio::try_join!(writing, killing)?;
    for (engine, load) in loads {
        load.require_recovery(engine, dir)?;
    }
    progress.done();

    let progress = screen.step(format_args!(
        "all engines serve without {}; reading every write back",
        victim.host
    ));
    let mariadb = account::FailoverReport::verify(&opts, victim.primary.clone(), &rows, outcomes).await?;
    let (master, volume) = (
        victim::name(&victim.redis, ServerRole::Master),
        victim::name(&victim.seaweedfs, ServerRole::Volume),
    );
    let redis = writers
        .as_mut()
        .map(|it| redis::FailoverReport::verify(it, master, &keys));
    let uploads = bucket.as_ref().zip(ledgers.as_ref());
    let seaweedfs =
        uploads.map(|(bucket, ledgers)| seaweedfs::FailoverReport::verify(bucket, ledgers, volume, &objects));
    let (redis, seaweedfs) = tokio::join!(OptionFuture::from(redis), OptionFuture::from(seaweedfs));
    progress.done();
    Ok(Reports {
        victim,
        mariadb,
        redis: redis.transpose()?,
        seaweedfs: seaweedfs.transpose()?,
    })
}

/// Kills the primary's host, and keeps the runner from restarting it.
async fn kill(screen: Screen, dir: &LabDir, inventory: &Inventory, progress: &mut Progress) -> anyhow::Result<Victim> {
    let victim = Victim::choose(inventory, &show::status(inventory).await?)?;
    let host = &victim.host;
    screen.milestone(
        progress,
        format_args!("now killing every process of {host} with SIGKILL"),
    );
    replace_private(&dir.host_off(host), b"")?;
    inject(dir, Fault::Kill(KillScope::All), &Target::Host(host.clone())).await?;
    progress.stage(format_args!("{host} is off; waiting until all engines accept writes"));
    Ok(victim)
}

fn report(screen: Screen, reports: &Reports, status: &StatusView) -> anyhow::Result<Verdict> {
    let (console, victim) = (screen.console, &reports.victim);
    let mut rows = vec![reports.mariadb.row()];
    rows.extend(reports.redis.as_ref().map(|it| it.row(victim::describe(&victim.redis))));
    rows.extend(
        reports
            .seaweedfs
            .as_ref()
            .map(|it| it.row(victim::describe(&victim.seaweedfs))),
    );
    let has_passed = rows.iter().all(|row| row.has_passed);
    let verdict = if has_passed { Verdict::Passed } else { Verdict::Failed };
    if console.json {
        let mut document = reports.mariadb.document(status);
        document.host = Some(&victim.host);
        (document.redis, document.seaweedfs) = (reports.redis.as_ref(), reports.seaweedfs.as_ref());
        console.document(&document)?;
        return Ok(verdict);
    }
    if screen.verbose || !has_passed {
        print_status(console, status);
        console.line("");
        reports.mariadb.print(console);
        let cluster = status.clusters.first();
        console.line(format_args!(
            "primary now:          {} (epoch {})",
            cluster.and_then(|it| it.primary.as_deref()).unwrap_or("none"),
            cluster.map(|it| it.epoch).unwrap_or_default()
        ));
    }
    console.line(summary::page(console, &rows, status));
    Ok(verdict)
}
