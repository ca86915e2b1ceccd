//! Validates backup requests and turns them into tasks. The worker checks what depends on the repository or on an
//! engine.

use quorate_api::rest::{BackupFindRequest, ErrorCode, RestoreRequest, RestoreScope};
use quorate_model::UnixMillis;
use quorate_model::backup::{Find, Restore, RestorePoint, Scope, TableName, Target, Task};
use quorate_model::mariadb::Gtid;

use crate::rest::error::ApiError;

/// MariaDB's limit for identifiers. Bucket names and ids are shorter.
const NAME_CHARS_MAX: usize = 64;

fn invalid(problem: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::Invalid, problem, "see docs/backup.md or /openapi.json")
}

fn name(field: &str, value: Option<&str>) -> Result<Option<String>, ApiError> {
    if value.is_some_and(|it| !(1..=NAME_CHARS_MAX).contains(&it.chars().count()) || it.contains('\0')) {
        return Err(invalid(format!(
            "`{field}` must have 1 to {NAME_CHARS_MAX} characters, and no NUL"
        )));
    }
    Ok(value.map(str::to_owned))
}

pub(super) fn find(body: &BackupFindRequest) -> Result<Task, ApiError> {
    if body.until_unix_ms.is_some() && body.since_unix_ms > body.until_unix_ms {
        return Err(invalid("the start of the search is after its end"));
    }
    Ok(Task::Find(Find {
        cluster: body.cluster.clone(),
        lineage: name("lineage", body.lineage.as_deref())?,
        since: body.since_unix_ms.map(UnixMillis),
        until: body.until_unix_ms.map(UnixMillis),
        min_rows: body.min_rows,
    }))
}

pub(super) fn restore(body: &RestoreRequest) -> Result<Task, ApiError> {
    refuse_unused(body)?;
    let target = match (body.to_unix_ms, &body.to_gtid) {
        (None, None) => Target::Latest,
        (Some(at), None) => Target::Time(UnixMillis(at)),
        (None, Some(gtid)) => Target::Gtid(gtid.parse::<Gtid>().map_err(|error| invalid(error.to_string()))?),
        (Some(_), Some(_)) => return Err(invalid("`to_unix_ms` cannot be combined with `to_gtid`")),
    };
    Ok(Task::Restore(Box::new(Restore {
        cluster: body.cluster.clone(),
        scope: scope(body)?,
        point: RestorePoint {
            lineage: name("lineage", body.lineage.as_deref())?,
            target,
        },
        overwrite: body.overwrite,
        allow_changes: body.allow_changes,
        dry_run: body.dry_run,
    })))
}

/// An ignored field would restore more than the caller means, or into another place.
fn refuse_unused(body: &RestoreRequest) -> Result<(), ApiError> {
    let is = |scope| body.scope == scope;
    let is_sql = is(RestoreScope::Table) || is(RestoreScope::Database);
    let fields = [
        ("cluster", &body.cluster, !is(RestoreScope::NewTier)),
        ("database", &body.database, is_sql),
        ("as_database", &body.as_database, is_sql),
        ("to_gtid", &body.to_gtid, is_sql || is(RestoreScope::NewTier)),
        ("table", &body.table, is(RestoreScope::Table)),
        ("as_table", &body.as_table, is(RestoreScope::Table)),
        ("bucket", &body.bucket, is(RestoreScope::Bucket)),
        ("as_bucket", &body.as_bucket, is(RestoreScope::Bucket)),
    ];
    match fields.iter().find(|(_, value, applies)| value.is_some() && !applies) {
        Some((field, ..)) => Err(invalid(format!("`{field}` does not apply to this scope of restore"))),
        None => Ok(()),
    }
}

fn scope(body: &RestoreRequest) -> Result<Scope, ApiError> {
    let databases = || renamed("database", body.database.as_deref(), body.as_database.as_deref());
    match body.scope {
        RestoreScope::Table => {
            let (database, as_database) = databases()?;
            let (table, as_table) = renamed("table", body.table.as_deref(), body.as_table.as_deref())?;
            Ok(Scope::Table {
                from: TableName { database, table },
                to: TableName {
                    database: as_database,
                    table: as_table,
                },
            })
        }
        RestoreScope::Database => databases().map(|(from, to)| Scope::Database { from, to }),
        RestoreScope::Bucket => renamed("bucket", body.bucket.as_deref(), body.as_bucket.as_deref())
            .map(|(from, to)| Scope::Bucket { from, to }),
        RestoreScope::Redis => Ok(Scope::Redis),
        RestoreScope::NewTier => Ok(Scope::NewTier),
    }
}

/// The name in the backup, and the name to write.
fn renamed(field: &str, from: Option<&str>, to: Option<&str>) -> Result<(String, String), ApiError> {
    let from = name(field, from)?.ok_or_else(|| invalid(format!("`{field}` is required for this scope of restore")))?;
    let to = name(&format!("as_{field}"), to)?.unwrap_or_else(|| from.clone());
    Ok((from, to))
}
