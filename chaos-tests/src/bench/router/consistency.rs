//! What the default read consistency level costs, relative to level `session`.

use std::{fs, thread};

use anyhow::{Context as _, Result, anyhow};

use super::cost::Plan;
use super::load::{Load, Mode};
use super::path::{Path, PathName};
use super::stage::Stage;
use super::sysbench;
use crate::bench::report::{Figure, Unit};
use crate::nemesis;

const READERS: usize = 16;
const WRITERS: usize = 2;

/// Read throughput at `cluster` divided by that at `session`, with concurrent writes.
///
/// # Errors
/// If sysbench fails, or the router cannot be reconfigured.
pub fn consistency_cost(stage: &Stage<'_>, plan: &Plan, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let info = stage.lab.info()?;
    let router = info.routers.first().context("no router in the lab")?;
    let path = Path::to(PathName::Split, &router.rw, None)?;
    let file = stage.lab.dir().join("conf").join(format!("{}.yaml", router.id));
    let default = fs::read_to_string(&file)?;
    let (head, tail) = default.split_once("\nreads:\n").context("the router has no `reads`")?;
    let session = format!("{head}\nreads:\n  causal: session\n{tail}");
    let configure = |text: &str| {
        fs::write(&file, text)?;
        nemesis::reload_router(stage.lab, &router.id)
    };
    let run = |load, connections| sysbench::run(&path, &stage.account, load, Mode::Text, connections, plan.seconds);
    let mut figures = Vec::new();
    for load in [Load::PointSelect, Load::ReadOnlyAutocommit] {
        let mut ratios = Vec::new();
        for round in 0..plan.rounds {
            let mut queries = [0.0; 2];
            for level in [round % 2, 1 - round % 2] {
                configure([&default, &session][level])?;
                queries[level] = thread::scope(|scope| {
                    let writers = scope.spawn(|| run(Load::ReadWrite, WRITERS));
                    let reads = run(load, READERS);
                    writers.join().map_err(|_| anyhow!("the writers panicked"))?.and(reads)
                })?
                .queries;
            }
            progress(&format!(
                "  {}: {} at cluster, {} at session",
                load.name(),
                queries[0],
                queries[1]
            ));
            ratios.push(queries[0] / queries[1]);
        }
        let name = format!("{}: throughput at cluster / session", load.name());
        figures.extend(Figure::of(&name, Unit::Ratio, ratios, &[]).map(|figure| figure.at_least("p50", 0.85)));
    }
    configure(&default)?;
    Ok(figures)
}
