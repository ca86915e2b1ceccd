//! The backup worker: archives binlogs, and runs the jobs that the supervisors order.
//!
//! All its state is in the repository. Without a quorum it continues on its last order.

mod access;
mod coverage;
mod endpoints;
mod job_context;
mod jobs;
mod last_repository;
mod restore_order;
mod restores;
mod routines;
mod session;
mod tables;
mod tier;

use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_api::ProcessInfo;
use quorate_api::link::{FromSupervisor, Peer, ToSupervisor, encode};
use quorate_api::tls::{Tls, reload_periodically};
use quorate_api::uplink::{Frame, Link};
use quorate_model::backup::{Order, Report};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::session::Session;
use crate::{Config, Context as _, Result};

/// The longest time between reports.
const REPORT_EVERY: Duration = Duration::from_millis(250);
/// Orders that wait to be applied.
const ORDERS_MAX: usize = 16;
/// Time for aborted jobs to kill their scratch servers at shutdown.
const STOP_MAX: Duration = Duration::from_secs(5);

/// Runs the worker until `shutdown`. A failing repository is reported and retried, and does not stop it.
pub fn run(config: Config, process: ProcessInfo, shutdown: CancellationToken) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let tls = Tls::load(&config.tls).context("cannot load the certificates in `tls`")?;
        let _lock =
            claim_work_dir(&config).with_context(|| format!("cannot use work_dir `{}`", config.work_dir.display()))?;
        let (tasks, linked) = (TaskTracker::new(), Arc::<AtomicU64>::default());
        if let Some(metrics) = config.metrics {
            let listener = TcpListener::bind(metrics.listen).await;
            let listener = listener.with_context(|| format!("cannot listen on {} (metrics.listen)", metrics.listen))?;
            tasks.spawn(endpoints::serve(
                listener,
                tls.clone(),
                linked.clone(),
                shutdown.clone(),
            ));
        }
        tasks.spawn(reload_periodically(tls.clone(), shutdown.clone()));
        let (reports, (sender, orders)) = (watch::Sender::new(None), mpsc::channel(ORDERS_MAX));
        let worker = config.id.clone();
        let hello = process.hello(config.tier.as_str().into(), Peer::Backup { worker });
        for (index, address) in config.supervisors.iter().enumerate() {
            let own = tls.clone();
            let link = Link {
                address: address.clone(),
                hello: hello.clone(),
                restart: process.restart.clone(),
                tls: tls.clone(),
                reports: reports.subscribe(),
                translate: Box::new(move |frame| receive(&own, index, frame)),
                events: sender.clone(),
                links_up: linked.clone(),
                renewed: tls.changes(),
            };
            tasks.spawn(link.run(shutdown.clone()));
        }
        tracing::info!(repository = config.repository.location, "the backup worker started");
        shutdown
            .run_until_cancelled(follow_orders(Arc::new(config), tls, &tasks, orders, reports))
            .await;
        tasks.close();
        let _ = timeout(STOP_MAX, tasks.wait()).await;
        Ok(())
    })
}

fn receive(tls: &Tls, supervisor: usize, frame: FromSupervisor) -> Option<Order> {
    match frame {
        FromSupervisor::BackupOrder(order) => Some(*order),
        FromSupervisor::Certificate(pem) => {
            tls.install_renewal(&pem);
            None
        }
        FromSupervisor::Time(time) => {
            crate::time::receive(supervisor, time);
            None
        }
        _ => None,
    }
}

async fn follow_orders(
    config: Arc<Config>,
    tls: Arc<Tls>,
    tasks: &TaskTracker,
    mut orders: mpsc::Receiver<Order>,
    reports: watch::Sender<Option<Frame>>,
) {
    let idle = Report {
        worker: config.id.clone(),
        instance: rand::random::<u64>().max(1),
        repository: config.repository.location.clone(),
        encrypted: config.repository.key_file.is_some(),
        ..Report::default()
    };
    let (mut current, mut session) = (Order::default(), None::<Session>);
    loop {
        let mut report = idle.clone();
        if current.instance == idle.instance {
            let session = session.get_or_insert_with(|| Session::start(config.clone(), tls.clone(), &current, tasks));
            session.apply(&current, tasks);
            session.report(&mut report);
        }
        match encode(&ToSupervisor::Backup(Box::new(report))) {
            Ok(frame) => drop(reports.send_replace(Some(Arc::new(frame)))),
            Err(error) => tracing::error!(%error, "cannot encode the report"),
        }
        // A repeated order causes no report, so that the two sides cannot keep each other busy.
        let changed = async {
            loop {
                match orders.recv().await {
                    Some(order) if order != current && order.supersedes(&current) => return order,
                    Some(_) => {}
                    None => std::future::pending::<()>().await,
                }
            }
        };
        let received = timeout(REPORT_EVERY, changed).await;
        if let Ok(order) = received {
            if order.instance != current.instance || order.lineage != current.lineage {
                let active = order.instance == idle.instance;
                tracing::info!(
                    lineage = order.lineage,
                    active,
                    "the supervisors chose the active worker"
                );
                session = None;
            }
            current = order;
        }
    }
}

/// Locks the work directory, and removes the scratch files of an earlier process.
fn claim_work_dir(config: &Config) -> io::Result<std::fs::File> {
    std::fs::create_dir_all(&config.work_dir)?;
    let lock = std::fs::File::create(config.work_dir.join("quorate.lock"))?;
    lock.try_lock().map_err(|error| match error {
        std::fs::TryLockError::WouldBlock => io::Error::other("another backup worker uses it"),
        std::fs::TryLockError::Error(error) => error,
    })?;
    let scratch = config.scratch_dir();
    if scratch.exists() {
        std::fs::remove_dir_all(&scratch)?;
    }
    std::fs::DirBuilder::new().mode(0o700).create(scratch)?;
    Ok(lock)
}
