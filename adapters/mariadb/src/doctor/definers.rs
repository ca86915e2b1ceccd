//! Views, triggers, routines and events whose definer does not exist.
//!
//! Views and triggers are read from their files: `information_schema` would open tables, and shows triggers only to accounts that may create them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use quorate_model::{Finding, FindingCode, Severity};

use super::abbreviated_list;
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

const OPERATION: &str = "check for missing definers";
const QUERIES: [&str; 2] = [
    "SELECT definer, CONCAT('routine ', db, '.', name) FROM mysql.proc WHERE security_type = 'DEFINER' AND db <> 'sys'",
    "SELECT DEFINER, CONCAT('event ', EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS",
];

/// The objects of each definer: `user@host`, or a role.
type Objects = BTreeMap<String, BTreeSet<String>>;

pub(crate) async fn check(session: &mut Session, deadline: Deadline) -> Result<Option<Finding>, SqlError> {
    let row = session.row(OPERATION, "SELECT @@datadir", deadline.left()).await?;
    let datadir = PathBuf::from(cell::<String>(&row, 0).unwrap_or_default());
    let mut objects = tokio::task::spawn_blocking(move || in_files(&datadir))
        .await
        .unwrap_or_default();
    for sql in QUERIES {
        let found = match pairs(session, sql, deadline).await {
            // A revoked grant returns at the next start, and must not hide the other findings until then.
            Err(error) if error.server_code().is_some() => continue,
            found => found?,
        };
        for (definer, object) in found {
            objects.entry(definer).or_default().insert(object);
        }
    }
    let accounts = pairs(session, "SELECT User, Host FROM mysql.global_priv", deadline).await?;
    objects.retain(|definer, _| !accounts.iter().any(|(user, host)| is_definer(user, host, definer)));
    let missing: Vec<String> = objects
        .into_iter()
        .map(|(definer, objects)| format!("{definer} ({})", abbreviated_list(&Vec::from_iter(objects))))
        .collect();
    Ok((!missing.is_empty()).then(|| Finding {
        code: FindingCode::DefinerMissing,
        severity: Severity::Warning,
        problem: format!("definers do not exist: {}", abbreviated_list(&missing)),
        lost_guarantee: "these objects, and writes that fire these triggers, fail with error 1449 or 1045".to_owned(),
        remedy: "on the primary: CREATE USER ... ACCOUNT LOCK and GRANT what the objects need, or recreate them with another DEFINER"
            .to_owned(),
    }))
}

async fn pairs(session: &mut Session, sql: &str, deadline: Deadline) -> Result<Vec<(String, String)>, SqlError> {
    let rows = session.rows(OPERATION, sql, deadline.left()).await?;
    Ok(rows.iter().filter_map(|row| cell(row, 0).zip(cell(row, 1))).collect())
}

/// The server resolves a definer like a login, so `u@%` serves the definer `u@10.0.0.1`. Roles have no host.
fn is_definer(user: &str, host: &str, definer: &str) -> bool {
    match definer.strip_prefix(user) {
        Some("" | "@") => host.is_empty(),
        Some(rest) => rest.strip_prefix('@').is_some_and(|wanted| host_matches(host, wanted)),
        None => false,
    }
}

/// Whether an account's host pattern, with `%` and `_`, matches a host.
pub(crate) fn host_matches(pattern: &str, host: &str) -> bool {
    let host = host.as_bytes();
    // The lengths of the host's prefixes that the pattern matches so far, ascending.
    let mut ends = vec![0];
    for symbol in pattern.bytes() {
        let fits = |end: &usize| {
            host.get(*end)
                .is_some_and(|byte| symbol == b'_' || symbol.eq_ignore_ascii_case(byte))
        };
        ends = match ends.first() {
            Some(&first) if symbol == b'%' => (first..=host.len()).collect(),
            _ => ends.into_iter().filter(fits).map(|end| end + 1).collect(),
        };
    }
    ends.contains(&host.len())
}

/// Files disappear while the server runs, so unreadable ones are skipped.
fn in_files(datadir: &Path) -> Objects {
    let entries = |path: &Path| {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    let stem = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let mut objects = Objects::new();
    for schema in entries(datadir).filter(|schema| !schema.ends_with("sys") && !schema.ends_with("performance_schema"))
    {
        for path in entries(&schema) {
            let (kind, definers) = match path.extension().and_then(|extension| extension.to_str()) {
                Some("frm") if !path.with_extension("ibd").exists() => ("view", Vec::from_iter(view_definer(&path))),
                Some("TRG") => ("trigger on", trigger_definers(&path).unwrap_or_default()),
                _ => continue,
            };
            for definer in definers.into_iter().filter(|definer| !definer.is_empty()) {
                objects
                    .entry(definer)
                    .or_default()
                    .insert(format!("{kind} {}.{}", stem(&schema), stem(&path)));
            }
        }
    }
    objects
}

/// The `key=value` lines of a definition file. Statements in it can have any character set.
fn fields(path: &Path, header: &[u8]) -> Option<BTreeMap<String, String>> {
    let mut lines = BufReader::new(File::open(path).ok()?)
        .split(b'\n')
        .map_while(Result::ok);
    lines.next().filter(|first| first == header)?;
    let fields = lines.filter_map(|line| {
        let line = String::from_utf8_lossy(&line);
        line.split_once('=')
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
    });
    Some(fields.collect())
}

fn view_definer(path: &Path) -> Option<String> {
    let fields = fields(path, b"TYPE=VIEW")?;
    let (user, host) = (fields.get("definer_user")?, fields.get("definer_host")?);
    // 0 is SQL SECURITY INVOKER.
    (fields.get("suid")? != "0").then(|| format!("{user}@{host}"))
}

fn trigger_definers(path: &Path) -> Option<Vec<String>> {
    Some(quoted_list(fields(path, b"TYPE=TRIGGERS")?.get("definers")?))
}

/// Parses `'a' 'b\'c'`.
fn quoted_list(text: &str) -> Vec<String> {
    let (mut items, mut symbols) = (Vec::new(), text.chars());
    while symbols.any(|symbol| symbol == '\'') {
        let mut item = String::new();
        while let Some(symbol) = symbols.next().filter(|symbol| *symbol != '\'') {
            item.extend(if symbol == '\\' { symbols.next() } else { Some(symbol) });
        }
        items.push(item);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definers_are_resolved_like_logins() {
        for (host, definer) in [
            ("%", "u@localhost"),
            ("%", "u@%"),
            ("10._.%.1", "u@10.0.20.1"),
            ("", "u"),
            ("", "u@"),
        ] {
            assert!(is_definer("u", host, definer), "{host} {definer}");
        }
        for (host, definer) in [
            ("localhost", "u@%"),
            ("%", "u2@%"),
            ("10.%", "u@localhost"),
            ("%", "u@"),
            ("", "u@%"),
        ] {
            assert!(!is_definer("u", host, definer), "{host} {definer}");
        }
    }

    #[test]
    fn trigger_definers_may_contain_quotes_and_spaces() {
        assert_eq!(quoted_list(r"'g\'o ne@%' 'r'"), ["g'o ne@%", "r"]);
    }
}
