//! Tables of servers, with their hosts.

use std::collections::BTreeMap;

use crate::{Page, Tone};

/// The title of a last column of prose, which [`Page::table_with_notes`] can move below the table.
pub(super) const NOTE: &str = "note";

/// One server in a table.
pub(super) struct Row<'a> {
    pub(super) name: &'a str,
    pub(super) host: Option<&'a str>,
    pub(super) cells: Vec<(String, Tone)>,
}

/// Prints a table of servers. Known hosts are its second column if that wraps no cell, and otherwise follow it as text.
pub(super) fn print_servers(page: &mut Page, header: &[&str], mut rows: Vec<Row<'_>>) {
    let mut header = header.to_vec();
    let has_notes = header.last() == Some(&NOTE);
    if rows.iter().any(|row| row.host.is_some()) && has_room(page, &header, &rows, has_notes) {
        header.insert(1, "host");
        for row in &mut rows {
            row.cells.insert(1, host_cell(row.host.take()));
        }
    }
    let mut by_host: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (host, name) in rows.iter().filter_map(|row| Some((row.host?, row.name))) {
        by_host.entry(host).or_default().push(name);
    }
    let cells = rows.into_iter().map(|row| row.cells).collect();
    if has_notes {
        page.table_with_notes(&header, cells);
    } else {
        page.table(&header, cells);
    }
    if !by_host.is_empty() {
        let hosts = by_host
            .iter()
            .map(|(host, names)| format!("{} on {host}", names.join(", ")));
        page.line(format_args!("hosts: {}", Vec::from_iter(hosts).join("; ")));
    }
}

/// Whether the table fits with a column of hosts, and without its notes.
fn has_room(page: &Page, header: &[&str], rows: &[Row<'_>], has_notes: bool) -> bool {
    let columns = header.len() - usize::from(has_notes);
    let header = Vec::from_iter(header.iter().copied().take(columns).chain(["host"]));
    let rows = rows.iter().map(|row| {
        let cells = row.cells.iter().take(columns).cloned();
        cells.chain([host_cell(row.host)]).collect()
    });
    page.fits(&header, rows.collect())
}

fn host_cell(host: Option<&str>) -> (String, Tone) {
    (host.unwrap_or("-").to_owned(), Tone::Plain)
}
