//! `make bench-redis`: what the Redis router costs beside other proxies, and how long masters are missed, as one table and as JSON.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::{Parser, ValueEnum};
use quorate_chaos::bench::redis::{Fault, Stage, durability, loads, memory, outages, paced, scale, stalls, unaided};
use quorate_chaos::bench::{Program, progress};
use quorate_chaos::lab::Lab;

/// Measures every path to Redis in the same rounds, on real servers.
#[derive(Debug, Parser)]
struct Arguments {
    /// Measure only these.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Rounds.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// How long `--only stalls` lasts.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// redis-benchmark: latency, throughput, CPU.
    Load,
    /// The throughput of `durability: replicated`.
    Durability,
    /// The router's memory with a slow reader, and with idle clients.
    Memory,
    /// Servers that are slow but alive; only if it is named.
    Stalls,
    /// Masters that are killed and frozen under load.
    Outage,
    /// The same for servers without an agent, new addresses, and Redis alone.
    Unaided,
    /// One poll of a thousand simulated nodes.
    Scale,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let wants = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    arguments.program.run("redis.json", async |binary, report| {
        if wants(Part::Scale) {
            report.figures.extend(scale()?);
        }
        if wants(Part::Durability) {
            progress("comparing replicated and asynchronous writes …");
            report.figures.extend(durability(binary, arguments.rounds)?);
        }
        if wants(Part::Unaided) {
            progress("losing servers that have no agent …");
            report.figures.extend(unaided(binary, arguments.rounds, progress)?);
        }
        if ![Part::Memory, Part::Load, Part::Stalls, Part::Outage]
            .into_iter()
            .any(wants)
        {
            return Ok(true);
        }
        progress("booting the lab …");
        let lab = Lab::up_with(binary, &["--redis", "6", "--restart-delay", "1s"])?;
        if wants(Part::Memory) {
            progress("reading 1 GB slowly, and connecting idle clients …");
            report.figures.extend(memory(&lab)?);
        }
        if wants(Part::Load) {
            let stage = Stage::set(&lab, progress)?;
            progress("running redis-benchmark; the last round of each path:");
            report.figures.extend(loads(&stage, arguments.rounds, progress)?);
            progress("sending at a fixed rate …");
            report.figures.extend(paced(&stage, arguments.rounds)?);
        }
        if arguments.only.contains(&Part::Stalls) {
            progress(&format!("stalling servers for {} min …", arguments.minutes));
            let time = Duration::from_secs(60 * arguments.minutes);
            report.figures.extend(stalls(&lab, time, progress)?);
        }
        if wants(Part::Outage) {
            progress("losing masters under load …");
            for fault in [Fault::Kill(1), Fault::Freeze, Fault::Kill(2), Fault::Kill(3)] {
                report.figures.extend(outages(&lab, fault, arguments.rounds, progress)?);
            }
        }
        Ok(true)
    })
}
