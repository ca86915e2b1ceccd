//! What router and agent together cost a transactional workload, relative to the primary's own socket.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::cost::Plan;
use super::load::{Load, Mode};
use super::path::{Path, PathName};
use super::stage::Stage;
use super::sysbench;
use crate::bench::{Figure, Unit};

/// Limit for the replicas to apply one run, so that they do not take CPU from the next.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

/// Throughput and p99 of `oltp_read_write` through the router, divided by those on the Unix socket of the same primary.
/// Commits wait for a replica on both paths.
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
    let mut figures = Vec::new();
    for &connections in &plan.connections {
        let run = |path| {
            stage.lab.wait("the replicas have caught up", CATCH_UP_MAX, |status| {
                status.nodes.iter().all(|node| node.lag_ms.is_none_or(|lag| lag < 200))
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
        let (mut throughput, mut p99) = (Vec::new(), Vec::new());
        for round in 0..plan.rounds {
            let (ours, direct) = if round % 2 == 0 {
                (run(&routed)?, run(&socket)?)
            } else {
                let direct = run(&socket)?;
                (run(&routed)?, direct)
            };
            progress(&format!(
                "  {connections} conn: router {} queries, p99 {} ms; socket {} queries, p99 {} ms",
                ours.queries, ours.p99_ms, direct.queries, direct.p99_ms
            ));
            throughput.push(ours.queries / direct.queries);
            p99.push(ours.p99_ms / direct.p99_ms);
        }
        for (measure, ratios) in [("throughput", throughput), ("p99", p99)] {
            let name = format!("read write, {connections} conn: router and agent / socket, {measure}");
            figures.extend(Figure::of(&name, Unit::Ratio, ratios, &[]));
        }
    }
    Ok(figures)
}
