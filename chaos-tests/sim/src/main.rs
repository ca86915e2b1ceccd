//! Runs the deterministic simulation over many seeds, or one seed with its log.

#![expect(clippy::print_stdout, reason = "the output of a command")]

use std::num::NonZero;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use clap::Parser;
use quorate_sim::{Engine, Outcome};

/// Runs the real decisions of supervisors, agents and routers in virtual time, under random faults.
#[derive(Debug, Parser)]
struct Args {
    /// The engines to simulate.
    #[arg(long, value_delimiter = ',', default_values_t = Engine::ALL)]
    engine: Vec<Engine>,
    /// The number of seeds for each engine.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run only this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Print the log of that seed.
    #[arg(long, requires = "seed")]
    trace: bool,
    /// The number of threads [default: one for each processor].
    #[arg(long)]
    threads: Option<NonZero<usize>>,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let (mut total, mut failed) = (0, 0);
    for &engine in &args.engine {
        let outcomes = args
            .seed
            .map_or_else(|| run_many(engine, &args), |seed| vec![engine.run(seed, args.trace)]);
        total += outcomes.len();
        failed += report(engine, &outcomes);
    }
    println!("{} passed, {failed} failed", total - failed);
    if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs the seeds in parallel. The first three failures are run again to get the last 40 lines of their logs.
fn run_many(engine: Engine, args: &Args) -> Vec<Outcome> {
    let (next, found) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let threads = args
        .threads
        .or_else(|| std::thread::available_parallelism().ok())
        .map_or(1, NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                for nth in
                    std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|nth| *nth < args.seeds)
                {
                    let outcome = engine.run(args.from.wrapping_add(nth), false);
                    found.lock().unwrap_or_else(PoisonError::into_inner).push(outcome);
                }
            });
        }
    });
    let mut outcomes = found.into_inner().unwrap_or_else(PoisonError::into_inner);
    outcomes.sort_by_key(|outcome| outcome.seed);
    for outcome in outcomes.iter_mut().filter(|outcome| outcome.breach.is_some()).take(3) {
        let mut lines = engine.run(outcome.seed, true).lines;
        outcome.lines = lines.split_off(lines.len().saturating_sub(40));
    }
    outcomes
}

/// Prints the failures and a summary, and returns the number of failures.
fn report(engine: Engine, outcomes: &[Outcome]) -> usize {
    for Outcome {
        seed, breach, lines, ..
    } in outcomes
    {
        lines.iter().for_each(|line| println!("{line}"));
        if let Some(breach) = breach {
            println!(
                "{engine} seed {seed}: {} broken at {} ms: {}",
                breach.invariant,
                breach.at / 1000,
                breach.what
            );
            println!("  repeat it: {}", engine.repeat_command(*seed));
        }
    }
    let sum = |of: fn(&Outcome) -> u64| outcomes.iter().map(of).fold(0, u64::wrapping_add);
    println!(
        "{engine}: {} s of virtual time, {} events, {} failovers or repairs, {} acknowledged writes, hash {:016x}",
        sum(|it| it.span) / 1_000_000,
        sum(|it| it.events),
        sum(|it| it.repairs),
        sum(|it| it.acknowledged_writes as u64),
        sum(|it| it.hash)
    );
    outcomes.iter().filter(|outcome| outcome.breach.is_some()).count()
}
