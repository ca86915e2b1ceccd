//! What the demo prints while it runs: one progress line on a terminal, one line per step in a pipe, or, with
//! `--verbose`, every stage.

use std::fmt::Display;

use quorate_api::rest::StatusView;
use quorate_output::status::print as print_status;
use quorate_output::{Console, Progress};

use crate::dir::LabDir;
use crate::inventory::Inventory;
use crate::show;

/// The console, and how much to print on it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Screen {
    pub(super) console: Console,
    pub(super) verbose: bool,
}

impl Screen {
    /// Begins one of the demo's few steps, and returns the display for its stages.
    pub(super) fn step(self, step: impl Display) -> Progress {
        if !self.shows_stages() && !self.console.json {
            self.console.remark(format_args!("... {step}"));
        }
        let mut progress = Progress::new(self.stages());
        progress.stage(step);
        progress
    }

    /// The console for a [`Progress`], which prints nothing for JSON.
    pub(super) const fn stages(self) -> Console {
        Console {
            json: self.console.json || !self.shows_stages(),
            ..self.console
        }
    }

    const fn shows_stages(self) -> bool {
        self.verbose || self.console.live
    }

    /// A permanent line with `--verbose`, and otherwise a stage.
    pub(super) fn milestone(self, progress: &mut Progress, text: impl Display) {
        if self.verbose {
            progress.milestone(text);
        } else {
            progress.stage(text);
        }
    }

    /// A remark that only `--verbose` prints.
    pub(super) fn detail(self, text: impl Display) {
        if self.verbose {
            self.console.remark(text);
        }
    }

    /// Prints the status with `--verbose`.
    pub(super) fn status(self, status: &StatusView) {
        if self.verbose && !self.console.json {
            print_status(self.console, status);
        }
    }

    /// Prints the status after an error, while the lab is still up.
    pub(super) async fn status_after_error(self, dir: &LabDir) {
        if !self.console.json
            && let Ok(inventory) = Inventory::require(dir)
            && let Ok(status) = show::status(&inventory).await
        {
            print_status(self.console, &status);
        }
    }
}
