//! Progress of long operations: a spinner on a terminal, one line per stage elsewhere, nothing with `--json`.

use std::fmt::Display;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::{Console, escape};

/// Displays the current stage of an operation.
#[derive(Debug)]
pub struct Progress {
    console: Console,
    spinner: Option<ProgressBar>,
    stage: String,
}

impl Progress {
    /// Starts the display.
    pub fn new(console: Console) -> Self {
        let spinner = console.live.then(|| {
            let spinner = ProgressBar::new_spinner();
            spinner.enable_steady_tick(Duration::from_millis(100));
            if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
                spinner.set_style(style);
            }
            spinner
        });
        Self {
            console,
            spinner,
            stage: String::new(),
        }
    }

    /// Sets the current stage. Repeating the same stage prints nothing.
    pub fn stage(&mut self, stage: impl Display) {
        let stage = stage.to_string();
        if stage == self.stage {
            return;
        }
        match &self.spinner {
            Some(spinner) => spinner.set_message(escape(&stage)),
            None if self.console.json => {}
            None => self.console.remark(format_args!("... {stage}")),
        }
        self.stage = stage;
    }

    /// The current stage.
    pub fn current(&self) -> &str {
        &self.stage
    }

    /// Prints a permanent line above the spinner.
    pub fn milestone(&self, text: impl Display) {
        if self.console.json {
            return;
        }
        match &self.spinner {
            Some(spinner) => spinner.println(escape(&text.to_string())),
            None => self.console.remark(text),
        }
    }

    /// Removes the spinner.
    pub fn done(self) {
        if let Some(spinner) = self.spinner {
            spinner.finish_and_clear();
        }
    }
}
