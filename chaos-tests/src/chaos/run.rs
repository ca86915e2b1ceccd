//! The rounds, one after the other on one lab; a lab that does not come back by itself is replaced by a new one.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use serde::Serialize;

use super::draw::{Kind, Step, draw};
use super::injector::Injector;
use super::judge::{Finding, judge};
use super::page::Page;
use super::stage::Stage;
use super::timeline::{Target, Timeline, Totals};
use super::watch::{Watch, wait_caught_up, wait_whole};
use super::{strike, supervisors};
use crate::lab::{ClusterStatus, Lab};

/// What to run.
#[derive(Debug, Clone)]
pub struct Options {
    /// How many rounds.
    pub rounds: u64,
    /// Seed of the first; the next has the next number.
    pub seed: u64,
    /// What gets faults. The lab always has MariaDB and its writers.
    pub targets: Vec<Target>,
    /// Where the HTML timeline goes.
    pub timeline: PathBuf,
    /// Kinds of MariaDB faults to draw from.
    pub kinds: Vec<Kind>,
    /// Longest that the tier may take to be whole again.
    pub heal: Duration,
    /// Where logs of rounds that failed go.
    pub evidence: PathBuf,
    /// Set this to start no further round and stop the lab.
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
    /// Faults of Redis, SeaweedFS and the supervisors that began meanwhile.
    pub other_faults: Vec<String>,
    /// The longest pause of writes while two nodes and two supervisors lived, in milliseconds.
    pub pause_ms: Option<u64>,
    /// The next primary's apply time, as forecast before that pause, in milliseconds.
    pub forecast_ms: u64,
    /// From the end of the last fault until every node was healthy, or had only to apply, in milliseconds.
    pub healed_ms: Option<u64>,
    /// Writes that were acknowledged to the client process.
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
        if !self.other_faults.is_empty() {
            write!(f, "\n      {}", self.other_faults.join("; "))?;
        }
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
    /// Acknowledged SQL writes that were missing at the end of their lab.
    pub lost_later: usize,
    /// Faults and ledgers by target.
    pub totals: BTreeMap<Target, Totals>,
    /// Why the run ended early, such as a lab that did not start.
    pub error: Option<String>,
}

/// If recovery takes longer than this, evidence is collected at once: the cause is rarely visible after it has
/// recovered.
const SLOW: Duration = Duration::from_secs(30);

/// Runs the rounds and passes each finished one to `on_round`. The ledgers are checked and the timeline is written even
/// after a failure or [`Options::stop`]. Must not be called inside a runtime.
///
/// # Errors
/// If the timeline cannot be written.
pub fn run(binary: &Path, options: &Options, on_round: &mut dyn FnMut(&Round)) -> Result<Tally> {
    let write = |page: String| {
        let made = options.timeline.parent().map_or(Ok(()), fs::create_dir_all);
        made.and_then(|()| fs::write(&options.timeline, page))
            .with_context(|| format!("writing {}", options.timeline.display()))
    };
    // A wrong path fails now, and an earlier run's page is not mistaken for this one's.
    write("This chaos run has not finished.".to_owned())?;
    let (mut tally, timeline) = (Tally::default(), Arc::new(Timeline::new()));
    tally.error = rounds(binary, options, &timeline, &mut tally, on_round)
        .err()
        .map(|error| format!("{error:#}"));
    let record = timeline.record();
    let page = Page {
        record: &record,
        rounds: &tally.rounds,
        planned: options.rounds,
        error: tally.error.clone(),
    };
    write(page.to_string())?;
    tally.totals.clone_from(&record.totals);
    Ok(tally)
}

fn rounds(
    binary: &Path,
    options: &Options,
    timeline: &Arc<Timeline>,
    tally: &mut Tally,
    on_round: &mut dyn FnMut(&Round),
) -> Result<()> {
    let (mut kept, mut is_notable) = (None, false);
    for number in 1..=options.rounds {
        let mut stage = match kept.take() {
            Some(stage) => stage,
            None if options.stop.load(Ordering::Relaxed) => break,
            None => Stage::set(binary, options, timeline).context("starting a lab")?,
        };
        let mut round = round(&mut stage, options, number)?;
        stage.injectors.iter().for_each(|injector| injector.report(&mut round));
        stage.collect_events();
        let is_last = round.failed() || number == options.rounds || options.stop.load(Ordering::Relaxed);
        if is_last {
            tally.lost_later += stage.close(&mut round);
        }
        on_round(&round);
        is_notable |= !round.findings.is_empty() || round.healed_ms > Some(millis(SLOW));
        // A lab's logs cover all its rounds.
        if is_last && std::mem::take(&mut is_notable) {
            keep_evidence(&stage.lab, &evidence(options, &round));
        }
        tally.rounds.push(round);
        kept = (!is_last).then_some(stage);
    }
    Ok(())
}

