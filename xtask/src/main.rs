//! The read-only gate behind `make check`, `make test` and `make verify`.
//!
//! ```text
//!   main (arguments) ──► verify (order, selection) ──► steps/*   one check per file
//!                           │                     └──► suites/*  the Rust tests
//!                           └──► report (summary, JSON, scenarios), resume (what has passed), plan (what is left)
//! ```
//!
//! No stage changes the tree. A new step is a file under `steps/` and a line in [`steps::ALL`]; a new suite is a section of
//! `chaos-tests/suites.txt`. `image` writes the container image, and `bundle` the archive for a site without internet access.

mod build;
mod bundle;
mod comments;
mod context;
mod image;
mod level;
mod outcome;
mod plan;
mod report;
mod resume;
mod scenarios;
mod source;
mod steps;
mod stopwatch;
mod suites;
mod verify;

use std::io::Write as _;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use crate::context::Context;
use crate::level::Level;

/// Checks of the Quorate repository.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    verb: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Format, lints and the tests that need no server.
    Check(Selection),
    /// The same, the simulation, and each engine on real servers.
    Test(Selection),
    /// Everything, with an optimised program and fresh seeds. Skips the stages that have passed on this source tree.
    Verify(Selection),
    /// List the stages with their levels and topics.
    Steps,
    /// Write the container image: one static program, no container engine needed.
    Image(image::ImageOptions),
    /// Write everything that a site without internet access needs as one archive.
    Bundle(bundle::BundleOptions),
}

/// Which stages to run and how to report them.
#[derive(Debug, Default, Args)]
pub(crate) struct Selection {
    /// Run only these stages or topics, separated by commas.
    #[arg(long, value_name = "STAGE", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// Run only the tests with this text in their names.
    #[arg(long, value_name = "TEXT")]
    pub(crate) test: Option<String>,
    /// Seed of the property tests, the simulation and the random faults.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Also run the stages that have passed on this source tree.
    #[arg(long)]
    pub(crate) fresh: bool,
    /// Go on after a stage has failed.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Leave out the steps that run tests.
    #[arg(long)]
    pub(crate) skip_tests: bool,
    /// Report as one JSON document on stdout; the output of the tools goes to stderr.
    #[arg(long)]
    pub(crate) json: bool,
}

fn main() -> ExitCode {
    match run(&Cli::parse().verb) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            // If stderr is closed, the error cannot be reported.
            let _ = writeln!(std::io::stderr(), "xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a subcommand, and returns whether all selected checks passed.
fn run(task: &Task) -> anyhow::Result<bool> {
    match task {
        Task::Check(selection) => gate(Level::Check, selection),
        Task::Test(selection) => gate(Level::Test, selection),
        Task::Verify(selection) => gate(Level::Verify, selection),
        Task::Image(options) => image::image(&Context::discover(false)?, options).map(|()| true),
        Task::Bundle(options) => bundle::bundle(&Context::discover(false)?, options).map(|()| true),
        Task::Steps => verify::list(&Context::discover(false)?).map(|()| true),
    }
}

fn gate(level: Level, selection: &Selection) -> anyhow::Result<bool> {
    verify::run(&Context::discover(selection.json)?.at(level, selection.seed), selection)
}
