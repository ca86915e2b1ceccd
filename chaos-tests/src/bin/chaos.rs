//! `make chaos`: random, seeded faults on real servers, round after round.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{Parser, ValueEnum as _};
use quorate_api::clock::Clock;
use quorate_chaos::bench::{Figure, Program, Report, Unit, backup_speed, interrupted, progress};
use quorate_chaos::chaos::{self, Kind, LATER, Options, Tally, Target};
use quorate_chaos::hosts;
use quorate_chaos::lab::binary;

/// Injects random faults into a lab of real servers under write load, and checks that it recovers without losing data.
#[derive(Debug, Parser)]
struct Arguments {
    /// How many rounds [default: 20, or 5 with --against]
    #[arg(long)]
    rounds: Option<u64>,
    /// Inject faults only into these, separated by commas [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    targets: Vec<Target>,
    /// Directory for timeline.html and the logs of rounds with findings [default: `chaos` in the target directory]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Instead of random faults, compare the failover gaps of all engines with those of this `quorate`.
    #[arg(long, value_name = "BINARY", conflicts_with_all = ["targets", "only", "without"])]
    against: Option<PathBuf>,
    /// Instead of random faults, benchmark backup and restore of this many MiB.
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(10..), conflicts_with_all = ["against", "targets", "only", "without"])]
    bench_backup: Option<u32>,
    /// Instead of other faults, cut the power of one host or of all, with the loss of unsynced data. Needs root.
    #[arg(long, conflicts_with_all = ["against", "bench_backup", "targets", "only", "without"])]
    power_cuts: bool,
    /// Instead of a lab, install a site on hosts with their own addresses and disks, and inject grey faults. Needs root.
    #[arg(long, conflicts_with_all = ["power_cuts", "against", "bench_backup", "targets", "only", "without"])]
    hosts: bool,
    /// Only these faults of hosts, separated by commas.
    #[arg(long, value_enum, value_delimiter = ',', requires = "hosts")]
    faults: Vec<hosts::Fault>,
    /// Seed of the first round; the next has the next number [default: of the time of day]
    #[arg(long)]
    seed: Option<u64>,
    /// Only these kinds of MariaDB faults, separated by commas.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Kind>,
    /// Without these kinds.
    #[arg(long, value_enum, value_delimiter = ',')]
    without: Vec<Kind>,
    /// Longest that the tier may take to be whole again, in seconds. The fence of a flapping host lasts five minutes.
    #[arg(long, default_value_t = 120, default_value_if("hosts", "true", "420"))]
    heal: u64,
    /// Be the second program, on the lab in this folder.
    #[arg(long, hide = true)]
    ledger: Option<PathBuf>,
    #[command(flatten)]
    program: Program,
}

impl Arguments {
    fn output(&self) -> Result<PathBuf> {
        let default = binary()?
            .parent()
            .context("this program has no folder")?
            .join("../chaos");
        Ok(self.output.clone().unwrap_or(default))
    }

    fn seed(&self) -> u64 {
        self.seed.unwrap_or_else(|| Clock.unix().0 / 1000 % 1_000_000)
    }

    fn kinds(&self) -> Vec<Kind> {
        let is_selected = |kind: &Kind| self.only.contains(kind);
        let later = |kind: &Kind| LATER.iter().any(|(later, _)| later == kind);
        Kind::value_variants()
            .iter()
            .filter(|kind| is_selected(kind) || (self.only.is_empty() && !later(kind)))
            .filter(|kind| !self.without.contains(kind))
            .copied()
            .collect()
    }
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    if let Some(lab) = &arguments.ledger {
        chaos::serve(&binary()?, lab)?;
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.hosts {
        hosts::enter_namespaces()?;
        return arguments.program.run("hosts.json", async |binary, report| {
            on_hosts(&arguments, binary, report)
        });
    }
    if arguments.power_cuts {
        quorate_testkit::enter_mount_namespace()?;
        let first = arguments.seed();
        let options = quorate_chaos::power::Options {
            seeds: first..first + arguments.rounds.unwrap_or(20),
            heal: Duration::from_secs(arguments.heal),
            evidence: arguments.output()?.join("power"),
        };
        return arguments.program.run("power.json", async |binary, _| {
            let stop = interrupted("finishing this round, then checking the ledgers …")?;
            outside_runtime(|| quorate_chaos::power::run(binary, &options, &stop)).map(|()| true)
        });
    }
    if let Some(mib) = arguments.bench_backup {
        return arguments.program.run("backup.json", async |binary, report| {
            let stop = interrupted("stopping after this step …")?;
            outside_runtime(|| backup_speed(binary, mib, &stop, &mut report.figures))?;
            Ok(true)
        });
    }
    if let Some(baseline) = &arguments.against {
        let (rounds, heal) = (arguments.rounds.unwrap_or(5), Duration::from_secs(arguments.heal));
        return arguments.program.run("gaps.json", async |binary, report| {
            report.figures = outside_runtime(|| chaos::compare_gaps(binary, baseline, rounds, heal))?;
            Ok(true)
        });
    }
    arguments
        .program
        .run("chaos.json", async |binary, report| measure(&arguments, binary, report))
}

/// The harness blocks on runtimes of its own.
fn outside_runtime<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| scope.spawn(work).join()).map_err(|_| anyhow!("the harness panicked"))?
}

