//! The rounds, one after the other on one lab; a lab that does not come back by itself is replaced by a new one.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use serde::Serialize;

use super::draw::{Kind, draw};
use super::judge::{Finding, judge};
use super::ledger::Clerk;
use super::strike;
use super::watch::{Watch, wait_caught_up, wait_whole};
use crate::lab::{ClusterStatus, Lab, Setup};

/// What to run.
#[derive(Debug, Clone)]
pub struct Options {
    /// How many rounds.
    pub rounds: u64,
    /// Seed of the first; the next has the next number.
    pub seed: u64,
    /// Kinds to draw from.
    pub kinds: Vec<Kind>,
    /// Longest that the tier may take to be whole again.
    pub heal: Duration,
    /// Where logs of rounds that failed go.
    pub evidence: PathBuf,
    /// Set by whoever wants no further round; the lab is taken down then.
    pub stop: Arc<AtomicBool>,
}

/// One round.
#[derive(Debug, Clone, Serialize)]
pub struct Round {
    /// Repeats it, together with its kind.
    pub seed: u64,
    /// What it was about.
    pub kind: Kind,
    /// What happened, with the nodes that it met.
    pub faults: Vec<String>,
    /// The longest pause of writes while two nodes and two supervisors lived, in milliseconds.
    pub pause_ms: Option<u64>,
    /// How long the next primary would have had to apply, as the forecast had said before that pause, in milliseconds.
    pub forecast_ms: u64,
    /// From the end of the last fault until every node was healthy, or had only to apply, in milliseconds.
    pub healed_ms: Option<u64>,
    /// Writes that the second program was told are stored.
    pub acknowledged: usize,
    /// What must not be.
    pub findings: Vec<Finding>,
}

impl Round {
    /// Whether the run has failed by this round.
    #[must_use]
    pub fn failed(&self) -> bool {
        self.findings.iter().any(Finding::is_grave)
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
        let verdict = match (self.findings.is_empty(), self.failed()) {
            (true, _) => "ok",
            (false, false) => "FOUND",
            (false, true) => "FAILED",
        };
        write!(
            f,
            "seed {:<6} {:<16} pause {:>6} ms  whole after {:>6} ms  {:>6} writes  {verdict:<6} {}",
            self.seed,
            self.kind.to_string(),
            number(self.pause_ms),
            number(self.healed_ms),
            self.acknowledged,
            self.faults.join(", then ")
        )?;
        if self.forecast_ms > 0 && self.pause_ms > Some(self.forecast_ms) {
            write!(
                f,
                "\n      before, the forecast had named {} ms of applying",
                self.forecast_ms
            )?;
        }
        for finding in &self.findings {
            write!(f, "\n      {finding}")?;
        }
        if self.failed() {
            write!(
                f,
                "\n      repeat it: make chaos ROUNDS=1 SEED={} ONLY={}",
                self.seed, self.kind
            )?;
        }
        Ok(())
    }
}

/// All rounds.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// In the order in which they were run.
    pub rounds: Vec<Round>,
    /// Acknowledged writes that were there at the end of their round and not at the end of the run.
    pub lost_later: usize,
}

/// Whoever is not whole by then is looked at while it lasts, even if it ends by itself: why is seldom seen afterwards.
const SLOW: Duration = Duration::from_secs(30);

/// A lab and the second program on it.
struct Stage {
    // Ends before the lab does.
    clerk: Clerk,
    lab: Lab,
}

impl Stage {
    fn set(binary: &Path, options: &Options) -> Result<Self> {
        // Machines that lost power are back after a while, not at once.
        let arguments = ["--restart-delay", "3s"];
        let setup = Setup {
            own_disks: options.kinds.contains(&Kind::DiskFull),
            by_name: options.kinds.contains(&Kind::Dns),
        };
        let lab = Lab::up_as(binary, &arguments, setup)?;
        wait_whole(&lab, options.heal)?;
        let clerk = Clerk::start(&lab)?;
        Ok(Self { clerk, lab })
    }

    /// What was acknowledged in any round and is gone.
    fn close(&mut self) -> Result<usize> {
        let account = self.clerk.all()?;
        account
            .unknown
            .map_or(Ok(account.lost.len()), |why| Err(anyhow::anyhow!(why)))
    }
}

