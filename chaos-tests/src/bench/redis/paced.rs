//! Latency at a fixed rate. `redis-benchmark` sends as fast as it is answered, so a path that carries less also has a longer queue.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use quorate_api::clock::Clock;

use super::peers::Stage;
use crate::bench::{Figure, Unit};

/// Each client sends a pipeline so often: 100,000 commands a second in all.
const CLIENTS: u32 = 10;
const PIPELINE: u32 = 16;
const EVERY: Duration = Duration::from_micros(1600);
/// Of each client in a round: two seconds.
const PIPELINES: u32 = 1250;
/// Different ones of each client, so that all masters have keys.
const KINDS: u32 = 50;
const VALUE: usize = 256;

/// The 99th percentile of `SET` and `GET` on every path, `rounds` times.
///
/// # Errors
/// If a path gives a wrong reply, or none.
pub fn paced(stage: &Stage, rounds: usize) -> Result<Vec<Figure>> {
    let mut figures = Vec::new();
    for verb in ["SET", "GET"] {
        let mut all: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for round in 0..rounds {
            for path in stage.paths.iter().cycle().skip(round).take(stage.paths.len()) {
                all.entry(path.name).or_default().push(p99_ms(&path.address, verb)?);
            }
        }
        let what = format!("{}, 100,000 a second", verb.to_lowercase());
        let direct = all.remove("direct").unwrap_or_default();
        for (path, samples) in all {
            let added = samples.iter().zip(&direct).map(|(through, direct)| through - direct);
            let name = format!("{what}: added p99, {path}");
            figures.extend(Figure::of(&name, Unit::Milliseconds, added.collect(), &[]));
        }
        figures.extend(Figure::of(
            &format!("{what}: p99, direct"),
            Unit::Milliseconds,
            direct,
            &[],
        ));
    }
    Ok(figures)
}

fn p99_ms(address: &str, verb: &str) -> Result<f64> {
    let mut all = Vec::new();
    scope(|scope| {
        let clients = (0..CLIENTS).map(|nth| scope.spawn(move || client(address, verb, nth)));
        for client in clients.collect::<Vec<_>>() {
            all.extend(client.join().map_err(|_| anyhow!("a client has panicked"))??);
        }
        anyhow::Ok(())
    })?;
    let at = all.len() * 99 / 100;
    Ok(all.select_nth_unstable(at).1.as_secs_f64() * 1000.0)
}

/// The time of each pipeline, from when it was due: a stall counts for all that it delays.
fn client(address: &str, verb: &str, nth: u32) -> Result<Vec<Duration>> {
    let value = format!("${VALUE}\r\n{}\r\n", "v".repeat(VALUE));
    let (words, last, reply) = if verb == "SET" {
        (3, &*value, "+OK\r\n")
    } else {
        (2, "", &*value)
    };
    let command = |kind, at| format!("*{words}\r\n$3\r\n{verb}\r\n$14\r\npaced:{nth:02}:{kind:02}:{at:02}\r\n{last}");
    let pipeline = |kind| (0..PIPELINE).map(|at| command(kind, at)).collect();
    let pipelines: Vec<String> = (0..KINDS).map(pipeline).collect();
    let expected = reply.repeat(PIPELINE as usize);
    let (mut stream, mut replies) = (TcpStream::connect(address)?, vec![0; expected.len()]);
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    let begun = Clock.now().after(EVERY * nth / CLIENTS);
    let turns = (0..PIPELINES).zip(pipelines.iter().cycle());
    turns
        .map(|(turn, pipeline)| {
            let due = begun.after(EVERY * turn);
            sleep(Clock.now().until(due));
            stream.write_all(pipeline.as_bytes())?;
            stream.read_exact(&mut replies)?;
            ensure!(replies == expected.as_bytes(), "{address}: {}", replies.escape_ascii());
            Ok(Clock.now().since(due))
        })
        .collect()
}
