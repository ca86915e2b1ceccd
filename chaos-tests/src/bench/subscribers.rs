//! Thousands of routers that follow one supervisor: what a new route table costs, and how long it takes to reach all of them.
//!
//! Each is a link of its own with a certificate of its own, as a sidecar's; nothing else of a router runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_api::clock::Clock;
use quorate_api::link::{FromSupervisor, Hello, PROTOCOL, Peer, ToSupervisor, Welcome, receive, send};
use quorate_api::pki::{Authority, CA_CERT, CA_KEY};
use quorate_api::tls::{Role, Tls, server_name};
use quorate_model::mariadb::{RouteTable, RouterReport};
use quorate_model::{Epoch, Moment, RouterId};
use quorate_router::machine::report_every;
use tokio::io::{AsyncReadExt as _, split};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::faults::{FaultRun, kills};
use super::process::{cpu_ns, resident_kib};
use super::progress;
use crate::lab::Lab;

/// Links that are opened concurrently. A supervisor limits its unauthenticated connections.
const DIALS: usize = 64;
/// Longest that a table may take to reach all; it ends a run that hangs.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);
/// Time for the route table with the rejoined old primary to reach all routers. It would otherwise count towards the
/// next round.
const SETTLING: Duration = Duration::from_secs(1);
/// Numbers the writers' rows apart from those of other parts of the benchmark.
const FIRST_RUN: u64 = 7001;
/// Memory-backed, so that ten thousand keys are written quickly.
const SHM: &str = "/dev/shm";

/// What the pushes cost.
#[derive(Debug)]
pub struct PushRun {
    /// From the first router that knows the new primary to the last, for each switchover.
    pub spread: Vec<Duration>,
    /// CPU time of the supervisor in that span, as a part of one core.
    pub cores: Vec<f64>,
    /// Resident memory of the supervisor with all links, in KiB.
    pub resident_kib: u64,
    /// Crashes of the primary as clients of one real router see them, while all the others are linked. It has the oldest link, so it
    /// gets each table first; the last router gets it [`PushRun::spread`] later.
    pub kills: FaultRun,
}

/// An open epoch that is being pushed to the routers.
#[derive(Debug, Clone, Copy)]
struct Arrival {
    first: Moment,
    last: Moment,
    cpu: (u64, u64),
    count: usize,
}

/// Who has got what, and the supervisor's CPU time at the first and the last arrival.
#[derive(Debug)]
struct Arrivals {
    pid: i32,
    all: usize,
    epochs: Mutex<BTreeMap<Epoch, Arrival>>,
    /// The last frame and its parsed form. All readers get the same bytes; without this cache, ten thousand of them on
    /// one machine would measure their own parsing.
    parsed: Mutex<(Vec<u8>, Option<Arc<RouteTable>>)>,
}

impl Arrivals {
    fn parse(&self, frame: &[u8]) -> Result<Option<Arc<RouteTable>>> {
        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if parsed.0 != frame {
            let table = match serde_json::from_slice(frame)? {
                FromSupervisor::Routes(table) => Some(Arc::new(table)),
                _ => None,
            };
            *parsed = (frame.to_vec(), table);
        }
        Ok(parsed.1.clone())
    }

    /// One more router knows who is the primary of this epoch.
    fn note(&self, epoch: Epoch) {
        let mut epochs = self.epochs.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Clock.now();
        let cpu = || cpu_ns(self.pid).unwrap_or_default();
        let arrival = epochs.entry(epoch).or_insert_with(|| Arrival {
            first: now,
            last: now,
            cpu: (cpu(), 0),
            count: 0,
        });
        arrival.count += 1;
        arrival.last = now;
        if arrival.count == self.all {
            arrival.cpu.1 = cpu();
        }
    }

    /// The first epoch after `epoch` that all routers have received.
    fn complete(&self, epoch: Epoch) -> Option<Arrival> {
        let epochs = self.epochs.lock().unwrap_or_else(PoisonError::into_inner);
        let mut later = epochs.range(epoch.next()..);
        let found = later.find(|(_, arrival)| arrival.count >= self.all);
        found.map(|(_, arrival)| *arrival)
    }
}

/// Links `count` routers to the leading supervisor, then kills the primary and switches over `rounds` times each.
///
/// # Errors
/// If a link is refused or ends, or a table does not reach every router.
pub async fn push(lab: &Lab, count: usize, rounds: u64) -> Result<PushRun> {
    let status = lab.status()?;
    let leader = status.supervisors.iter().find(|it| it.role == "leader");
    let leader = leader.context("no supervisor leads")?.id.clone();
    let info = lab.info()?;
    let pid = info.supervisors.iter().find(|it| it.id == leader).and_then(|it| it.pid);
    let arrivals = Arc::new(Arrivals {
        pid: pid.context("the leader does not run")?,
        all: count,
        epochs: Mutex::default(),
        parsed: Mutex::default(),
    });
    let mut links = open(lab, &leader, count, &arrivals).await?;
    let mut run = PushRun {
        spread: Vec::new(),
        cores: Vec::new(),
        resident_kib: resident_kib(arrivals.pid)?,
        kills: kills(lab, rounds, FIRST_RUN).await?,
    };
    for round in 0..rounds {
        let before = lab.wait_healthy(Duration::from_secs(60))?;
        tokio::time::sleep(SETTLING).await;
        lab.must(&["switchover", "--why", "bench"])?;
        let arrival = tokio::select! {
            arrival = wait(&arrivals, Epoch(before.epoch)) => arrival.with_context(|| format!("round {round}"))?,
            Some(ended) = links.join_next() => bail!("a link ended: {ended:?}"),
        };
        let spread = arrival.last.since(arrival.first);
        let cpu = Duration::from_nanos(arrival.cpu.1.saturating_sub(arrival.cpu.0));
        run.spread.push(spread);
        run.cores.push(cpu.as_secs_f64() / spread.as_secs_f64());
    }
    Ok(run)
}

