//! `make bench`: every claimed figure as one table, and as JSON.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, ValueEnum};
use quorate_chaos::bench::{self, FaultRun, Figure, Program, Report, Unit, progress};
use quorate_chaos::lab::Lab;

/// Measures write gaps and overheads on real servers.
#[derive(Debug, Parser)]
struct Arguments {
    /// Measure only these.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Rounds of SIGKILL; freezes and switchovers do a third.
    #[arg(long, default_value_t = 30)]
    rounds: u64,
    /// How many routers `--only routers` links to one supervisor.
    #[arg(long, default_value_t = 10_000)]
    routers: usize,
    /// How long `--only stalls` starves the machine.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    #[command(flatten)]
    program: Program,
}

impl Arguments {
    fn wants(&self, part: Part) -> bool {
        self.only.is_empty() || self.only.contains(&part)
    }

    const fn third(&self) -> u64 {
        self.rounds.div_ceil(3)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Floor,
    Kill,
    Freeze,
    Switchover,
    /// Two clusters under the same supervisors: one primary is killed, then both at once.
    Double,
    /// Ten thousand routers that follow one supervisor. Needs as many open files, and 2 GiB of memory.
    Routers,
    Supervisors,
    Door,
    Idle,
    Size,
    /// Needless failovers while the machine is short of CPU and disk bandwidth. It is slow, so it runs only if
    /// selected.
    Stalls,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    arguments.program.run("failover.json", async |binary, report| {
        measure(&arguments, binary, report).await
    })
}

/// Fills the report; whether no acknowledged write was lost.
async fn measure(arguments: &Arguments, binary: &Path, report: &mut Report) -> Result<bool> {
    let wants = |part| arguments.wants(part);
    let third = arguments.third();
    let mut clean = true;
    if wants(Part::Size) {
        #[expect(clippy::cast_precision_loss, reason = "file sizes are far below 2^52")]
        let size = std::fs::metadata(binary)?.len() as f64 / f64::from(1 << 20);
        report
            .figures
            .extend(Figure::of("binary size", Unit::Mebibytes, vec![size], &[("max", 40.0)]));
    }
    if wants(Part::Floor) {
        progress(&format!("promoting by hand {third} times …"));
        let gaps = bench::by_hand(third).await?;
        report.figures.extend(Figure::of_gaps(
            "by hand: kill, apply, repoint, open, first write",
            &gaps,
            &[],
        ));
    }
    if [Part::Idle, Part::Door, Part::Kill, Part::Freeze, Part::Switchover]
        .into_iter()
        .any(wants)
    {
        progress("booting the lab …");
        let lab = Lab::up(binary)?;
        clean = on_lab(&lab, arguments, report).await?;
    }
    if wants(Part::Double) {
        clean &= doubles(binary, arguments.rounds, report).await?;
    }
    if wants(Part::Routers) {
        clean &= routers(binary, arguments.routers, arguments.third(), report).await?;
    }
    if wants(Part::Supervisors) {
        progress("killing every supervisor …");
        let lab = Lab::up_with(binary, &["--restart-delay", "never"])?;
        let gap = bench::without_supervisors(&lab, 3001).await?;
        report
            .figures
            .extend(Figure::of_gaps("longest pause: all supervisors killed", &[gap], &[]));
    }
    if arguments.only.contains(&Part::Stalls) {
        clean &= stalls(binary, arguments.minutes, report).await?;
    }
    Ok(clean)
}

async fn doubles(binary: &Path, rounds: u64, report: &mut Report) -> Result<bool> {
    progress(&format!(
        "killing one primary of two clusters, then both at once, {rounds} times …"
    ));
    let lab = Lab::up_with(binary, &["--cluster", "main", "--cluster", "billing"])?;
    let shared = bench::double_kills([(&lab, "main"), (&lab, "billing")], rounds, 5001).await?;
    drop(lab);
    // Two concurrent failovers compete for this machine's cores and disk in any case. This run separates that cost from
    // the cost of a shared quorum.
    progress("the same with a quorum for each cluster …");
    let labs = [Lab::up(binary)?, Lab::up(binary)?];
    let apart = bench::double_kills([(&labs[0], "lab"), (&labs[1], "lab")], rounds, 5001).await?;
    let mut clean = true;
    for (quorums, run) in [("one quorum", shared), ("two quorums", apart)] {
        let lost: usize = run.losses.iter().map(|loss| loss.lost.len()).sum();
        let written: usize = run.losses.iter().map(|loss| loss.acknowledged).sum();
        progress(&format!("  {quorums}: {written} acknowledged, {lost} lost"));
        for (killed, gaps) in [("one of two primaries", &run.alone), ("both primaries", &run.together)] {
            report
                .figures
                .extend(Figure::of_gaps(&format!("write gap, {quorums}: {killed}"), gaps, &[]));
        }
        clean &= lost == 0;
    }
    Ok(clean)
}

async fn routers(binary: &Path, count: usize, rounds: u64, report: &mut Report) -> Result<bool> {
    quorate_api::files::raise_file_limit();
    let lab = Lab::up(binary)?;
    progress(&format!("killing the primary {rounds} times with one router …"));
    let alone = bench::kills(&lab, rounds, 6001).await?;
    let mut clean = add(report, "write gap: SIGKILL, 1 router", &alone, &[]);
    progress(&format!("linking {count} routers to one supervisor …"));
    let run = bench::push(&lab, count, rounds).await?;
    clean &= add(report, &format!("write gap: SIGKILL, {count} routers"), &run.kills, &[]);
    let name = format!("{count} routers learn of a new primary, first to last");
    report
        .figures
        .extend(Figure::of_gaps(&name, &run.spread, &[("p50", 200.0)]));
    let cores = run.cores.iter().map(|part| part * 100.0).collect();
    report.figures.extend(Figure::of(
        "its supervisor meanwhile: cpu",
        Unit::PercentOfCore,
        cores,
        &[("p50", 100.0)],
    ));
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    let resident = run.resident_kib as f64 / 1024.0;
    report.figures.extend(Figure::of(
        "its supervisor: resident",
        Unit::Mebibytes,
        vec![resident],
        &[],
    ));
    Ok(clean)
}

async fn stalls(binary: &Path, minutes: u64, report: &mut Report) -> Result<bool> {
    progress(&format!("starving the machine for {minutes} minutes …"));
    let lab = Lab::up(binary)?;
    let time = std::time::Duration::from_secs(minutes.saturating_mul(60));
    let run = bench::stalls(&lab, time, 4001).await?;
    #[expect(clippy::cast_precision_loss, reason = "a few at most")]
    let failovers = run.failovers.len() as f64;
    let name = format!("failovers in {minutes} minutes of CPU and disk stalls");
    report
        .figures
        .extend(Figure::of(&name, Unit::Count, vec![failovers], &[("max", 0.0)]));
    let name = "longest pause of writes in CPU and disk stalls";
    report.figures.extend(Figure::of_gaps(name, &[run.gap], &[]));
    progress(&format!("  {} acknowledged writes lost", run.lost));
    Ok(run.lost == 0)
}

/// The figures that share one lab; whether no acknowledged write was lost.
async fn on_lab(lab: &Lab, arguments: &Arguments, report: &mut Report) -> Result<bool> {
    let third = arguments.third();
    let wants = |part| arguments.wants(part);
    let mut clean = true;
    if wants(Part::Idle) {
        lab.wait_healthy(std::time::Duration::from_secs(60))?;
        progress("watching the idle lab for ten seconds …");
        report.figures.extend(bench::idle_costs(lab).await?);
    }
    if wants(Part::Door) {
        progress("measuring the door …");
        report.figures.extend(bench::door_overhead(lab).await?);
    }
    if wants(Part::Kill) {
        progress(&format!("killing the primary {} times …", arguments.rounds));
        let run = bench::kills(lab, arguments.rounds, 1).await?;
        clean &= add(
            report,
            "write gap: SIGKILL of the primary",
            &run,
            &[("p50", 300.0), ("p99", 1000.0)],
        );
    }
    if wants(Part::Freeze) {
        progress(&format!("freezing the primary {third} times …"));
        let run = bench::freezes(lab, third, 1001).await?;
        clean &= add(
            report,
            "write gap: SIGSTOP of agent and server",
            &run,
            &[("p99", 2500.0)],
        );
    }
    if wants(Part::Switchover) {
        progress(&format!("switching over {third} times …"));
        let run = bench::switchovers(lab, third, 2001).await?;
        clean &= add(report, "write gap: switchover", &run, &[("p99", 500.0)]);
    }
    Ok(clean)
}

fn add(report: &mut Report, name: &str, run: &FaultRun, targets: &[(&'static str, f64)]) -> bool {
    progress(&format!(
        "  {} acknowledged, {} lost, {} phantoms, {} redials",
        run.loss.acknowledged,
        run.loss.lost.len(),
        run.loss.phantoms.len(),
        run.redials
    ));
    report.figures.extend(Figure::of_gaps(name, &run.gaps, targets));
    #[expect(clippy::cast_precision_loss, reason = "counts of lost writes are small")]
    let lost = run.loss.lost.len() as f64;
    report.figures.extend(Figure::of(
        &format!("{name}: acknowledged writes lost"),
        Unit::Count,
        vec![lost],
        &[("max", 0.0)],
    ));
    run.loss.lost.is_empty() && run.loss.phantoms.is_empty()
}
