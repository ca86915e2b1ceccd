//! The SeaweedFS failover: a volume server is killed while S3 clients upload through the router, and every
//! acknowledged object is downloaded and compared.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::{join_all, try_join_all};
use quorate_output::{Console, Problem, Progress};
use rustix::process::Signal;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use super::account::gap_around;
use super::bucket::Bucket;
use super::load::Load;
use super::screen::Screen;
use super::summary::Row;
use super::{RECOVERY_MAX, WRITERS};
use crate::dir::LabDir;
use crate::inventory::Inventory;
use crate::seaweedfs::{VOLUMES_MIN, check};
use crate::spec::LabSpec;
use crate::{accounts, process, show};

/// The first upload waits for the masters' election and for the bucket's volumes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// For downloading all objects.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// Between a writer's uploads: SeaweedFS saturates two cores at about 100 uploads a second.
const UPLOAD_PAUSE: Duration = Duration::from_millis(50);
/// Acknowledged uploads before the kill, and again after it.
const WRITES_MIN: usize = 100;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Large enough to be stored on volume servers and not in the filers' database.
const OBJECT_BYTES: usize = 16 * 1024;

/// The outcome of all uploads.
#[derive(Debug, Serialize)]
pub(super) struct FailoverReport {
    killed: String,
    write_gap_ms: u128,
    acknowledged: usize,
    /// Acknowledged, but missing or with different content.
    pub(super) lost: usize,
    errors: usize,
}

/// One writer's uploads.
#[derive(Debug, Default)]
struct Ledger {
    /// Keys, with the time of their acknowledgement.
    acknowledged: Vec<(String, Instant)>,
    errors: usize,
}

/// How many volume servers the demo starts. Reports the reason if that is none.
pub(super) fn volume_servers(console: Console, dir: &LabDir) -> anyhow::Result<u16> {
    let reason = if check(VOLUMES_MIN).is_err() {
        "`weed` is not on PATH or in ~/.local/bin; run `make setup`"
    } else if LabSpec::load(dir)?.is_some_and(|spec| spec.seaweedfs == 0) {
        "this lab was created without it; use a new directory"
    } else {
        return Ok(VOLUMES_MIN);
    };
    console.remark(format_args!("the demo runs without SeaweedFS: {reason}"));
    Ok(0)
}

/// Kills a volume server under load; `None` if the lab has no SeaweedFS.
pub(super) async fn show_failover(screen: Screen, dir: &LabDir) -> anyhow::Result<Option<FailoverReport>> {
    let inventory = Inventory::require(dir)?;
    let Some(address) = inventory.routers.first().and_then(|router| router.s3.clone()) else {
        return Ok(None);
    };
    let bucket = Bucket::new(address, inventory.accounts.app)?;
    let logs = || format!("the logs are in {}", dir.path().join("log").display());
    let mut progress = screen.step("SeaweedFS: killing a volume server under load");
    progress.stage("waiting for SeaweedFS to accept uploads");
    let prepared = retry(STARTUP_TIMEOUT, || prepare(&bucket)).await;
    prepared.with_context(|| format!("SeaweedFS accepts no uploads; {}", logs()))?;

    progress.stage(format_args!("{WRITERS} writers upload objects through the router"));
    let load = Load::new(WRITES_MIN);
    let writing = async { Ok(join_all((0..WRITERS).map(|_| write(&bucket, &load))).await) };
    let killing = async {
        load.warm_up().await;
        let victim = kill_volume_server(screen, dir, &mut progress).await?;
        anyhow::Ok((victim, load.killed()))
    };
    let (ledgers, (killed, killed_at)) = tokio::try_join!(writing, killing)?;
    if !load.has_recovered() {
        let limit = RECOVERY_MAX.as_secs();
        let problem = format!("SeaweedFS acknowledged no upload within {limit} s after {killed} was killed");
        return Err(Problem::new(problem, logs()).into());
    }

    progress.stage("reading every object back");
    let lost = try_join_all(ledgers.iter().map(|ledger| count_lost(&bucket, ledger))).await;
    let lost = lost.with_context(|| format!("cannot read the objects back; {}", logs()))?;
    progress.done();
    let acknowledged = ledgers.iter().flat_map(|ledger| &ledger.acknowledged);
    let times: Vec<Instant> = acknowledged.map(|(_, at)| *at).collect();
    Ok(Some(FailoverReport {
        killed,
        acknowledged: times.len(),
        write_gap_ms: gap_around(times, killed_at).as_millis(),
        lost: lost.into_iter().sum(),
        errors: ledgers.iter().map(|ledger| ledger.errors).sum(),
    }))
}

async fn prepare(bucket: &Bucket) -> reqwest::Result<()> {
    bucket.create().await?;
    bucket.put("ready", content("ready")).await
}

