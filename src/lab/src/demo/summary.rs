//! The demo's result: one row per engine.

use quorate_api::rest::{Health, StatusView};
use quorate_output::{Console, Page, Tone};

/// The result of one engine's failover.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) engine: &'static str,
    /// The roles and names of the killed servers.
    pub(super) killed: String,
    pub(super) write_gap_ms: u128,
    pub(super) acknowledged: usize,
    pub(super) lost: usize,
    /// Whether the engine kept its guarantee.
    pub(super) has_passed: bool,
    /// Explains the numbers.
    pub(super) note: Option<String>,
    /// The writes that were not acknowledged: how many, and what is known of them.
    pub(super) others: Vec<(usize, &'static str)>,
}

/// The table, then the writes that it does not count, and any finding that `status` still shows.
pub(super) fn page(console: Console, rows: &[Row], status: &StatusView) -> Page {
    let mut page = Page::new(console);
    let cells = rows.iter().map(|row| {
        let tone = match (row.has_passed, row.lost) {
            (true, 0) => Tone::Good,
            (true, _) => Tone::Warning,
            (false, _) => Tone::Bad,
        };
        vec![
            (row.engine.to_owned(), Tone::Strong),
            (row.killed.clone(), Tone::Plain),
            (format!("{} ms", row.write_gap_ms), Tone::Plain),
            (row.acknowledged.to_string(), Tone::Plain),
            (row.lost.to_string(), tone),
        ]
    });
    page.table(
        &["engine", "killed", "write gap", "acknowledged", "lost"],
        cells.collect(),
    );
    for row in rows {
        if let Some(note) = &row.note {
            page.line(note);
        }
        let others = row.others.iter().filter(|(count, _)| *count > 0);
        let others = Vec::from_iter(others.map(|(count, what)| format!("{count} {what}")));
        if !others.is_empty() {
            page.line(format_args!("other {} writes: {}", row.engine, others.join(", ")));
        }
    }
    let overview = status.summarize();
    match overview.state {
        Health::Healthy => {}
        Health::Unavailable => page.line(format_args!("still UNAVAILABLE: {}", overview.summary)),
        _ => page.line(format_args!("not healthy yet: {}", overview.summary)),
    }
    page
}
