//! Console output: results go to stdout and remarks to stderr. By default, colours are used only on a terminal.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write as _};

use serde::Serialize;

use super::{escape, escape_json, problem};

/// A value that [`Console::line`] can print.
pub trait Printable {
    /// The text, whose only control characters are those of its own layout.
    fn printable(&self) -> String;
}

impl<T: Display> Printable for T {
    fn printable(&self) -> String {
        escape(&self.to_string())
    }
}

/// When to use colours.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ColorChoice {
    /// On a terminal, unless NO_COLOR is set.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// The user's terminal, or the pipe in its place.
#[derive(Debug, Clone, Copy)]
pub struct Console {
    /// JSON instead of text.
    pub json: bool,
    /// Colours on stdout.
    pub color: bool,
    /// Whether stderr is a terminal, so that progress may be drawn.
    pub live: bool,
}

impl Console {
    /// Creates a console from the user's options, and detects whether stdout and stderr are terminals.
    pub fn new(choice: ColorChoice, json: bool) -> Self {
        let color = match choice {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto => {
                io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
            }
        };
        Self {
            json,
            color: color && !json,
            live: io::stderr().is_terminal() && !json,
        }
    }

    /// A line of the result, or a table. Control characters are escaped, including newlines.
    #[expect(clippy::needless_pass_by_value, reason = "callers pass temporaries")]
    pub fn line(self, line: impl Printable) {
        self.verbatim(&(line.printable() + "\n"));
    }

    /// Prints a result in a format with its own escaping, such as YAML. A closed pipe (`| head`) is not an error.
    pub fn verbatim(self, text: &str) {
        let _ = io::stdout().lock().write_all(text.as_bytes());
    }

    /// The result as one JSON document.
    pub fn document(self, value: &impl Serialize) -> anyhow::Result<()> {
        self.verbatim(&(escape_json(&serde_json::to_string_pretty(value)?) + "\n"));
        Ok(())
    }

    /// One JSON document per line, for streams.
    pub fn record(self, value: &impl Serialize) -> anyhow::Result<()> {
        self.line(escape_json(&serde_json::to_string(value)?));
        Ok(())
    }

    /// Prints a message to stderr, escaped like a line.
    pub fn remark(self, remark: impl Display) {
        // In one write: a server that is this process's child writes to the same file.
        let _ = io::stderr().write_all((remark.printable() + "\n").as_bytes());
    }

    /// Prints an error with its causes and remedies.
    pub fn error(self, error: &anyhow::Error) {
        if self.json {
            let causes: Vec<String> = error.chain().skip(1).map(ToString::to_string).collect();
            let document = serde_json::json!({
                "error": error.to_string(), "causes": causes, "hints": problem::remedies(error),
            });
            self.remark(escape_json(&document.to_string()));
            return;
        }
        self.paragraph(&format!("error: {error}"));
        for cause in error.chain().skip(1) {
            self.paragraph(&format!("  because: {cause}"));
        }
        for remedy in problem::remedies(error) {
            self.remark(format_args!("  hint: {remedy}"));
        }
    }

    /// An error may quote a server's log. Continuation lines are marked, so that none can be mistaken for a separate
    /// message.
    fn paragraph(self, text: &str) {
        for (index, line) in text.lines().enumerate() {
            let margin = if index == 0 { "" } else { "     | " };
            self.remark(format_args!("{margin}{line}"));
        }
    }
}
