//! Small objects for latency, large ones for throughput.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use reqwest::Method;
use reqwest::header::IF_UNMODIFIED_SINCE;

use super::peers::{Path, Stage};
use crate::bench::process::cpu_ns;
use crate::bench::{Figure, Unit};

/// Of a small object, in bytes.
const SMALL: usize = 4096;
/// Requests of one kind on each path in a round.
const REQUESTS: usize = 300;
/// Stands among the paths for direct uploads with a condition.
const CONDITION: &str = "the condition alone";
/// Of a large object, in MiB, and how often it is read in a round.
const LARGE_MIB: u32 = 64;
const READS: u32 = 8;
/// The router's MiB per CPU second, relative to HAProxy's.
const RATE_RATIO_MIN: f64 = 1.2;

/// One connection that writes and reads 4 KiB.
///
/// # Errors
/// If a path does not answer.
pub async fn small(stage: &Stage, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for (verb, ratio_max) in [("PUT", 1.10), ("GET", 1.05)] {
        let mut medians: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for _ in 0..rounds {
            for (path, median) in medians_us(stage, verb).await? {
                medians.entry(path).or_default().push(median);
                progress(&format!("  {verb} 4 KiB, {path}: {median:.0} µs"));
            }
        }
        if let (Some(router), Some(peer)) = (medians.get("router"), medians.get("haproxy")) {
            let ratios = router.iter().zip(peer).map(|(router, peer)| router / peer);
            let name = format!("{verb} 4 KiB: median, router / haproxy");
            figures.extend(Figure::of(&name, Unit::Ratio, ratios.collect(), &[("p50", ratio_max)]));
        }
        let direct = medians.remove("direct").unwrap_or_default();
        for (path, samples) in medians {
            let added = samples
                .iter()
                .zip(&direct)
                .map(|(through, direct)| through - direct)
                .collect();
            let name = format!("{verb} 4 KiB: added median, {path}");
            figures.extend(Figure::of(&name, Unit::Microseconds, added, &[]));
        }
    }
    Ok(figures)
}

/// The paths take turns request by request: from second to second the store varies by more than any proxy adds.
async fn medians_us(stage: &Stage, verb: &str) -> Result<BTreeMap<&'static str, f64>> {
    let mut all: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for path in (0..REQUESTS).flat_map(|nth| turned(stage, nth)) {
        if verb == "PUT" && path.pid.is_none() {
            all.entry(CONDITION).or_default().push(conditional_us(path).await?);
        }
        let (key, on) = (format!("small/{}", path.name), || {
            format!("{verb} on path {}", path.name)
        });
        let begun = Clock.now();
        if verb == "PUT" {
            path.client.put(&key, vec![1; SMALL]).await.with_context(on)?;
        } else {
            ensure!(path.client.get(&key).await.with_context(on)?.len() == SMALL);
        }
        let us = Clock.now().since(begun).as_secs_f64() * 1e6;
        all.entry(path.name).or_default().push(us);
    }
    let medians = all
        .into_iter()
        .map(|(path, mut us)| (path, *us.select_nth_unstable_by(REQUESTS / 2, f64::total_cmp).1));
    Ok(medians.collect())
}

/// A conditional upload, as the router sends it. The condition costs the gateway two more lookups.
async fn conditional_us(path: &Path) -> Result<f64> {
    let begun = Clock.now();
    let upload = path.client.upload("small/conditional", vec![1; SMALL]);
    let upload = upload.header(IF_UNMODIFIED_SINCE, "Fri, 01 Jan 2100 00:00:00 GMT");
    upload.send().await?.error_for_status()?;
    Ok(Clock.now().since(begun).as_secs_f64() * 1e6)
}

/// Large objects that are read one after the other: how much one core of the process in the middle carries.
///
/// # Errors
/// If a path does not answer.
pub async fn large(stage: &Stage, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let first = stage.paths.first().context("no path")?;
    first.client.put("large", vec![7; (LARGE_MIB as usize) << 20]).await?;
    let mut rates: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for round in 0..rounds {
        for path in turned(stage, round) {
            let Some(pid) = path.pid else { continue };
            let before = cpu_ns(pid)?;
            for _ in 0..READS {
                let mut answer = path.client.send(Method::GET, "large").await?;
                let mut left = (LARGE_MIB as usize) << 20;
                while let Some(piece) = answer.chunk().await? {
                    left -= piece.len();
                }
                ensure!(left == 0, "{left} bytes are missing on path {}", path.name);
            }
            let spent = std::time::Duration::from_nanos(cpu_ns(pid)? - before).as_secs_f64();
            let rate = f64::from(LARGE_MIB * READS) / spent;
            progress(&format!(
                "  GET {LARGE_MIB} MiB, {}: {rate:.0} MiB for each second of CPU",
                path.name
            ));
            rates.entry(path.name).or_default().push(rate);
        }
    }
    let ratio = rates
        .get("router")
        .zip(rates.get("haproxy"))
        .and_then(|(router, peer)| {
            let ratios = router.iter().zip(peer).map(|(router, peer)| router / peer);
            let name = format!("GET {LARGE_MIB} MiB: for each second of CPU, router / haproxy");
            Some(Figure::of(&name, Unit::Ratio, ratios.collect(), &[])?.at_least("p50", RATE_RATIO_MIN))
        });
    let figures = rates.into_iter().filter_map(|(path, rates)| {
        let name = format!("GET {LARGE_MIB} MiB: for each second of CPU, {path}");
        Figure::of(&name, Unit::MebibytesPerSecond, rates, &[])
    });
    Ok(figures.chain(ratio).collect())
}

/// The paths, beginning with another one in each round.
fn turned(stage: &Stage, round: usize) -> impl Iterator<Item = &Path> {
    let count = stage.paths.len();
    stage.paths.iter().cycle().skip(round % count.max(1)).take(count)
}
