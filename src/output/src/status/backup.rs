//! The status of backups as text.

use quorate_api::rest::{BackupRunView, BackupStatus};

use crate::time;
use crate::{Page, Tone};

pub(super) fn print(page: &mut Page, status: &BackupStatus) {
    page.line("");
    let on_host = status.host.as_ref().map(|host| format!(" on {host}"));
    match (&status.worker, &status.repository) {
        (Some(worker), Some(repository)) if status.connected => {
            let on_host = on_host.unwrap_or_default();
            page.line(format_args!("Backups: worker {worker}{on_host} writes to {repository}"));
        }
        _ => {
            let last = on_host.map(|on_host| format!("; the last one ran{on_host}"));
            page.line(format_args!(
                "Backups: no worker is connected{}",
                last.unwrap_or_default()
            ));
        }
    }
    let cell = |value: Option<u64>, text: fn(u64) -> String| (value.map_or_else(|| "-".to_owned(), text), Tone::Plain);
    let rows = status.clusters.iter().map(|it| {
        vec![
            (format!("{}/{}", it.engine.key(), it.cluster), Tone::Strong),
            (it.backups.to_string(), Tone::Plain),
            cell(it.restorable_from_unix_ms, rfc3339),
            cell(it.restorable_to_unix_ms, rfc3339),
            cell(it.archive_lag_ms, time::span),
        ]
    });
    if !status.clusters.is_empty() {
        page.table(
            &["cluster", "backups", "restorable from", "to", "archive lag"],
            rows.collect(),
        );
    }
    page.line(format_args!("last backup: {}", outcome(status.last_backup.as_ref())));
    page.line(format_args!(
        "last restore drill: {}",
        outcome(status.last_drill.as_ref())
    ));
    if let Some(next) = status.next_backup_unix_ms {
        page.line(format_args!("next backup: {}", rfc3339(next)));
    }
    for finding in &status.findings {
        page.line(format_args!(
            "{} ({}): {}",
            finding.problem, finding.code, finding.remedy
        ));
    }
}

/// The form that `restore --to-time` accepts.
fn rfc3339(unix_ms: u64) -> String {
    quorate_backup::rfc3339(quorate_model::UnixMillis(unix_ms))
}

fn outcome(run: Option<&BackupRunView>) -> String {
    match run.map(|it| (it.succeeded, it.succeeded_unix_ms)) {
        None => "none".to_owned(),
        Some((_, None)) => "FAILED".to_owned(),
        Some((true, Some(at))) => format!("succeeded at {}", rfc3339(at)),
        Some((false, Some(at))) => format!("FAILED; the last success was at {}", rfc3339(at)),
    }
}
