//! Restores a table or database into the running cluster. Applications never see a partly loaded table, or a missing one.

use quorate_copy::{Session, filer_schemas, sample};
use quorate_sql::quote::{identifier, literal};

use super::export::Export;
use super::journal::{self, Journal, Settled};
use super::rehearsal::rehearse;
use super::scratch::Scratch;
use super::selection::retained;
use super::session::Writer;
use super::swap::Swap;
use super::{Outcome, Request, Source, Tier, load, related};
use crate::{Context as _, Error, Progress, Result, now};

/// What [`resume`] has found.
#[derive(Debug, Default)]
pub struct Resumed {
    /// Present if it has completed the request.
    pub outcome: Option<Outcome>,
    /// When the other restores that it has ended left tables without their triggers or foreign keys.
    pub warnings: Vec<String>,
}

/// Finishes or undoes the restores that were interrupted.
pub async fn resume(request: Option<&Request>, tier: &Tier) -> Result<Resumed> {
    let (mut writer, mut resumed) = (Writer::connect(tier).await?, Resumed::default());
    for staging in journal::staging_schemas(&mut writer.session).await? {
        let is_requested = |journal: &Journal| {
            request.is_some_and(|it| {
                staging == it.selection.staging() && (journal.job == it.job || journal.point == it.point)
            })
        };
        let journal = match settle(&mut writer, &staging).await? {
            None => continue,
            Some(Settled::Finished(journal)) if is_requested(&journal) => {
                let detached = journal.began;
                resumed.outcome = Some(journal.conclude(detached));
                continue;
            }
            Some(Settled::Finished(journal) | Settled::Undone(journal)) => journal,
        };
        if let Some(warning) = journal.swap.unguarded(journal.began) {
            tracing::warn!(job = %journal.job, "a restore was interrupted: {warning}");
            resumed
                .warnings
                .push(format!("job {} was interrupted: {warning}", journal.job));
        }
        journal::discard(&mut writer.session, &staging).await?;
    }
    Ok(resumed)
}

/// Drops the replaced tables, once the caller has recorded that the restore succeeded.
pub async fn clean_up(request: &Request, tier: &Tier) -> Result<()> {
    let (mut writer, staging) = (Writer::connect(tier).await?, request.selection.staging());
    loop {
        let dropped = journal::discard(&mut writer.session, &staging).await;
        if dropped.is_ok() || !writer.has_reconnected().await {
            return dropped.with_context(|| format!("cannot drop the databases {staging} and {}", retained(&staging)));
        }
    }
}

/// A restore that has been rehearsed and loaded, and has not changed a live table.
#[derive(Debug)]
pub struct Staged(Journal);

impl Staged {
    /// What [`Self::publish`] would restore.
    #[must_use]
    pub fn outcome(self) -> Outcome {
        self.0.outcome
    }

    /// Exchanges the tables. It must run to its end; after a crash, [`resume`] takes over.
    pub async fn publish(mut self, tier: &Tier) -> Result<Outcome> {
        let (mut writer, mut detached) = (Writer::connect(tier).await?, None);
        self.0.began = Some(now());
        let committed = Box::pin(self.0.commit(&mut writer.session, &mut detached)).await;
        if let Some(Settled::Finished(journal)) = settle(&mut writer, &self.0.staging).await? {
            return Ok(journal.conclude(detached));
        }
        let cause = committed.err().unwrap_or_else(|| Error::failed("the journal is gone"));
        Err(cause).context(self.0.swap.unguarded(detached).map_or_else(
            || "the live tables are unchanged, and the restore can be repeated".to_owned(),
            |warning| format!("the restore was undone and can be repeated, but {warning}"),
        ))
    }
}

async fn settle(writer: &mut Writer<'_>, staging: &str) -> Result<Option<Settled>> {
    loop {
        let settled = Box::pin(journal::settle(&mut writer.session, staging)).await;
        if settled.is_ok() || !writer.has_reconnected().await {
            return settled;
        }
    }
}

