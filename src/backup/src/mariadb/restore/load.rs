//! Loads the exported tables into the cluster's staging schema, and compares them with the scratch server's.

use quorate_copy::{Comparison, Refusal, Session, sample};
use quorate_sql::quote::identifier;

use super::export::{Export, Exported};
use super::session::Writer;
use crate::{Context as _, Error, Progress, Result};

/// Returns the number of rows. Starts again if the connection is lost, as it is at every failover.
pub(super) async fn load(
    writer: &mut Writer<'_>,
    scratch: &mut Session,
    staging: &str,
    export: &Export,
    progress: &Progress,
) -> Result<u64> {
    loop {
        let loaded = Box::pin(attempt(&mut writer.session, scratch, staging, export, progress)).await;
        if loaded.is_ok() || !writer.has_reconnected().await {
            return loaded;
        }
    }
}

async fn attempt(
    live: &mut Session,
    scratch: &mut Session,
    staging: &str,
    export: &Export,
    progress: &Progress,
) -> Result<u64> {
    live.run(format!("CREATE OR REPLACE DATABASE {staging} {}", export.options))
        .await?;
    live.enter(staging).await?;
    let mut count = 0;
    for exported in &export.tables {
        let name = identifier(&exported.table.name);
        progress.step(format!("loading {name}"));
        count += load_table(live, scratch, exported, progress)
            .await
            .with_context(|| format!("cannot load {name}"))?;
    }
    Ok(count)
}

async fn load_table(
    live: &mut Session,
    scratch: &mut Session,
    exported: &Exported,
    progress: &Progress,
) -> Result<u64> {
    let Exported {
        table,
        has_rows,
        loading,
    } = exported;
    let mut parts = table.differences(&table.create(live, &table.schema).await?);
    // The rehearsal has compared them on one version. Two versions print the same definition differently.
    parts.retain(|part| {
        live.version == scratch.version && !loading.refusals.contains(&Refusal::Definition { part: part.clone() })
    });
    if !parts.is_empty() {
        return Err(Error::failed(format!(
            "the cluster's settings change {}",
            sample(&parts)
        )));
    }
    if !has_rows {
        return Ok(0);
    }
    let count = table
        .copy_rows(loading, scratch, live, &|bytes| progress.add(bytes))
        .await?;
    let accepted = Vec::from_iter(loading.refusals.iter().filter_map(Refusal::column));
    match table.compare_rows(scratch, live, &accepted).await? {
        Comparison::Equal => Ok(count),
        Comparison::Different(what) => Err(Error::failed(format!("the backup and its copy differ: {what}"))),
    }
}
