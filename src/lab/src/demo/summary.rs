//! The demo's result: one row per engine.

use quorate_api::rest::{Health, StatusView};
use quorate_output::{Console, Page, Tone};

/// The result of one engine's failover.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) engine: &'static str,
    /// The role and name of the killed server.
    pub(super) killed: String,
    pub(super) write_gap_ms: u128,
    pub(super) acknowledged: usize,
    pub(super) lost: usize,
    /// The writes that were not acknowledged: how many, and what is known of them.
    pub(super) others: Vec<(usize, &'static str)>,
}

/// The table, then the writes that it does not count, and an outage that `status` still shows.
pub(super) fn page(console: Console, rows: &[Row], status: &StatusView) -> Page {
    let mut page = Page::new(console);
    let cells = rows.iter().map(|row| {
        vec![
            (row.engine.to_owned(), Tone::Strong),
            (format!("SIGKILL of {}", row.killed), Tone::Plain),
            (format!("{} ms", row.write_gap_ms), Tone::Plain),
            (row.acknowledged.to_string(), Tone::Plain),
            (row.lost.to_string(), if row.lost == 0 { Tone::Good } else { Tone::Bad }),
        ]
    });
    page.table(
        &["engine", "fault", "write gap", "acknowledged", "lost"],
        cells.collect(),
    );
    for row in rows {
        let others = row.others.iter().filter(|(count, _)| *count > 0);
        let others = Vec::from_iter(others.map(|(count, what)| format!("{count} {what}")));
        if !others.is_empty() {
            page.line(format_args!("other {} writes: {}", row.engine, others.join(", ")));
        }
    }
    let overview = status.summarize();
    if overview.state == Health::Unavailable {
        page.line(format_args!("still UNAVAILABLE: {}", overview.summary));
    }
    page
}
