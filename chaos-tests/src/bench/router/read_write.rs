//! What router and agent together cost a transactional workload, relative to the primary's own socket.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::cost::Plan;
use super::haproxy::Haproxy;
use super::load::{Load, Mode};
use super::path::{Path, PathName};
use super::stage::Stage;
use super::sysbench;
use crate::bench::{Figure, Unit};

/// Limit for the replicas to apply one run, so that they do not take CPU from the next.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);
/// The lag is the age of the newest heartbeat row, which is written every 250 ms. So it can stay near that when idle.
const CAUGHT_UP_LAG_MS: u64 = 500;

/// Throughput and p99 of `oltp_read_write` through the router, divided by those on the Unix socket of the same primary.
/// The baseline for two hops is two HAProxies with TLS between them, in front of that socket. Commits wait for a replica
/// on every path.
///
/// # Errors
/// If sysbench fails, or the replicas do not catch up.
pub fn read_write_cost(stage: &Stage<'_>, plan: &Plan, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let (info, primary) = (stage.lab.info()?, stage.lab.status()?.primary.context("no primary")?);
    let (router, node) = (
        info.routers.first().context("no router in the lab")?,
        info.node(&primary)?,
    );
    let routed = Path::to(PathName::Split, &router.rw, None)?;
    let socket = Path {
        socket: Some(node.socket.clone()),
        ..Path::to(PathName::Direct, &node.direct, None)?
    };
    let folder = tempfile::tempdir()?;
    let haproxies = Haproxy::start_with_tls(folder.path(), &format!("unix@{}", node.socket.display()))?;
    let chained = Path::to(PathName::HaproxyTls, &haproxies.address, None)?;
    let mut figures = Vec::new();
    for &connections in &plan.connections {
        let run = |path| {
            stage.lab.wait("the replicas have caught up", CATCH_UP_MAX, |status| {
                status
                    .nodes
                    .iter()
                    .all(|node| node.lag_ms.is_none_or(|lag| lag < CAUGHT_UP_LAG_MS))
            })?;
            sysbench::run(
                path,
                &stage.account,
                Load::ReadWrite,
                Mode::Prepared,
                connections,
                plan.seconds,
            )
        };
        let (mut throughput, mut p99, mut to_peer) = (Vec::new(), Vec::new(), Vec::new());
        for round in 0..plan.rounds {
            let mut order = [&routed, &socket, &chained];
            order.rotate_left(round % 3);
            let mut results = [run(order[0])?, run(order[1])?, run(order[2])?];
            results.rotate_right(round % 3);
            let [ours, direct, peer] = results;
            progress(&format!(
                "  {connections} conn: router {} queries, p99 {} ms; socket {} queries, p99 {} ms; haproxy {} queries",
                ours.queries, ours.p99_ms, direct.queries, direct.p99_ms, peer.queries
            ));
            throughput.push(ours.queries / direct.queries);
            p99.push(ours.p99_ms / direct.p99_ms);
            to_peer.push(ours.queries / peer.queries);
        }
        for (measure, ratios) in [("throughput", throughput), ("p99", p99)] {
            let name = format!("read write, {connections} conn: router and agent / socket, {measure}");
            figures.extend(Figure::of(&name, Unit::Ratio, ratios, &[]));
        }
        let name = format!("read write, {connections} conn: router and agent / two haproxies, throughput");
        figures.extend(Figure::of(&name, Unit::Ratio, to_peer, &[]).map(|ratio| ratio.at_least("p50", 1.0)));
    }
    Ok(figures)
}
