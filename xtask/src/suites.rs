//! The Rust tests, divided into the suites of `chaos-tests/suites.txt`.
//!
//! cargo-nextest builds and lists all of them, and runs each in its own process. The programs whose tests share one lab are run whole
//! instead. Both report in libtest's JSON format.

mod catalog;
mod events;
mod nextest;
mod program;
mod shared;
mod table;

use std::fs;

use anyhow::Context as _;

use crate::build::{self, Linkage, Profile};

pub(crate) use catalog::Catalog;
pub(crate) use events::{TestResult, TestStatus};
pub(crate) use table::{Suite, Table};

use crate::context::Context;
use crate::level::Level;
use crate::outcome::Outcome;

/// Runs the tests of one suite whose names contain `filter`.
pub(crate) fn run(context: &Context, catalog: &Catalog, suite: &Suite, filter: &str) -> anyhow::Result<Outcome> {
    let tests = catalog.of(suite).filter(|test| test.name.contains(filter));
    let (skipped, chosen): (Vec<_>, Vec<_>) = tests.partition(|test| test.skipped);
    let flaky = context.results().join("flaky.txt");
    fs::write(&flaky, "")?;
    let mut environment = context.test_environment();
    environment.push(("QUORATE_FLAKY_FILE", flaky.clone().into()));
    if context.level() == Level::Verify && chosen.iter().any(|test| catalog.binary(test).starts_quorate()) {
        environment.push((
            "QUORATE_BINARY",
            build::program(context, Profile::Verify, Linkage::Dynamic)?.into(),
        ));
    }

    let mut events = events::Events::default();
    let (whole, single): (Vec<_>, Vec<_>) = chosen.iter().partition(|test| catalog.binary(test).shares_a_lab());
    let mut exit_ok = single.is_empty() || nextest::run(context, suite, &single, &environment, &mut events)?;
    for tests in whole.chunk_by(|one, other| one.binary == other.binary) {
        exit_ok &= shared::run(catalog, suite, tests, &environment, &mut events)?;
    }

    let flaky = fs::read_to_string(&flaky).context("reading the list of flaky tests")?;
    let mut results: Vec<_> = chosen
        .iter()
        .map(|test| events.result(catalog.binary(test), test, &flaky))
        .collect();
    results.extend(skipped.into_iter().map(TestResult::skipped));
    Ok(Outcome::from_results(results, exit_ok))
}