/// Fills the report; whether every round passed.
fn on_hosts(arguments: &Arguments, binary: &Path, report: &mut Report) -> Result<bool> {
    let selected = Some(arguments.faults.clone()).filter(|faults| !faults.is_empty());
    let options = hosts::Options {
        faults: selected.unwrap_or_else(hosts::Fault::defaults),
        heal: Duration::from_secs(arguments.heal),
        evidence: arguments.output()?.join("hosts"),
    };
    let (first, stop) = (arguments.seed(), interrupted("finishing this round …")?);
    let mut rounds = Vec::new();
    for seed in (first..first + arguments.rounds.unwrap_or(20)).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let round = outside_runtime(|| hosts::run(binary, seed, &options))?;
        progress(&round.to_string());
        report.rounds.push(serde_json::to_value(&round)?);
        rounds.push(round);
    }
    let failed = rounds.iter().filter(|it| !it.failures.is_empty()).count();
    progress(&format!(
        "{} rounds, {failed} failed, {} recoveries over 30 s; timelines and logs: {}",
        rounds.len(),
        rounds.iter().flat_map(hosts::Round::slow_recoveries).count(),
        options.evidence.display()
    ));
    Ok(failed == 0)
}

/// Fills the report; whether nothing was lost and no node needs an operator.
fn measure(arguments: &Arguments, binary: &Path, report: &mut Report) -> Result<bool> {
    let kinds = arguments.kinds();
    ensure!(!kinds.is_empty(), "no kind of fault is left");
    let output = arguments.output()?;
    let mut targets = Target::value_variants().to_vec();
    targets.retain(|target| arguments.targets.is_empty() || arguments.targets.contains(target));
    let options = Options {
        rounds: arguments.rounds.unwrap_or(20),
        targets,
        timeline: output.join("timeline.html"),
        seed: arguments.seed(),
        kinds,
        heal: Duration::from_secs(arguments.heal),
        evidence: output,
        stop: interrupted("finishing this round, then checking the ledgers …")?,
    };
    progress(&format!("{} rounds from seed {}", options.rounds, options.seed));
    for (kind, why) in LATER.iter().filter(|(kind, _)| !options.kinds.contains(kind)) {
        progress(&format!("left out: {kind}, {why}"));
    }
    let tally = outside_runtime(|| chaos::run(binary, &options, &mut |round| progress(&round.to_string())))?;
    summarise(&tally, &options.kinds, report)?;
    progress(&format!("timeline: {}", options.timeline.display()));
    if let Some(error) = tally.error {
        bail!(error);
    }
    Ok(tally.lost_later == 0 && !tally.rounds.iter().any(chaos::Round::failed))
}

fn summarise(tally: &Tally, kinds: &[Kind], report: &mut Report) -> Result<()> {
    for kind in kinds {
        let of_kind = tally.rounds.iter().filter(|round| round.kind == *kind);
        let pauses: Vec<Duration> = of_kind
            .filter_map(|it| it.pause_ms)
            .map(Duration::from_millis)
            .collect();
        report
            .figures
            .extend(Figure::of_gaps(&format!("pause of writes: {kind}"), &pauses, &[]));
    }
    let healed: Vec<Duration> = tally
        .rounds
        .iter()
        .filter_map(|round| round.healed_ms)
        .map(Duration::from_millis)
        .collect();
    report
        .figures
        .extend(Figure::of_gaps("until every node is healthy again", &healed, &[]));
    let failed = tally.rounds.iter().filter(|round| round.failed()).count();
    let found = tally.rounds.iter().filter(|round| !round.findings.is_empty()).count();
    for (name, count) in [
        ("rounds with a loss or a node that needs a person", failed),
        ("acknowledged writes lost after their round", tally.lost_later),
    ] {
        let count = vec![f64::from(u32::try_from(count)?)];
        report
            .figures
            .extend(Figure::of(name, Unit::Count, count, &[("max", 0.0)]));
    }
    for (target, totals) in &tally.totals {
        let counts = [
            ("faults", totals.faults),
            ("acknowledged writes", totals.acknowledged),
            ("lost writes", totals.lost),
        ];
        let known = if *target == Target::Supervisors {
            1
        } else {
            counts.len() - usize::from(totals.unchecked)
        };
        for (name, count) in counts.into_iter().take(known) {
            let count = vec![f64::from(u32::try_from(count)?)];
            report
                .figures
                .extend(Figure::of(&format!("{target}: {name}"), Unit::Count, count, &[]));
        }
    }
    progress(&format!(
        "{} rounds, {} SQL writes acknowledged, {failed} failed, {} with other findings",
        tally.rounds.len(),
        tally.rounds.iter().map(|round| round.acknowledged).sum::<usize>(),
        found.saturating_sub(failed)
    ));
    report.rounds = tally
        .rounds
        .iter()
        .map(serde_json::to_value)
        .collect::<Result<_, _>>()?;
    Ok(())
}
