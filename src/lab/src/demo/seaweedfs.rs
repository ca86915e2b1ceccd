//! S3 writers that upload through the router. Every acknowledged object is downloaded and compared.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::{join_all, try_join_all};
use quorate_output::Console;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use super::bucket::Bucket;
use super::load::{Load, WRITERS};
use super::summary::Row;
use crate::accounts;
use crate::dir::LabDir;
use crate::seaweedfs::{VOLUMES_MIN, check};
use crate::spec::LabSpec;

/// The first upload waits for the masters' election and for the bucket's volumes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// For downloading all objects.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// Between a writer's uploads: SeaweedFS saturates two cores at about 100 uploads a second.
const UPLOAD_PAUSE: Duration = Duration::from_millis(50);
/// Acknowledged uploads before the kill, and again after it.
pub(super) const WRITES_MIN: usize = 100;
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
    lost: usize,
    errors: usize,
}

/// One writer's uploads.
#[derive(Debug, Default)]
pub(super) struct Ledger {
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

/// Creates the bucket, and waits until it accepts uploads.
pub(super) async fn prepare(bucket: &Bucket) -> anyhow::Result<()> {
    let attempt = || async {
        bucket.create().await?;
        bucket.put("ready", content("ready")).await
    };
    retry(STARTUP_TIMEOUT, attempt)
        .await
        .context("SeaweedFS accepts no uploads")
}

/// Runs the writers until the load is over.
pub(super) async fn write(bucket: &Bucket, load: &Load) -> Vec<Ledger> {
    join_all((0..WRITERS).map(|_| run_writer(bucket, load))).await
}

/// Uploads until shortly after the recovery, or until the recovery is overdue.
async fn run_writer(bucket: &Bucket, load: &Load) -> Ledger {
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
            load.fail();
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
    /// Downloads all objects through the router and compares.
    pub(super) async fn verify(
        bucket: &Bucket,
        ledgers: &[Ledger],
        killed: String,
        load: &Load,
    ) -> anyhow::Result<Self> {
        let lost = try_join_all(ledgers.iter().map(|ledger| count_lost(bucket, ledger))).await;
        let gaps = ledgers
            .iter()
            .map(|it| load.gap(it.acknowledged.iter().map(|(_, at)| *at)));
        Ok(Self {
            killed,
            write_gap_ms: gaps.max().unwrap_or_default().as_millis(),
            acknowledged: ledgers.iter().map(|it| it.acknowledged.len()).sum(),
            lost: lost.context("reading the objects back")?.into_iter().sum(),
            errors: ledgers.iter().map(|it| it.errors).sum(),
        })
    }

    /// The report as a row of the summary.
    pub(super) fn row(&self, killed: String) -> Row {
        Row {
            engine: "SeaweedFS",
            killed,
            write_gap_ms: self.write_gap_ms,
            acknowledged: self.acknowledged,
            lost: self.lost,
            has_passed: self.lost == 0,
            note: None,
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
        let (lost, ()) = timeout(READ_TIMEOUT, both).await.unwrap();
        assert_eq!(lost.unwrap(), 2);
    }
}
