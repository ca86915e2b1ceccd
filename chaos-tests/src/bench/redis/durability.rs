//! The throughput of `durability: replicated` beside an asynchronous listener of the same router.

use anyhow::{Context as _, Result};

use super::load::{Load, measure};
use super::peers::Path;
use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::redis::call;
use crate::wait::until;

const LOAD: Load = Load {
    clients: 50,
    pipeline: 16,
    commands: 200_000,
    cpu_ratio_max: None,
};

/// Runs `SET` on both listeners `rounds` times, in alternating order. `redis-benchmark` fails at the first error reply.
///
/// # Errors
/// If the lab does not start, or a write fails.
pub fn durability(binary: &std::path::Path, rounds: usize) -> Result<Vec<Figure>> {
    let lab = Lab::up_with(binary, &["--mariadb", "0", "--redis", "6", "--redis-replicated"])?;
    let router = lab.info()?.router("r1")?.clone();
    let mut listeners = Vec::new();
    for (name, address) in [("asynchronous", router.redis), ("replicated", router.replicated)] {
        let address = address.with_context(|| format!("the lab has no {name} listener"))?;
        until("a write to every shard", || {
            Ok(call(&address, "MSET a 1 b 1 c 1")? == "OK")
        })?;
        listeners.push((
            Path {
                name,
                address,
                pid: None,
            },
            Vec::new(),
        ));
    }
    for round in 0..rounds {
        for turn in [round, round + 1] {
            let (path, rates) = &mut listeners[turn % 2];
            rates.push(measure(path, "set", LOAD)?.rate);
        }
    }
    let ratios = listeners[1]
        .1
        .iter()
        .zip(&listeners[0].1)
        .map(|(replicated, plain)| replicated / plain);
    let ratio = Figure::of(
        "set, 50 conn, 16 together: replicated ÷ asynchronous",
        Unit::Ratio,
        ratios.collect(),
        &[],
    );
    let rates = listeners.into_iter().filter_map(|(path, rates)| {
        Figure::of(
            &format!("set, 50 conn, 16 together: a second, {}", path.name),
            Unit::Count,
            rates,
            &[],
        )
    });
    Ok(rates.chain(ratio.map(|it| it.at_least("p50", 0.5))).collect())
}