/// Kills the volume server that has the most volumes, and returns its id.
async fn kill_volume_server(screen: Screen, dir: &LabDir, progress: &mut Progress) -> anyhow::Result<String> {
    let inventory = Inventory::require(dir)?;
    let status = show::status(&inventory).await?;
    let volumes = |address: &str| {
        let mut views = status.seaweedfs.iter().flat_map(|cluster| &cluster.volume_servers);
        views.find(|view| view.address == address).map(|view| view.volumes)
    };
    let servers = inventory.seaweedfs.iter().flat_map(|cluster| &cluster.volumes);
    let (server, pid) = servers
        .filter_map(|server| Some((server, server.pid?)))
        .max_by_key(|(server, _)| volumes(&server.address))
        .ok_or_else(|| Problem::new("no SeaweedFS volume server is running", "see `quorate status`"))?;
    let id = &server.id;
    screen.milestone(
        progress,
        format_args!("now killing the SeaweedFS volume server {id} (pid {pid}) with SIGKILL"),
    );
    if !process::signal(pid, dir, Signal::KILL) {
        return Err(Problem::new(format!("cannot kill {id} (pid {pid})"), "restart the demo").into());
    }
    Ok(id.clone())
}

/// Uploads until shortly after the recovery, or until the recovery is overdue.
async fn write(bucket: &Bucket, load: &Load) -> Ledger {
    // Random, so that an object of an earlier run cannot stand in for a lost one.
    let prefix = accounts::random_id();
    let mut ledger = Ledger::default();
    for sequence in 0_u64.. {
        let (key, sent) = (format!("{prefix}-{sequence}"), Instant::now());
        if bucket.put(&key, content(&key)).await.is_ok() {
            ledger.acknowledged.push((key, Instant::now()));
            load.acknowledge(sent);
        } else {
            ledger.errors += 1;
        }
        if load.is_over() {
            break;
        }
        sleep(UPLOAD_PAUSE).await;
    }
    ledger
}

async fn count_lost(bucket: &Bucket, ledger: &Ledger) -> anyhow::Result<usize> {
    let deadline = Instant::now() + READ_TIMEOUT;
    let mut lost = 0;
    for (key, _) in &ledger.acknowledged {
        let stored = retry(deadline.duration_since(Instant::now()), || bucket.get(key)).await?;
        lost += usize::from(stored != Some(content(key)));
    }
    Ok(lost)
}

fn content(key: &str) -> Vec<u8> {
    key.bytes().cycle().take(OBJECT_BYTES).collect()
}

/// Repeats `request` until it succeeds; after `limit`, returns its last error.
async fn retry<T, F>(limit: Duration, request: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = reqwest::Result<T>>,
{
    let mut last_error = None;
    let attempts = async {
        loop {
            match request().await {
                Ok(value) => return value,
                Err(error) => last_error = Some(error),
            }
            sleep(RETRY_PAUSE).await;
        }
    };
    let result = timeout(limit, attempts).await;
    result.map_err(|elapsed| last_error.map_or_else(|| elapsed.into(), anyhow::Error::from))
}

impl FailoverReport {
    /// The report as a row of the summary.
    pub(super) fn row(&self) -> Row {
        Row {
            engine: "SeaweedFS",
            killed: format!("volume server {}", self.killed),
            write_gap_ms: self.write_gap_ms,
            acknowledged: self.acknowledged,
            lost: self.lost,
            others: vec![(self.errors, "returned an error")],
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::inventory::AccountEntry;

    /// Answers one request per connection with the next response.
    async fn serve(listener: TcpListener, responses: Vec<(u16, Vec<u8>)>) {
        for (status, body) in responses {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let length = body.len();
            let head = format!("HTTP/1.1 {status} -\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
            stream.write_all(&[head.into_bytes(), body].concat()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn missing_and_altered_objects_are_lost_and_a_failed_read_is_repeated() {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let account = AccountEntry {
            user: "app".to_owned(),
            password: "secret".to_owned(),
        };
        let bucket = Bucket::new(listener.local_addr().unwrap().to_string(), account).unwrap();
        let keys = ["intact", "missing", "altered", "slow"];
        let ledger = Ledger {
            acknowledged: keys.map(|key| (key.to_owned(), Instant::now())).to_vec(),
            ..Ledger::default()
        };
        let responses = vec![
            (200, content("intact")),
            (404, Vec::new()),
            (200, content("intact")),
            (503, Vec::new()),
            (200, content("slow")),
        ];
        let both = async { tokio::join!(count_lost(&bucket, &ledger), serve(listener, responses)) };
        let (lost, ()) = timeout(RECOVERY_MAX, both).await.unwrap();
        assert_eq!(lost.unwrap(), 2);
    }
}
