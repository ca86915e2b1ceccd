//! Text and tables that fit 100 columns, or a narrower terminal. Long text is wrapped, never truncated.

use std::fmt::Display;

use comfy_table::presets::NOTHING;
use comfy_table::{ContentArrangement, Table};

use super::console::Printable;
use super::table::{columns, table};
use super::{Console, Tone};

/// Marks a continuation line, so that wrapped text cannot be mistaken for a separate message.
const INDENT: &str = "  ";
/// A command in backticks up to this many bytes stays on one line, so that it can be copied.
const COMMAND_BYTES_MAX: usize = 90;
const NO_BREAK_SPACE: &str = "\u{a0}";

/// Lines and tables, collected for [`Console::line`].
#[derive(Debug)]
pub struct Page {
    console: Console,
    columns: u16,
    blocks: Vec<String>,
}

impl Page {
    /// An empty page.
    pub fn new(console: Console) -> Self {
        Self {
            console,
            columns: columns(),
            blocks: Vec::new(),
        }
    }

    /// Adds a line, escaped and wrapped.
    pub fn line(&mut self, line: impl Display) {
        let mut text = Table::new();
        text.load_style(NOTHING)
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(self.columns.saturating_sub(2))
            .add_row([join_commands(&line.printable())]);
        for column in text.column_iter_mut() {
            column.set_padding((0, 0));
        }
        let wrapped = text.trim_fmt().replace('\n', &format!("\n{INDENT}"));
        self.blocks.push(wrapped.replace(NO_BREAK_SPACE, " "));
    }

    /// Adds a table, and wraps its cells if it is too wide.
    pub fn table(&mut self, header: &[&str], rows: Vec<Vec<(String, Tone)>>) {
        let table = table(self.console, header, rows).within(self.columns);
        self.blocks.push(table.printable());
    }

    /// Whether a table fits without wrapping a cell.
    pub(crate) fn fits(&self, header: &[&str], rows: Vec<Vec<(String, Tone)>>) -> bool {
        table(self.console, header, rows).unwrapped_width() <= usize::from(self.columns)
    }

    /// Adds a table whose last column is prose. If the table is too wide, that column follows it as lines, each
    /// labelled with the first cell of its row.
    pub(crate) fn table_with_notes(&mut self, header: &[&str], mut rows: Vec<Vec<(String, Tone)>>) {
        if self.fits(header, rows.clone()) {
            self.table(header, rows);
            return;
        }
        let notes = Vec::from_iter(rows.iter_mut().filter_map(|row| {
            let ((note, _), (name, _)) = (row.pop()?, row.first()?);
            (!note.is_empty()).then(|| format!("{name}: {note}"))
        }));
        self.table(header.split_last().map_or(header, |(_, rest)| rest), rows);
        for note in notes {
            self.line(note);
        }
    }
}

impl Printable for Page {
    fn printable(&self) -> String {
        self.blocks.join("\n")
    }
}

fn join_commands(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| {
        if index % 2 == 1 && part.len() <= COMMAND_BYTES_MAX {
            part.replace(' ', NO_BREAK_SPACE)
        } else {
            part.to_owned()
        }
    });
    Vec::from_iter(parts).join("`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ColorChoice;

    fn wrapped(text: &str) -> String {
        let mut page = Page::new(Console::new(ColorChoice::Never, false));
        page.columns = 30;
        page.line(text);
        page.printable()
    }

    #[test]
    fn a_command_is_not_split_and_continuations_are_indented() {
        assert_eq!(
            wrapped("m1 has diverged: run `quorate rebuild m1`"),
            "m1 has diverged: run\n  `quorate rebuild m1`"
        );
        assert_eq!(wrapped(""), "");
    }

    #[test]
    fn wide_characters_count_as_two_columns() {
        assert_eq!(wrapped(&"점".repeat(15)), format!("{}\n  점", "점".repeat(14)));
    }
}
