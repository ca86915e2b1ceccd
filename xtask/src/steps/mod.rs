//! The steps of the gate, cheap ones first so that a typo is told in a second.

mod alerts;
mod clippy;
mod deny;
mod dependencies;
mod doctests;
mod failures;
mod file_size;
mod fmt;
mod function_size;
mod fuzz;
mod generated;
mod hygiene;
mod links;
mod long;
mod purity;
mod rustdoc;
mod scenarios;
mod simulation;
mod tests;
mod unit;

use crate::context::Context;
use crate::outcome::Outcome;

pub(crate) use long::left_out;

/// What a step is; steps that run tests can be left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Static,
    Test,
    /// Tests that `cargo xtask test` runs only if the step is named.
    Long,
    /// A part of another step, for whoever changes the code: it runs only if it is named.
    Part,
}

/// One check.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) kind: Kind,
    pub(crate) run: fn(&Context) -> anyhow::Result<Outcome>,
}

const fn check(name: &'static str, about: &'static str, run: fn(&Context) -> anyhow::Result<Outcome>) -> Step {
    Step {
        name,
        about,
        kind: Kind::Static,
        run,
    }
}

const fn test(name: &'static str, about: &'static str, run: fn(&Context) -> anyhow::Result<Outcome>) -> Step {
    Step {
        name,
        about,
        kind: Kind::Test,
        run,
    }
}

const fn part(name: &'static str, about: &'static str, run: fn(&Context) -> anyhow::Result<Outcome>) -> Step {
    Step {
        name,
        about,
        kind: Kind::Part,
        run,
    }
}

/// In the order in which they run.
pub(crate) const ALL: &[Step] = &[
    check("fmt", "every file is formatted", fmt::run),
    check(
        "file-size",
        "no file over 800 lines, at most 10 % over 400",
        file_size::run,
    ),
    check(
        "function-size",
        "no function over 70 lines of code without a reason",
        function_size::run,
    ),
    check(
        "hygiene",
        "no to-do marks, debug prints or unexplained ignored tests",
        hygiene::run,
    ),
    check(
        "purity",
        "model and planner know no clock, chance, map order or IO",
        purity::run,
    ),
    check(
        "dependencies",
        "crates depend only along the arrows of the design",
        dependencies::run,
    ),
    check("links", "links between pages lead somewhere", links::run),
    check(
        "scenarios",
        "docs/scenarios.md is what the tests say of themselves",
        scenarios::run,
    ),
    check("alerts", "alert rules do what their tests say", alerts::run),
    check("deny", "licences, sources and banned crates", deny::run),
    check("clippy", "no warning in any target", clippy::run),
    check("rustdoc", "the documentation builds without a warning", rustdoc::run),
    check("generated", "docs/reference is what the code generates", generated::run),
    part(
        "unit",
        "of the tests, those that start no server (only if named)",
        unit::run,
    ),
    test(
        "tests",
        "unit and integration tests, real servers included, but for the long ones",
        tests::run,
    ),
    test("fuzz", "a minute of generated input for the Redis parsers", fuzz::run),
    test("doctests", "the examples in the documentation run", doctests::run),
    test(
        "simulation",
        "seeded schedules of faults in the deterministic simulation",
        simulation::run,
    ),
    Step {
        name: "long-tests",
        about: "the tests on real servers that `make test` has no time for",
        kind: Kind::Long,
        run: long::run,
    },
];

/// Names of all steps, for the command line.
pub(crate) fn names() -> Vec<&'static str> {
    ALL.iter().map(|step| step.name).collect()
}