async fn wait(arrivals: &Arrivals, epoch: Epoch) -> Result<Arrival> {
    let arrived = async {
        loop {
            if let Some(arrival) = arrivals.complete(epoch) {
                return arrival;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let arrived = tokio::time::timeout(ARRIVAL_MAX, arrived).await;
    arrived.context("the table has not reached every router")
}

/// Opens the links; the tasks keep them up.
async fn open(lab: &Lab, leader: &str, count: usize, arrivals: &Arc<Arrivals>) -> Result<JoinSet<Result<()>>> {
    let conf = fs::read_to_string(lab.dir().join("conf/r1.yaml"))?;
    let conf: quorate_router::Config = serde_saphyr::from_str(&conf)?;
    let address = conf.supervisors.iter().find(|(id, _)| id.as_str() == leader);
    let address = address.context("the router does not know the leader")?.1.clone();
    let folder = tempfile::tempdir_in(SHM)?;
    for file in [CA_CERT, CA_KEY] {
        fs::copy(lab.dir().join("pki").join(file), folder.path().join(file))?;
    }
    let cluster = conf.cluster.clone();
    let authority = Arc::new(Authority::load(folder.path())?.with_cluster(cluster.as_str()));
    let (mut dialling, mut links) = (JoinSet::new(), JoinSet::new());
    for nth in 0..count {
        if dialling.len() >= DIALS {
            keep(&mut dialling, &mut links, arrivals).await?;
        }
        let hello = Hello {
            protocol: PROTOCOL,
            cluster: cluster.clone(),
            peer: Peer::Router {
                router: RouterId::new(format!("pod-{nth}")),
            },
            build: None,
            host: None,
            nonce: None,
        };
        let (authority, address, leader) = (authority.clone(), address.clone(), leader.to_owned());
        dialling.spawn(async move { dial(&authority, &address, &leader, hello).await });
        if nth > 0 && nth.is_multiple_of(2000) {
            progress(&format!("  {nth} routers are linked"));
        }
    }
    while !dialling.is_empty() {
        keep(&mut dialling, &mut links, arrivals).await?;
    }
    Ok(links)
}

type Linked = (RouterId, TlsStream<TcpStream>);

async fn keep(
    dialling: &mut JoinSet<Result<Linked>>,
    links: &mut JoinSet<Result<()>>,
    arrivals: &Arc<Arrivals>,
) -> Result<()> {
    if let Some(linked) = dialling.join_next().await {
        let (router, stream) = linked??;
        links.spawn(follow(router, stream, arrivals.clone()));
    }
    Ok(())
}

async fn dial(authority: &Authority, address: &str, leader: &str, hello: Hello) -> Result<Linked> {
    let Peer::Router { router } = hello.peer.clone() else {
        bail!("not a router");
    };
    let files = authority.issue(Role::Router, router.as_str(), &[])?;
    let connector = TlsConnector::from(Tls::load(&files)?.client());
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let name = server_name(Role::Supervisor, Some(leader))?;
    let mut stream = connector.connect(name, stream).await?;
    send(&mut stream, &hello).await?;
    let welcome: Welcome = receive(&mut stream).await?;
    ensure!(matches!(welcome, Welcome::Accepted { .. }), "{welcome:?}");
    remove(&[&files.cert, &files.key]);
    Ok((router, stream))
}

/// Keys of links that stand are not needed any more.
fn remove(files: &[&Path]) {
    for file in files {
        let _ = fs::remove_file(file);
    }
}

async fn follow(router: RouterId, stream: TlsStream<TcpStream>, arrivals: Arc<Arrivals>) -> Result<()> {
    let (mut from, mut to) = split(stream);
    let mut report = RouterReport {
        router,
        confirmed: Epoch::ZERO,
        index: 0,
        connections: 0,
        held_connections: 0,
        unreachable: [].into(),
        disk_fault: None,
        login_fault: None,
        reachable_alternatives: None,
    };
    let newest = Mutex::new(None::<Arc<RouteTable>>);
    let (newest, awaited) = (|| newest.lock().unwrap_or_else(PoisonError::into_inner), Notify::new());
    let reading = async {
        let (mut frame, mut known) = (Vec::new(), Epoch::ZERO);
        loop {
            let len = from.read_u32().await?;
            frame.resize(usize::try_from(len)?, 0);
            from.read_exact(&mut frame).await?;
            if let Some(table) = arrivals.parse(&frame)? {
                if table.writable.is_some() && table.epoch > known {
                    known = table.epoch;
                    arrivals.note(known);
                }
                // As routers do: otherwise the next regular report confirms it.
                if !table.lazy_confirmation {
                    awaited.notify_one();
                }
                *newest() = Some(table);
            }
        }
    };
    let writing = async {
        let mut every = Duration::from_secs(1);
        loop {
            let _either = tokio::time::timeout(every, awaited.notified()).await;
            if let Some(table) = newest().take() {
                (report.confirmed, report.index, every) = (table.epoch, table.index, report_every(&table));
            }
            send(&mut to, &ToSupervisor::Router(report.clone())).await?;
        }
    };
    tokio::select! {
        ended = reading => ended,
        ended = writing => ended,
    }
}
