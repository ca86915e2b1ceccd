//! One round: install a site, inject a fault, wait until the status is healthy, cut off a host, and read everything back.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use serde::Serialize;

use super::draw::{Draw, Fault};
use super::drill;
use super::judge::{Misreport, is_redis_tail, misreport, outages};
use super::load::{Load, Writer};
use super::site::Site;
use super::strike;
use super::watch::Watch;
use crate::keys::{self, Engine};

/// An outage after the cut that lasts longer is reported.
const RECOVERY_TARGET: Duration = Duration::from_secs(30);
/// A shard can fail over for the fault, and again for the cut.
const FAILOVERS: usize = 2;

/// What to run.
#[derive(Debug)]
pub struct Options {
    /// The faults to draw from.
    pub faults: Vec<Fault>,
    /// The longest wait for writes, and for a healthy status.
    pub heal: Duration,
    /// Receives each round's timeline, and its logs if it failed or recovered slowly.
    pub evidence: PathBuf,
}

/// The result of a round.
#[derive(Debug, Serialize)]
pub struct Round {
    seed: u64,
    draw: Draw,
    /// Each engine's longest outage before the cut.
    pub during_fault: BTreeMap<String, Duration>,
    /// Each engine's longest outage after the cut.
    pub after_cut: BTreeMap<String, Duration>,
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// How many of them Redis lost with its asynchronous tail.
    pub redis_tail: usize,
    /// Why the round failed; empty if it passed.
    pub failures: Vec<String>,
}

/// A round's course so far.
#[derive(Default)]
struct Course {
    evidence: PathBuf,
    blamed: Vec<String>,
    /// The steps, with their times.
    steps: Vec<(Moment, &'static str)>,
    cut_at: Option<Moment>,
}

/// Runs one round. The process must have [its own namespaces](super::enter_namespaces), and no runtime.
///
/// # Errors
/// If the round cannot start, or its evidence cannot be saved.
pub fn run(binary: &Path, seed: u64, options: &Options) -> Result<Round> {
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let draw = Draw::of(seed, &options.faults).context("no fault to draw from")?;
    let evidence = options.evidence.join(format!("{}-{seed}", draw.fault));
    fs::create_dir_all(&evidence)?;
    let mut site = Site::new(binary, strike::needs_faulty_disk(draw.fault))?;
    let mut round = Round {
        seed,
        draw,
        during_fault: BTreeMap::new(),
        after_cut: BTreeMap::new(),
        acknowledged: 0,
        redis_tail: 0,
        failures: Vec::new(),
    };
    if let Err(error) = round.play(&mut site, options.heal, &evidence) {
        round.failures.push(format!("{error:#}"));
    }
    if !round.failures.is_empty() || round.slow_recoveries().next().is_some() {
        site.save_logs(&evidence)?;
    }
    Ok(round)
}

impl Round {
    /// The engines whose outage after the cut lasted over 30 s.
    pub fn slow_recoveries(&self) -> impl Iterator<Item = (&String, &Duration)> {
        self.after_cut.iter().filter(|(_, outage)| **outage > RECOVERY_TARGET)
    }

    fn play(&mut self, site: &mut Site, heal: Duration, evidence: &Path) -> Result<()> {
        let settings = if self.draw.is_lossless { "lossless" } else { "default" };
        site.run(&format!("generate {settings}"))?;
        strike::prepare(site, &self.draw)?;
        site.run("start")?;
        let (access, watch, mut course) = (site.access()?, Watch::new(site.operator.clone()), Course::default());
        evidence.clone_into(&mut course.evidence);
        let load = Load::new(access.clone());
        let result = thread::scope(|scope| {
            let _polling = watch.poll_in(scope);
            watch.await_healthy(heal).context("after the installation")?;
            keys::prepare(&access)?;
            let _writing = load.write_in(scope);
            load.await_writes(heal)?;
            self.disturb(site, (&load, &watch), heal, &mut course)
        });
        fs::write(evidence.join("timeline"), timeline(&load, &watch, &course)?)?;
        load.writers
            .iter()
            .for_each(|writer| self.judge(writer, &watch, &course));
        result?;
        // The host is still cut off, so its disk cannot hide a write that only it had.
        load.writers.iter().try_for_each(|writer| self.verify(&load, writer))
    }

    fn disturb(
        &mut self,
        site: &mut Site,
        (load, watch): (&Load, &Watch),
        heal: Duration,
        course: &mut Course,
    ) -> Result<()> {
        course.steps.push((Clock.now(), "fault"));
        course.blamed = strike::inject(site, &self.draw, load, heal)?;
        if strike::must_be_reported(self.draw.fault) && !watch.has_named(&names(&course.blamed)) {
            let hosts = course.blamed.join(" or ");
            self.failures
                .push(format!("the status did not name {hosts} at the end of the fault"));
        }
        site.save_reports(&course.evidence.join("during-the-fault"))?;
        // The operator repairs only what the status reports.
        if !watch.is_healthy() {
            course.steps.push((Clock.now(), "repair"));
            strike::repair(site, &self.draw)?;
            watch.await_healthy(heal).context("after the fault")?;
        }
        let (continuing, view) = drill::forecast(site, self.draw.cut)?;
        if continuing.len() < drill::SERVICES.len() {
            let forecast = view.forecast;
            self.failures
                .push(format!("the status was healthy, but the forecast was {forecast:?}"));
        }
        course.cut_at = Some(Clock.now());
        course.steps.push((Clock.now(), "cut"));
        site.run(&format!("unplug {}", self.draw.cut))?;
        load.await_writes(heal).context("after the cut")?;
        self.failures
            .extend(drill::check_report(site, load, course.steps[0].0)?);
        site.save_reports(&course.evidence.join("after-the-cut"))
    }

