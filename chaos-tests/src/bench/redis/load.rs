//! `redis-benchmark` on every path: latency, throughput, and CPU of the process in the middle.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::peers::{Path, Stage};
use crate::bench::process::{cpu_ns, ticks};
use crate::bench::{Figure, Unit};

/// A load's concurrency and its performance target.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Connections.
    pub clients: u32,
    /// Commands sent together on each.
    pub pipeline: u32,
    /// Commands of one run.
    pub commands: u32,
    /// The most CPU per command, relative to nutcracker's.
    pub cpu_ratio_max: Option<f64>,
}

impl Load {
    /// What is measured.
    pub const ALL: [Self; 4] = [
        Self {
            clients: 1,
            pipeline: 1,
            commands: 5_000,
            cpu_ratio_max: None,
        },
        Self {
            clients: 50,
            pipeline: 1,
            commands: 100_000,
            cpu_ratio_max: Some(0.86),
        },
        Self {
            clients: 1,
            pipeline: 16,
            commands: 20_000,
            cpu_ratio_max: None,
        },
        Self {
            clients: 50,
            pipeline: 16,
            commands: 400_000,
            cpu_ratio_max: Some(0.29),
        },
    ];
}

/// Commands a second that one thread must carry with 50 connections and 16 commands together.
const RATE_LEAST: f64 = 100_000.0;
/// Each value, in bytes.
const VALUE: &str = "256";
/// Keys, so that all masters have some.
const KEYS: &str = "10000";

#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) rate: f64,
    median_us: f64,
    p99_ms: f64,
    cpu_us: Option<f64>,
    /// The kernel's share of that.
    in_kernel: Option<f64>,
}

/// Every load on every path, `rounds` times.
///
/// # Errors
/// If a path does not answer.
pub fn loads(stage: &Stage, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for test in ["set", "get"] {
        for load in Load::ALL {
            let mut all: BTreeMap<&str, Vec<Sample>> = BTreeMap::new();
            for round in 0..rounds {
                let mut paths = stage.paths.clone();
                let turn = round % paths.len();
                paths.rotate_left(turn);
                for path in &paths {
                    let sample = measure(path, test, load).with_context(|| format!("{test} on path {}", path.name))?;
                    all.entry(path.name).or_default().push(sample);
                }
            }
            let what = format!("{test}, {} conn, {} together", load.clients, load.pipeline);
            for (path, samples) in &all {
                let last = samples.last().context("no samples")?;
                let cpu = last
                    .cpu_us
                    .map_or_else(String::new, |cpu| format!(", {cpu:.2} µs CPU each"));
                progress(&format!(
                    "  {what}: {path} {:.0}/s, {:.0} µs{cpu}",
                    last.rate, last.median_us
                ));
            }
            figures.extend(compare(&what, load, &all));
        }
    }
    Ok(figures)
}

fn compare(what: &str, load: Load, all: &BTreeMap<&str, Vec<Sample>>) -> Vec<Figure> {
    let empty = Vec::new();
    let of = |path: &str| all.get(path).unwrap_or(&empty);
    let mut figures = Vec::new();
    for (path, samples) in all.iter().filter(|(path, _)| **path != "direct") {
        let cpu: Vec<f64> = samples.iter().filter_map(|sample| sample.cpu_us).collect();
        figures.extend(Figure::of(
            &format!("{what}: CPU each, {path}"),
            Unit::Microseconds,
            cpu,
            &[],
        ));
    }
    if let Some(max) = load.cpu_ratio_max {
        let pairs = of("router").iter().zip(of("nutcracker"));
        let ratios = pairs.filter_map(|(router, peer)| Some(router.cpu_us? / peer.cpu_us?));
        let name = format!("{what}: CPU each, router / nutcracker");
        figures.extend(Figure::of(&name, Unit::Ratio, ratios.collect(), &[("p50", max)]));
        let kernel = of("router").iter().filter_map(|it| Some(it.cpu_us? * it.in_kernel?));
        let name = format!("{what}: of that in the kernel");
        figures.extend(Figure::of(&name, Unit::Microseconds, kernel.collect(), &[]));
    }
    let rates = of("router").iter().map(|sample| sample.rate).collect();
    let rate = Figure::of(&format!("{what}: a second, router"), Unit::Count, rates, &[]);
    let full = load.clients > 1 && load.pipeline > 1;
    figures.extend(rate.map(|rate| if full { rate.at_least("p50", RATE_LEAST) } else { rate }));
    let pairs = || of("router").iter().zip(of("direct"));
    if load.clients == 1 && load.pipeline == 1 {
        let added = pairs()
            .map(|(router, direct)| router.median_us - direct.median_us)
            .collect();
        figures.extend(Figure::of(
            &format!("{what}: added median, router"),
            Unit::Microseconds,
            added,
            &[],
        ));
    }
    if full {
        let added = pairs().map(|(router, direct)| router.p99_ms - direct.p99_ms).collect();
        figures.extend(Figure::of(
            &format!("{what}: added p99, router"),
            Unit::Milliseconds,
            added,
            &[],
        ));
    }
    figures
}

pub(super) fn measure(path: &Path, test: &str, load: Load) -> Result<Sample> {
    let port = path.address.rsplit_once(':').context("no port")?.1;
    let (clients, pipeline, commands) = (
        load.clients.to_string(),
        load.pipeline.to_string(),
        load.commands.to_string(),
    );
    let mut command = Command::new("redis-benchmark");
    command.args(["-p", port, "-t", test, "-d", VALUE, "-r", KEYS, "--csv"]);
    command.args(["-c", &clients, "-P", &pipeline, "-n", &commands]);
    let ticks_before = path.pid.map(ticks).transpose()?;
    let before = path.pid.map(cpu_ns).transpose()?;
    let output = command.output().context("running redis-benchmark")?;
    let after = path.pid.map(cpu_ns).transpose()?;
    let in_kernel = ticks_before
        .zip(path.pid.map(ticks).transpose()?)
        .map(|(before, after)| {
            let [user, kernel] = [0, 1].map(|nth| f64::from(after[nth] - before[nth]));
            kernel / (user + kernel).max(1.0)
        });
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "redis-benchmark failed: {text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    // "test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"
    let line = text.lines().last().context("no figures")?;
    let fields: Vec<f64> = line
        .split(',')
        .filter_map(|field| field.trim_matches('"').parse().ok())
        .collect();
    let [rate, _, _, median, _, p99, _] = fields.as_slice() else {
        anyhow::bail!("unknown figures: {line}");
    };
    let spent = before.zip(after).map(|(before, after)| after.saturating_sub(before));
    Ok(Sample {
        rate: *rate,
        median_us: median * 1000.0,
        p99_ms: *p99,
        cpu_us: spent.map(|spent| nanos(spent) / f64::from(load.commands) / 1000.0),
        in_kernel,
    })
}

#[expect(clippy::cast_precision_loss, reason = "a few seconds in nanoseconds are below 2^52")]
const fn nanos(spent: u64) -> f64 {
    spent as f64
}