fn round(stage: &mut Stage, options: &Options, number: u64) -> Result<Round> {
    let seed = options.seed.saturating_add(number - 1);
    let (kind, steps) = draw(seed, &options.kinds).context("no kind of fault to draw from")?;
    let mut round = Round {
        seed,
        kind,
        faults: Vec::new(),
        other_faults: Vec::new(),
        pause_ms: None,
        forecast_ms: 0,
        healed_ms: None,
        acknowledged: 0,
        findings: Vec::new(),
    };
    if let Err(error) = strike::prepare(&stage.lab, kind).and_then(|()| stage.clerk.begin(number)) {
        round.findings.push(Finding::Failed(format!("{error:#}")));
        return Ok(round);
    }
    let watch = Watch::start(&stage.api);
    if let Err(error) = disturb(stage, options, &steps, &mut round) {
        round.findings.push(Finding::Failed(format!("{error:#}")));
    }
    let polls = watch.finish()?;
    let account = match stage.clerk.end() {
        Ok(account) => account,
        // A long run does not end with its second program; the round has failed.
        Err(error) => {
            round.findings.push(Finding::NotCompared(format!("{error:#}")));
            return Ok(round);
        }
    };
    stage.timeline.clients(Target::Mariadb, &account.spans);
    let verdict = judge(&account, &polls);
    round.acknowledged = account.acknowledged;
    round.pause_ms = Some(millis(verdict.pause));
    round.forecast_ms = millis(verdict.forecast);
    round.findings.extend(verdict.findings);
    Ok(round)
}

/// Injects the round's faults, and waits until MariaDB and the supervisors have recovered.
fn disturb(stage: &Stage, options: &Options, steps: &[Step], round: &mut Round) -> Result<()> {
    let Stage { lab, api, timeline, .. } = stage;
    let (seed, leader) = (round.seed, supervisors::await_voters(api, options.heal)?);
    stage.injectors.iter().for_each(|injector| injector.begin(seed));
    let (began, strikes) = (Clock.now(), options.targets.contains(&Target::Mariadb));
    let struck = strike::strike(lab, api, if strikes { steps } else { &[] }, &mut |fault| {
        round.faults.push(fault);
    });
    let over = Clock.now();
    let of_supervisors = if options.targets.contains(&Target::Supervisors) {
        supervisors::disturb(api, &mut Target::Supervisors.rng(seed), &leader)
    } else {
        Ok(None)
    };
    let healed = wait_whole(api, options.heal.min(SLOW)).or_else(|_| {
        keep_evidence(lab, &evidence(options, round).join("slow"));
        wait_whole(api, options.heal.saturating_sub(SLOW))
    });
    round.healed_ms = healed.is_ok().then(|| millis(Clock.now().since(over)));
    if healed.and_then(|()| wait_caught_up(api)).is_err() {
        round.findings.push(Finding::NeedsPerson(who(lab)));
    }
    if strikes {
        timeline.fault(
            Target::Mariadb,
            began,
            format!("{} (seed {seed})", round.faults.join(", then ")),
        );
    }
    if let Some(fault) = of_supervisors? {
        let formed = supervisors::await_voters(api, options.heal);
        timeline.fault(Target::Supervisors, over, format!("{fault} (seed {seed})"));
        round.other_faults.push(format!("supervisors, {fault}"));
        formed?;
    }
    // Further faults could interrupt a long repair again and again.
    let awaited = stage.injectors.iter().filter(|it| !strikes || it.is_overdue());
    awaited.for_each(Injector::await_idle);
    // Ctrl-C also ends the clients that inject faults.
    if options.stop.load(Ordering::Relaxed) {
        Ok(())
    } else {
        struck
    }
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

/// A failure here must not keep the ledgers from being checked.
fn keep_evidence(lab: &Lab, folder: &Path) {
    if let Err(error) = copy_logs(lab, folder) {
        crate::bench::progress(&format!("cannot keep the logs in {}: {error:#}", folder.display()));
    }
}

/// Saves the logs and the output of the operator commands.
fn copy_logs(lab: &Lab, folder: &Path) -> Result<()> {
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