    fn judge(&mut self, writer: &Writer, watch: &Watch, course: &Course) {
        let (engine, begun) = (format!("{:?}", writer.engine), course.steps.first().map(|step| step.0));
        for outage in outages(&writer.attempts()) {
            let length = outage.end.since(outage.start);
            let is_after_cut = course.cut_at.is_some_and(|cut| outage.end > cut);
            let is_before_fault = begun.is_none_or(|fault| outage.end < fault);
            let (longest, hosts) = if is_after_cut {
                (&mut self.after_cut, vec![self.draw.cut.to_owned()])
            } else {
                (&mut self.during_fault, course.blamed.clone())
            };
            let longest = longest.entry(engine.clone()).or_default();
            *longest = length.max(*longest);
            let said = match misreport(&outage, &watch.polls(), &names(&hosts)) {
                None => continue,
                // No host is to blame for overload, or when a new site's first uploads wait for volumes.
                Some(Misreport::WrongHost) if is_before_fault || hosts.is_empty() => continue,
                Some(Misreport::Healthy(after)) => format!("was healthy after {after:.1?}"),
                Some(Misreport::WrongHost) => format!("did not name {}", hosts.join(" or ")),
            };
            let at = outage.start.since(begun.unwrap_or(outage.start));
            self.failures.push(format!(
                "{engine} ({}) had an outage of {length:.1?} at {at:.1?}, and the status {said}",
                writer.name
            ));
        }
    }

    fn verify(&mut self, load: &Load, writer: &Writer) -> Result<()> {
        let missing = load.missing(writer)?;
        let attempts = writer.attempts();
        self.acknowledged += attempts.iter().filter(|it| it.error.is_none()).count();
        let has_tail = writer.engine == Engine::Redis && !self.draw.is_lossless;
        if has_tail && is_redis_tail(&attempts, &missing, FAILOVERS) {
            self.redis_tail += missing.len();
        } else if !missing.is_empty() {
            let Writer { engine, name, .. } = writer;
            self.failures
                .push(format!("{engine:?} ({name}) lost the writes {missing:?}"));
        }
        Ok(())
    }
}

/// The hosts' names and addresses.
fn names(hosts: &[String]) -> Vec<String> {
    Vec::from_iter(
        hosts
            .iter()
            .flat_map(|host| [host.clone(), host.replace("db", "10.0.0.")]),
    )
}

/// The steps, the outages and the changes of the status, in seconds since the fault.
fn timeline(load: &Load, watch: &Watch, course: &Course) -> Result<String> {
    let mut lines = Vec::from_iter(course.steps.iter().map(|(at, step)| (*at, format!("== {step}"))));
    let begun = lines.first().map_or_else(|| Clock.now(), |line| line.0);
    for writer in &load.writers {
        let attempts = writer.attempts();
        for Range { start, end } in outages(&attempts) {
            let within = attempts.iter().filter(|it| (start..end).contains(&it.begun));
            let errors = Vec::from_iter(within.filter_map(|it| it.error.as_deref()));
            let (name, first) = (writer.name, errors.first().unwrap_or(&""));
            let text = format!(
                "-- {name}: outage of {:.1?}, {} errors {first:.300}",
                end.since(start),
                errors.len()
            );
            lines.push((start, text));
        }
    }
    let polls = watch.polls();
    for same in polls.chunk_by(|a, b| (a.is_healthy, &a.causes) == (b.is_healthy, &b.causes)) {
        let state = if same[0].is_healthy { "healthy" } else { "not healthy" };
        lines.push((same[0].answered, format!("{state}: {}", same[0].causes)));
    }
    lines.sort();
    let mut text = String::new();
    for (at, line) in lines {
        let seconds = at.since(begun).as_secs_f64() - begun.since(at).as_secs_f64();
        writeln!(text, "{seconds:6.1} {line}")?;
    }
    Ok(text)
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, draw, .. } = self;
        let verdict = if self.failures.is_empty() { "ok" } else { "FAILED" };
        write!(
            f,
            "seed {seed:<6} {:<14} {verdict:<6} on {}{}: outages {:.1?}; {} cut off: {:.1?}; {} writes, {} in Redis's tail",
            draw.fault,
            draw.host,
            if draw.is_lossless { ", lossless Redis" } else { "" },
            self.during_fault,
            draw.cut,
            self.after_cut,
            self.acknowledged,
            self.redis_tail
        )?;
        for (engine, outage) in self.slow_recoveries() {
            write!(
                f,
                "\n      {engine} took {outage:.1?} to recover, over {RECOVERY_TARGET:?}"
            )?;
        }
        for failure in &self.failures {
            write!(f, "\n      {failure}")?;
        }
        if !self.failures.is_empty() {
            write!(
                f,
                "\n      repeat it: make chaos ROUNDS=1 SEED={seed} FAULTS={}",
                draw.fault
            )?;
        }
        Ok(())
    }
}