/// Recovers and rehearses the selection. Unless it is a dry run, also loads it into a staging schema and verifies it.
pub async fn stage(source: &Source<'_>, request: &Request, tier: &Tier, progress: &Progress) -> Result<Staged> {
    let (selection, mut outcome) = (&request.selection, Outcome::new(source.plan));
    // Fail before the recovery, which can take hours. The primary can change meanwhile, so the connection is not kept.
    check(&mut tier.connect().await?, request, &outcome).await?;
    let mut scratch = Box::pin(Scratch::recover(
        source,
        &source.workspace.directory,
        &mut outcome,
        progress,
    ))
    .await?;
    let (scratch, mut live, staging) = (&mut scratch.session, tier.connect().await?, selection.staging());
    progress.step("rehearsing on the scratch server");
    related::note_cascades(scratch, selection, &mut outcome).await?;
    let mut export = Box::pin(Export::prepare(scratch, &mut live, selection, &mut outcome)).await?;
    outcome.tables = export.tables.len() as u64;
    let mut swap = Box::pin(plan(scratch, &mut live, request, &mut export, &mut outcome)).await?;
    note_existing(&mut live, request, &export, &mut outcome).await?;
    if request.dry_run || check(&mut live, request, &outcome).await? == Destination::Published {
        if request.dry_run {
            related::note_orphans(scratch, &mut live, &staging, &swap, &mut outcome).await?;
        }
        swap.keep_tables();
        for exported in export.tables.iter().filter(|it| it.has_rows) {
            outcome.rows += exported.table.count(scratch).await?;
        }
    } else {
        drop(live);
        let mut writer = Writer::connect(tier).await?;
        let steps = async {
            outcome.rows = load::load(&mut writer, scratch, &staging, &export, progress).await?;
            // The live definitions may have changed during the load.
            check(&mut writer.session, request, &outcome).await?;
            if swap != Swap::plan(&mut writer.session, &selection.to.schema, &export).await? {
                swap = plan(scratch, &mut writer.session, request, &mut export, &mut outcome).await?;
            }
            related::note_orphans(scratch, &mut writer.session, &staging, &swap, &mut outcome).await
        };
        let loaded: Result<()> = Box::pin(steps).await;
        if loaded.is_err() {
            let _dropped_by_next_run = writer.session.run(format!("DROP DATABASE IF EXISTS {staging}")).await;
        }
        loaded.with_context(|| format!("{} is unchanged, and the restore can be repeated", selection.to))?;
    }
    Ok(Staged(Journal {
        job: request.job,
        point: request.point.clone(),
        staging,
        swap,
        outcome,
        began: None,
    }))
}

/// Plans and rehearses the swap, and refuses changes that the request does not allow.
async fn plan(
    scratch: &mut Session,
    live: &mut Session,
    request: &Request,
    export: &mut Export,
    outcome: &mut Outcome,
) -> Result<Swap> {
    let swap = Swap::plan(live, &request.selection.to.schema, export).await?;
    let rehearsed = Box::pin(rehearse(scratch, live, export, &swap)).await;
    if rehearsed.is_err() {
        related::check_types(scratch, live, &request.selection.staging(), &swap).await?;
    }
    let rehearsed = rehearsed?;
    if !rehearsed.changes.is_empty() && !request.allow_changes {
        return Err(Error::invalid(format!(
            "the restore would change data: {}. Accept that with --allow-changes, or restore exactly with --new-tier",
            sample(&rehearsed.changes)
        )));
    }
    outcome.changes = rehearsed.changes;
    if request.dry_run {
        rehearsed.omitted.iter().for_each(|note| outcome.note(note));
    }
    Ok(swap)
}

#[derive(Debug, PartialEq, Eq)]
enum Destination {
    Writable,
    /// A release without journals has published these tables, and was interrupted before the other objects.
    Published,
}

/// Refuses an unconfirmed overwrite.
async fn check(live: &mut Session, request: &Request, outcome: &Outcome) -> Result<Destination> {
    let (to, staging) = (&request.selection.to, request.selection.staging());
    if filer_schemas(live).await?.contains(&to.schema) {
        return Err(to.filer_metadata_error());
    }
    if !request.dry_run && !live.tables(&retained(&staging)).await?.is_empty() {
        return Err(Error::exists(format!(
            "the database {} has tables that an earlier restore replaced; drop it first",
            retained(&staging)
        )));
    }
    if request.overwrite || request.dry_run {
        return Ok(Destination::Writable);
    }
    let mut exists = live
        .tables(&to.schema)
        .await?
        .iter()
        .any(|[name, ..]| to.includes(name));
    let marker = format!("quorate_restore_marker_{}", outcome.gtid.seq);
    if exists && live.tables(&staging).await?.iter().any(|[name, ..]| *name == marker) {
        return Ok(Destination::Published);
    }
    if to.table.is_none() {
        let schema = literal(&to.schema);
        let sql =
            format!("SELECT 1 FROM mysql.proc WHERE db = {schema} UNION SELECT 1 FROM mysql.event WHERE db = {schema}");
        exists |= !live.texts::<1>(&sql).await?.is_empty();
    }
    if exists {
        return Err(Error::exists(format!(
            "{to} already exists; choose another name with --as, or replace it with --overwrite"
        )));
    }
    Ok(Destination::Writable)
}

async fn note_existing(live: &mut Session, request: &Request, export: &Export, outcome: &mut Outcome) -> Result<()> {
    let (to, existing) = (&request.selection.to, live.tables(&request.selection.to.schema).await?);
    let sequences = export.tables.iter().map(|it| &it.table).filter(|it| it.is_sequence());
    for sequence in
        sequences.filter(|it| !request.selection.is_copy() && existing.iter().all(|[name, ..]| *name != it.name))
    {
        outcome.note(format!(
            "sequence {} no longer exists, so it is restored as it was and can repeat values that other tables hold",
            identifier(&sequence.name)
        ));
    }
    for [name, kind, _] in existing {
        if kind != "VIEW" && to.includes(&name) && !export.has_table(&name) {
            outcome.note(format!("{} is not in the backup and is kept", identifier(&name)));
        } else if request.dry_run && export.has_table(&name) {
            outcome.note(format!(
                "{} exists and would be replaced{}",
                identifier(&name),
                if request.overwrite {
                    ""
                } else {
                    ", which needs --overwrite"
                }
            ));
        }
    }
    Ok(())
}
