//! The client process: it writes and reads through the router, records each outcome in a ledger, and compares the
//! ledger with the stored rows. It knows only the router's address, and nothing of the faults or kinds of round.
//!
//! It takes one command per line (`begin N`, `end` or `all`) and replies to each with one line of JSON.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mysql_async::Opts;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use serde::{Deserialize, Serialize};

use super::timeline::{Span, summarize};
use crate::checkers::{lost_writes, stored_ids_from};
use crate::lab::Lab;
use crate::workloads::{EchoWorkload, History, Outcome, SetWorkload};

/// Clients that write.
const WRITERS: u64 = 4;
/// Between two writes of one.
const PACE: Duration = Duration::from_millis(100);
/// Writes that must flow before faults begin, and how long that may take.
const WARM: u64 = 8;
const WARM_MAX: Duration = Duration::from_secs(30);
/// How long reading everything back may take.
const READ_MAX: Duration = Duration::from_secs(60);
/// How many write gaps are reported, longest first.
const SILENCES_MAX: usize = 100;

/// The ledger's summary of a round.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Account {
    /// Writes that were acknowledged.
    pub(super) acknowledged: usize,
    /// Of those, the ones that are not there.
    pub(super) lost: Vec<u64>,
    /// Ids that are stored but were never sent.
    pub(super) phantoms: Vec<u64>,
    /// Acknowledged, and not found by the same session afterwards.
    pub(super) unread: Vec<u64>,
    /// Times without an acknowledgement, longest first.
    pub(super) silences: Vec<(Moment, Moment)>,
    /// The outcomes of all writes, for the timeline.
    pub(super) spans: Vec<Span>,
    /// Why nothing could be compared, if so.
    pub(super) unknown: Option<String>,
}

/// Serves the runner until its stdin ends.
///
/// # Errors
/// If the lab is not there or the runner has gone.
pub fn serve(binary: &Path, lab: &Path) -> Result<()> {
    let info = Lab::join(binary, lab).info()?;
    let router = info.routers.first().context("no router in the lab")?;
    let options = SetWorkload::options(&info, &router.rw)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let mut ledger = Ledger {
        options,
        acknowledged_ids: Vec::new(),
        round: None,
    };
    for line in std::io::stdin().lines() {
        // The ledger outlasts a failed round.
        let account = runtime.block_on(ledger.answer(&line?)).unwrap_or_else(|error| Account {
            unknown: Some(format!("{error:#}")),
            ..Account::default()
        });
        let mut out = std::io::stdout().lock();
        serde_json::to_writer(&mut out, &account)?;
        out.write_all(b"\n")?;
        out.flush()?;
    }
    Ok(())
}

struct Ledger {
    options: Opts,
    /// Every id that was ever acknowledged.
    acknowledged_ids: Vec<u64>,
    round: Option<(u64, Moment, SetWorkload, EchoWorkload)>,
}

impl Ledger {
    async fn answer(&mut self, line: &str) -> Result<Account> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("begin", number) => self.begin(number.parse()?).await,
            ("end", _) => self.end().await,
            ("all", _) => Ok(self.all().await),
            _ => bail!("`{line}` is no request"),
        }
    }

    async fn begin(&mut self, number: u64) -> Result<Account> {
        if self.acknowledged_ids.is_empty() {
            SetWorkload::prepare(&self.options).await?;
            EchoWorkload::prepare(&self.options).await?;
        }
        let writers = SetWorkload::paced(&self.options, WRITERS, number, PACE);
        let echo = EchoWorkload::start(&self.options, number);
        writers.wait_for(WARM, WARM_MAX).await?;
        self.round = Some((number, Clock.now(), writers, echo));
        Ok(Account::default())
    }

    async fn end(&mut self) -> Result<Account> {
        let (number, began, writers, echo) = self.round.take().context("no round has begun")?;
        let ended = Clock.now();
        let history = writers.finish().await?;
        let unread = echo.finish().await?;
        self.acknowledged_ids.extend(history.acknowledged());
        let mut account = Account {
            acknowledged: history.acknowledged().count(),
            unread,
            spans: summarize(&history.writes),
            silences: silences(&history, began, ended),
            ..Account::default()
        };
        match read(&self.options, number << 40).await {
            Ok(stored) => {
                let loss = lost_writes(&history, &stored);
                account.lost = loss.lost;
                account.phantoms = loss.phantoms;
            }
            Err(error) => account.unknown = Some(format!("{error:#}")),
        }
        Ok(account)
    }

    /// All rounds once more: what a later fault took from an earlier round.
    async fn all(&self) -> Account {
        let mut account = Account {
            acknowledged: self.acknowledged_ids.len(),
            ..Account::default()
        };
        match read(&self.options, 0).await {
            Ok(stored) => {
                account.lost = self
                    .acknowledged_ids
                    .iter()
                    .copied()
                    .filter(|id| !stored.contains(id))
                    .collect();
            }
            Err(error) => account.unknown = Some(format!("{error:#}")),
        }
        account
    }
}

async fn read(options: &Opts, first: u64) -> Result<std::collections::BTreeSet<u64>> {
    tokio::time::timeout(READ_MAX, stored_ids_from(options, first))
        .await
        .context("reading everything back takes too long")?
}

/// The longest times between two acknowledgements, both ends of the round included.
fn silences(history: &History, began: Moment, ended: Moment) -> Vec<(Moment, Moment)> {
    let acknowledged = history.writes.iter().filter(|it| it.outcome == Outcome::Acknowledged);
    let mut at: Vec<Moment> = acknowledged
        .map(|write| write.answered)
        .filter(|at| (began..=ended).contains(at))
        .chain([began, ended])
        .collect();
    at.sort_unstable();
    let mut silences: Vec<(Moment, Moment)> = at.windows(2).map(|pair| (pair[0], pair[1])).collect();
    silences.sort_by_key(|(from, to)| std::cmp::Reverse(to.since(*from)));
    silences.truncate(SILENCES_MAX);
    silences
}

/// The process that keeps the ledger, as its runner sees it.
#[derive(Debug)]
pub(super) struct Clerk {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Clerk {
    /// Starts another instance of this program as the client process.
    pub(super) fn start(lab: &Lab) -> Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .arg("--binary")
            .arg(lab.binary())
            .arg("--ledger")
            .arg(lab.dir())
            // It must outlive Ctrl-C to check its ledger. It ends with its input.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("starting the second program")?;
        let answers = BufReader::new(child.stdout.take().context("stdout is not piped")?);
        Ok(Self { child, answers })
    }

    pub(super) fn begin(&mut self, number: u64) -> Result<()> {
        let failure = self.call(&format!("begin {number}"))?.unknown;
        failure.map_or(Ok(()), |why| bail!(why))
    }

    pub(super) fn end(&mut self) -> Result<Account> {
        self.call("end")
    }

    pub(super) fn all(&mut self) -> Result<Account> {
        self.call("all")
    }

    fn call(&mut self, request: &str) -> Result<Account> {
        let stdin = self.child.stdin.as_mut().context("stdin is not piped")?;
        writeln!(stdin, "{request}")?;
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        ensure!(
            !line.is_empty(),
            "the second program ended at `{request}`; its reason is above"
        );
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Clerk {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
