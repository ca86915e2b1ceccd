//! Outages of servers that have no agent: with supervisors, and with Redis alone.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use quorate_api::clock::Clock;
use rustix::process::Signal;

use crate::bench::Figure;
use crate::redis::{Cluster, Layout, Writer};

/// The lab's and the manifests'. With Redis's default its own failover takes 20 s.
const NODE_TIMEOUT_MS: u32 = 5000;

type Measure = fn(&mut Cluster) -> Result<Duration>;

/// What is measured, the highest p99 in milliseconds, and how. Redis alone never ends the other outages.
const MEASURES: [(&str, Option<f64>, Measure); 6] = [
    ("no agents: one master killed", Some(300.0), |cluster| kill(cluster, 1)),
    ("no agents: two masters killed", Some(1500.0), |cluster| {
        kill(cluster, 2)
    }),
    ("no agents: three masters killed", Some(1500.0), |cluster| {
        kill(cluster, 3)
    }),
    ("no agents: all nodes on new addresses", Some(4000.0), moved),
    ("Redis alone: one master killed", None, |cluster| {
        alone(cluster, Signal::KILL)
    }),
    ("Redis alone: one master frozen", None, |cluster| {
        alone(cluster, Signal::STOP)
    }),
];

/// The longest time without an accepted write through the router, in a new cluster each round.
///
/// # Errors
/// If the client gets an error, or a cluster does not start.
pub fn unaided(binary: &Path, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let layout = Layout {
        node_timeout_ms: NODE_TIMEOUT_MS,
        ..Layout::of(6)
    };
    let mut figures = Vec::new();
    for (name, most_ms, measure) in MEASURES {
        let gaps = (0..rounds).map(|_| measure(&mut Cluster::up(binary, &layout)?));
        let gaps: Vec<Duration> = gaps.collect::<Result<_>>()?;
        progress(&format!("  {name}: {gaps:.1?}"));
        figures.extend(Figure::of_gaps(name, &gaps, most_ms.map(|ms| ("p99", ms)).as_slice()));
    }
    Ok(figures)
}

fn kill(cluster: &mut Cluster, masters: usize) -> Result<Duration> {
    let writer = Writer::start(&cluster.control.router)?;
    cluster
        .servers
        .iter()
        .take(masters)
        .try_for_each(|server| server.signal(Signal::KILL))?;
    Ok(writer.finish()?.longest)
}

/// From the start of the last server until every shard has taken a write.
fn moved(cluster: &mut Cluster) -> Result<Duration> {
    cluster.move_all()?;
    let begun = Clock.now();
    drop(Writer::start(&cluster.control.router)?);
    let gap = Clock.now().since(begun);
    cluster.heals()?;
    Ok(gap)
}

fn alone(cluster: &mut Cluster, signal: Signal) -> Result<Duration> {
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let writer = Writer::start(&cluster.control.router)?;
    cluster
        .servers
        .iter()
        .take(1)
        .try_for_each(|server| server.signal(signal))?;
    Ok(writer.finish()?.longest)
}
