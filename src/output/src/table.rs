//! Text tables with coloured cells.

use comfy_table::presets::{NOTHING, UTF8_FULL_CONDENSED};
use comfy_table::{Attribute, Cell, Color, ColumnConstraint, ContentArrangement, Table};

use super::console::Printable;
use super::{Console, escape};

/// Line length of wrapped text in a pipe or on a wider terminal.
const COLUMNS_MAX: u16 = 100;

/// A table whose cells are escaped.
#[derive(Debug)]
pub struct EscapedTable(Table);

impl EscapedTable {
    /// Wraps the cells so that no line exceeds `columns`.
    pub(crate) fn within(mut self, columns: u16) -> Self {
        self.0.set_width(columns);
        self
    }

    /// The width with every cell on one line: each column has two spaces and a border.
    pub(crate) fn unwrapped_width(&self) -> usize {
        let widths = self.0.column_max_content_widths().into_iter();
        widths.map(|width| usize::from(width) + 3).sum::<usize>() + 1
    }
}

impl Printable for EscapedTable {
    fn printable(&self) -> String {
        self.0.trim_fmt()
    }
}

/// The emphasis of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    /// No emphasis.
    Plain,
    /// Bold.
    Strong,
    /// Green: healthy.
    Good,
    /// Yellow: needs attention.
    Warning,
    /// Red: failed.
    Bad,
}

/// A table with a header; `rows` are cells with their tone.
pub fn table(console: Console, header: &[&str], rows: Vec<Vec<(String, Tone)>>) -> EscapedTable {
    let mut table = Table::new();
    table
        .load_style(UTF8_FULL_CONDENSED)
        .set_content_arrangement(ContentArrangement::Dynamic);
    if !console.color {
        // `force_no_tty` also discards the terminal's width, so restore it.
        let width = table.width();
        table.force_no_tty();
        if let Some(width) = width {
            table.set_width(width);
        }
    } else {
        table.enforce_styling();
    }
    table.set_header(
        header
            .iter()
            .map(|title| Cell::new(title).add_attribute(Attribute::Bold)),
    );
    for row in rows {
        table.add_row(row.into_iter().map(|(text, tone)| cell(&text, tone)));
    }
    EscapedTable(table)
}

/// Labelled values without borders, wrapped to the terminal's width. Empty values are omitted.
pub fn fields(console: Console, rows: &[(&str, String, Tone)]) -> EscapedTable {
    let mut table = Table::new();
    table
        .load_style(NOTHING)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(columns());
    if console.color {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    for (label, value, tone) in rows.iter().filter(|(_, value, _)| !value.is_empty()) {
        table.add_row([cell(&format!("{label:<9}"), *tone), cell(value, *tone)]);
    }
    table.set_constraints([ColumnConstraint::ContentWidth]);
    for column in table.column_iter_mut() {
        column.set_padding((0, 1));
    }
    EscapedTable(table)
}

/// The line length of wrapped text.
pub(crate) fn columns() -> u16 {
    let terminal = Table::new().width().filter(|width| *width > 0);
    terminal.unwrap_or(COLUMNS_MAX).min(COLUMNS_MAX)
}

fn cell(text: &str, tone: Tone) -> Cell {
    let cell = Cell::new(escape(text));
    match tone {
        Tone::Plain => cell,
        Tone::Strong => cell.add_attribute(Attribute::Bold),
        Tone::Good => cell.fg(Color::Green),
        Tone::Warning => cell.fg(Color::Yellow),
        Tone::Bad => cell.fg(Color::Red),
    }
}