/// Runs the rounds; `tell` gets each when it is over.
///
/// # Errors
/// If no lab comes up.
pub fn run(binary: &Path, options: &Options, tell: &mut dyn FnMut(&Round)) -> Result<Tally> {
    let mut tally = Tally::default();
    let mut stage = None;
    for number in 0..options.rounds {
        if options.stop.load(Ordering::Relaxed) {
            break;
        }
        let mut set = match stage.take() {
            Some(stage) => stage,
            None => Stage::set(binary, options).context("starting a lab")?,
        };
        let round = round(&mut set, options, number.saturating_add(1))?;
        tell(&round);
        if !round.findings.is_empty() || round.healed_ms > Some(millis(SLOW)) {
            let folder = evidence(options, &round);
            keep_evidence(&set.lab, &folder).with_context(|| format!("keeping logs in {}", folder.display()))?;
        }
        if !round.failed() {
            stage = Some(set);
        }
        tally.rounds.push(round);
    }
    if let (Some(mut stage), Some(last)) = (stage, tally.rounds.last_mut()) {
        match stage.close() {
            Ok(lost) => tally.lost_later = lost,
            Err(error) => last
                .findings
                .push(Finding::NotCompared(format!("all rounds at the end: {error:#}"))),
        }
    }
    Ok(tally)
}

fn round(stage: &mut Stage, options: &Options, number: u64) -> Result<Round> {
    let seed = options.seed.saturating_add(number - 1);
    let (kind, steps) = draw(seed, &options.kinds).context("no kind of fault to draw from")?;
    let mut round = Round {
        seed,
        kind,
        faults: Vec::new(),
        pause_ms: None,
        forecast_ms: 0,
        healed_ms: None,
        acknowledged: 0,
        findings: Vec::new(),
    };
    let lab = &stage.lab;
    if let Err(error) = strike::prepare(lab).and_then(|()| stage.clerk.begin(number)) {
        round.findings.push(Finding::Failed(format!("{error:#}")));
        return Ok(round);
    }
    let watch = Watch::start(lab);
    if let Err(error) = strike::strike(lab, &steps, &mut |fault| round.faults.push(fault)) {
        round.findings.push(Finding::Failed(format!("{error:#}")));
    }
    let over = Clock.now();
    let slow = evidence(options, &round).join("slow");
    match wait_whole(lab, options.heal.min(SLOW)).or_else(|_| {
        keep_evidence(lab, &slow).with_context(|| format!("keeping logs in {}", slow.display()))?;
        wait_whole(lab, options.heal.saturating_sub(SLOW))
    }) {
        Ok(()) => round.healed_ms = Some(millis(Clock.now().since(over))),
        Err(_) => round.findings.push(Finding::NeedsPerson(who(lab))),
    }
    if round.healed_ms.is_some() && wait_caught_up(lab).is_err() {
        round.findings.push(Finding::NeedsPerson(who(lab)));
    }
    let looks = watch.finish()?;
    let account = match stage.clerk.end() {
        Ok(account) => account,
        // A long run does not end with its second program; the round has failed.
        Err(error) => {
            round.findings.push(Finding::NotCompared(format!("{error:#}")));
            return Ok(round);
        }
    };
    let verdict = judge(&account, &looks);
    round.acknowledged = account.acknowledged;
    round.pause_ms = Some(millis(verdict.pause));
    round.forecast_ms = millis(verdict.forecast);
    round.findings.extend(verdict.findings);
    Ok(round)
}

/// Who is not healthy, and why.
fn who(lab: &Lab) -> String {
    let describe = |status: ClusterStatus| {
        let ill = status.nodes.iter().filter(|node| node.state != "healthy");
        let ill: Vec<String> = ill
            .map(|it| format!("{} is {}: {}", it.id, it.state, it.note))
            .collect();
        format!(
            "epoch {} {}, ack set {:?}; {}",
            status.epoch,
            status.phase,
            status.ack_set,
            ill.join("; ")
        )
    };
    lab.status().map_or_else(|error| format!("{error:#}"), describe)
}

/// Where the logs of a round go.
fn evidence(options: &Options, round: &Round) -> PathBuf {
    options.evidence.join(format!("{}-{}", round.kind, round.seed))
}

/// Logs, and what the operator's verbs say.
fn keep_evidence(lab: &Lab, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    for verb in ["status", "explain", "events", "epochs", "doctor"] {
        let output = lab.run(&[verb])?;
        fs::write(folder.join(verb), [output.stdout, output.stderr].concat())?;
    }
    for entry in fs::read_dir(lab.dir().join("log"))? {
        let entry = entry?;
        fs::copy(entry.path(), folder.join(entry.file_name()))?;
    }
    for node in lab.info()?.mariadb {
        let log = lab.dir().join("data").join(&node.id).join("mariadbd.log");
        fs::copy(log, folder.join(format!("{}.mariadbd.log", node.id)))?;
    }
    Ok(())
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
