//! The tables of `backup list` and `backup find`.

use indicatif::HumanBytes;
use quorate_backup::inspect::{Changes, Listing};
use quorate_output::{Console, Tone, table};

pub(super) fn listing(console: Console, listing: &Listing) -> anyhow::Result<()> {
    if console.json {
        return console.document(listing);
    }
    if listing.backups.is_empty() {
        console.line("there are no backups; take one with `quorate backup create`");
    }
    for backups in listing.backups.chunk_by(|a, b| a.lineage == b.lineage) {
        let lineage = &backups[0].lineage;
        let rows = backups.iter().map(|it| {
            vec![
                (it.time.clone(), Tone::Strong),
                (format!("{}/{}", it.kind, it.cluster), Tone::Plain),
                (it.id.clone(), Tone::Plain),
                (HumanBytes(it.stored_bytes).to_string(), Tone::Plain),
                (it.gtid.clone().unwrap_or_default(), Tone::Plain),
            ]
        });
        console.line(format_args!("lineage {lineage}"));
        console.line(table(
            console,
            &["time", "cluster", "backup", "size", "GTID"],
            rows.collect(),
        ));
        for it in listing.windows.iter().filter(|it| it.lineage == *lineage) {
            console.line(format_args!(
                "mariadb/{} is restorable from {} to {} (GTID {})",
                it.cluster, it.from, it.to, it.to_gtid
            ));
        }
    }
    if listing.truncated {
        console.remark("older backups are not shown; --repository lists all");
    }
    Ok(())
}

pub(super) fn changes(console: Console, found: &Changes) -> anyhow::Result<()> {
    if console.json {
        return console.document(found);
    }
    if found.changes.is_empty() {
        console.line("found no DROP, TRUNCATE, or large delete or update");
        return Ok(());
    }
    let rows = found.changes.iter().map(|it| {
        let rows = it.rows.map(|rows| format!(" ({rows} rows)")).unwrap_or_default();
        vec![
            (it.time.clone(), Tone::Plain),
            (it.gtid.clone(), Tone::Plain),
            (it.before.clone(), Tone::Strong),
            (it.schema.clone(), Tone::Plain),
            (format!("{}{rows}", it.statement), Tone::Plain),
        ]
    });
    console.line(table(
        console,
        &["time", "GTID", "GTID before", "database", "statement"],
        rows.collect(),
    ));
    console.remark(
        "to get the data as it was just before a statement, pass its `GTID before` to `quorate restore --to-gtid`",
    );
    if found.truncated {
        console.remark("older statements are not shown; narrow the search with --until or --min-rows");
    }
    Ok(())
}
