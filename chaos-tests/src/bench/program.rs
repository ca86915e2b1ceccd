//! What the programs of measurements have in common: where the binary is, where the figures go, and how they end.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::task::TaskTracker;

use super::Report;
use crate::lab::binary;

/// Arguments of every program of measurements.
#[derive(Debug, clap::Args)]
pub struct Program {
    /// The binary under test; default: `quorate` beside this program.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Where the JSON goes; default: a file of the folder `bench` in the target folder.
    #[arg(long)]
    json: Option<PathBuf>,
}

impl Program {
    /// Measures, prints the table and writes the JSON, by default to `bench/{file}`. Results from before a failed
    /// measurement are included. Succeeds if every target was met and `measure` returned true.
    ///
    /// # Errors
    /// If a measurement fails or the JSON cannot be written.
    pub fn run(&self, file: &str, measure: impl AsyncFnOnce(&Path, &mut Report) -> Result<bool>) -> Result<ExitCode> {
        let built = binary()?;
        let target = built.ancestors().nth(2).context("this program has no target folder")?;
        let default_json = target.join("bench").join(file);
        let binary = self.binary.as_deref().unwrap_or(&built);
        let json = self.json.as_ref().unwrap_or(&default_json);

        let mut report = Report::new();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        let measured = runtime.block_on(measure(binary, &mut report));
        report.write_json(json)?;
        progress(&format!("{report}\nwritten to {}", json.display()));
        Ok(if measured? && report.holds() {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        })
    }
}

/// Prints a progress message.
#[expect(clippy::print_stdout, reason = "for people at a terminal")]
pub fn progress(text: &str) {
    println!("{text}");
}

/// Returns a flag that Ctrl-C or SIGTERM sets, so that the program can stop its lab before it exits. Prints `farewell`
/// on the signal.
///
/// # Errors
/// If the signal handlers cannot be installed.
pub fn interrupted(farewell: &'static str) -> Result<Arc<AtomicBool>> {
    let stop = Arc::new(AtomicBool::new(false));
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let flag = stop.clone();
    TaskTracker::new().spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        progress(farewell);
        flag.store(true, Ordering::Relaxed);
    });
    Ok(stop)
}
