//! `make bench-router`: what the router costs beside HAProxy and beside nothing, as one table and as JSON.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, ValueEnum};
use quorate_chaos::bench::router::{self, Load, Mode, PathName, Plan, Stage};
use quorate_chaos::bench::{Program, Report, progress};
use quorate_chaos::lab::Lab;

/// Measures every path to a server in the same rounds, on real servers.
#[derive(Debug, Parser)]
struct Arguments {
    /// Measure only these.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Compare only these paths.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = PathName::ALL)]
    paths: Vec<PathName>,
    /// What sysbench does; the first load is run with prepared statements too.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Load::ALL)]
    loads: Vec<Load>,
    /// Connections at a time.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64])]
    connections: Vec<usize>,
    /// Rounds.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// How long sysbench runs on one path in one round.
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Added median of the smallest statements.
    Latency,
    /// sysbench: CPU per query, throughput.
    Sysbench,
    /// sysbench's read-write transactions through router and agent, relative to the primary's socket.
    ReadWrite,
    /// Throughput at the default read consistency level, relative to `session`.
    Consistency,
    /// Heavy reads on three servers with equal CPU quotas, relative to the primary alone. Needs root; runs only if named.
    ScaleOut,
    /// A result of 1 GiB.
    Bulk,
    /// Ten thousand idle sessions.
    Idle,
    /// Failovers under 64 connections.
    Failover,
    /// Failovers under five thousand connections that all write at once.
    Storm,
}

impl Arguments {
    fn wants(&self, part: Part) -> bool {
        self.only.is_empty() || self.only.contains(&part)
    }

    fn plan(&self) -> Plan {
        let mut loads: Vec<(Load, Mode)> = self.loads.iter().map(|load| (*load, Mode::Text)).collect();
        if let Some(first) = self.loads.first() {
            loads.insert(1, (*first, Mode::Prepared));
        }
        Plan {
            loads,
            connections: self.connections.clone(),
            rounds: self.rounds,
            seconds: self.seconds,
        }
    }
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    arguments.program.run("router.json", async |binary, report| {
        measure(&arguments, binary, report).await
    })
}

async fn measure(arguments: &Arguments, binary: &Path, report: &mut Report) -> Result<bool> {
    progress("booting the lab …");
    let lab = Lab::up(binary)?;
    let mut stage = Stage::set(&lab, &arguments.paths).await?;
    if arguments.wants(Part::Latency) {
        progress("sending the smallest statements; median of each path:");
        let figures = router::added_latency(&stage, &arguments.connections, arguments.rounds, progress)?;
        report.figures.extend(figures);
    }
    if arguments.wants(Part::Sysbench) {
        progress("running sysbench; mean latency and CPU per query of each path:");
        let figures = router::cpu_per_query(&mut stage, &arguments.plan(), progress)?;
        report.figures.extend(figures);
    }
    if arguments.wants(Part::ReadWrite) {
        progress("running read-write transactions through the router and on the primary's socket:");
        report
            .figures
            .extend(router::read_write_cost(&stage, &arguments.plan(), progress)?);
    }
    if arguments.wants(Part::Consistency) {
        progress("reading beside writers; queries at each consistency level:");
        report
            .figures
            .extend(router::consistency_cost(&stage, &arguments.plan(), progress)?);
    }
    if arguments.only.contains(&Part::ScaleOut) {
        progress("reading heavily with a CPU quota for each server:");
        report
            .figures
            .extend(router::scale_out(&stage, &arguments.plan(), progress).await?);
    }
    if arguments.wants(Part::Bulk) {
        progress("fetching a gibibyte on each path:");
        report
            .figures
            .extend(router::bulk_rate(&stage, arguments.rounds, progress)?);
    }
    if arguments.wants(Part::Idle) {
        progress("opening ten thousand sessions …");
        report.figures.extend(router::idle_sessions(&stage, progress)?);
    }
    if arguments.wants(Part::Failover) {
        progress("killing the primary under load …");
        let figures = router::failovers(&stage, arguments.rounds, progress).await?;
        report.figures.extend(figures);
    }
    if arguments.wants(Part::Storm) {
        progress("killing the primary, and then five thousand clients write …");
        report
            .figures
            .extend(router::storms(&stage, arguments.rounds, progress)?);
    }
    Ok(true)
}
