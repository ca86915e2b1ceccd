//! `model list` and `model prune`.

use indicatif::HumanBytes;
use quorate_output::time::moment;
use quorate_output::{Console, Exit, Tone, table};
use quorate_registry::client::Client;
use quorate_registry::wire::{Filter, Prune, VersionView};

#[derive(Debug, clap::Args)]
pub(super) struct PruneOptions {
    /// Only this model
    name: Option<String>,
    /// How many of each model's newest versions to keep, besides those in use
    #[arg(long, default_value_t = 3, value_name = "N")]
    keep: usize,
    /// Also delete objects older than 24 hours that the database does not refer to; not while it is empty or outdated
    #[arg(long)]
    orphans: bool,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn list(console: Console, client: &Client, model: Option<String>) -> anyhow::Result<Exit> {
    let versions = client.versions(&Filter { model, pool: None }).await?;
    if console.json {
        console.document(&versions)?;
    } else if versions.is_empty() {
        console.remark("no versions found; add one with: quorate model push NAME DIR");
    } else {
        show(console, &versions);
    }
    Ok(Exit::Ok)
}

pub(super) async fn prune(console: Console, client: &Client, options: PruneOptions) -> anyhow::Result<Exit> {
    let PruneOptions {
        name,
        keep,
        orphans,
        dry_run,
    } = options;
    let pruned = client
        .prune(&Prune {
            model: name,
            keep,
            orphans,
            dry_run,
        })
        .await?;
    if console.json {
        console.document(&pruned)?;
        return Ok(Exit::Ok);
    }
    if !pruned.versions.is_empty() {
        show(console, &pruned.versions);
    }
    console.line(format_args!(
        "{} {} version(s), {} of unused chunks and {} orphaned object(s)",
        if dry_run { "would delete" } else { "deleted" },
        pruned.versions.len(),
        HumanBytes(pruned.bytes),
        pruned.orphans
    ));
    Ok(Exit::Ok)
}

fn show(console: Console, versions: &[VersionView]) {
    let rows = versions.iter().map(|it| {
        vec![
            (it.model.clone(), Tone::Strong),
            (it.version.to_string(), Tone::Plain),
            (format!("{:.12}", it.digest), Tone::Plain),
            (HumanBytes(it.size).to_string(), Tone::Plain),
            (moment(it.created_ms), Tone::Plain),
            (it.author.clone(), Tone::Plain),
            (it.pools.join(", "), Tone::Good),
        ]
    });
    console.line(table(
        console,
        &["model", "version", "digest", "size", "pushed", "by", "pools"],
        rows.collect(),
    ));
}
