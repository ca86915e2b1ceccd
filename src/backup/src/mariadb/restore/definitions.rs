//! Triggers, routines, views and events, with the definer and the session settings that they were created with.

use mysql_async::Row;
use serde::Deserialize;

use super::session::{SETTINGS, STATEMENT_MAX, Session, bytes, field, identifier, literal};
use super::{Outcome, Selection};
use crate::{Context as _, Error, Result};

/// Columns of `SHOW CREATE` that are also session variables.
const CONTEXT: [&str; 4] = ["sql_mode", "time_zone", "character_set_client", "collation_connection"];

/// An idempotent statement that runs in the destination schema once the tables are there.
pub(super) struct Definition {
    label: String,
    /// Its name, if it is a trigger.
    trigger: Option<String>,
    /// `SET` assignments.
    context: Vec<String>,
    sql: Vec<u8>,
    /// It can depend on objects outside the selection, so a failure is reported without failing the restore.
    optional: bool,
}

/// An entry of `quorate.schedule`.
#[derive(Deserialize)]
struct ScheduledEvent {
    schema: String,
    name: String,
    enabled: bool,
}

impl Definition {
    pub(super) fn optional(label: String, sql: String) -> Self {
        Self {
            label,
            trigger: None,
            context: Vec::new(),
            sql: sql.into_bytes(),
            optional: true,
        }
    }

    pub(super) fn is_trigger(&self, name: &str) -> bool {
        self.trigger.as_deref() == Some(name)
    }

    async fn show(session: &mut Session, kind: &str, name: &str) -> Result<Self> {
        let label = format!("{} {}", kind.to_lowercase(), identifier(name));
        let row = session.row(&format!("SHOW CREATE {label}"), STATEMENT_MAX).await?;
        let column = match kind {
            "VIEW" => 1,
            "EVENT" => 3,
            _ => 2,
        };
        let rest = bytes(&row, column).and_then(|sql| sql.strip_prefix(b"CREATE "));
        let rest = rest.ok_or_else(|| Error::damaged(format!("cannot read the definition of {label}")))?;
        Ok(Self {
            label,
            trigger: (kind == "TRIGGER").then(|| name.to_owned()),
            context: context(&row),
            sql: [b"CREATE OR REPLACE ".as_slice(), rest].concat(),
            optional: kind == "VIEW",
        })
    }
}

fn context(row: &Row) -> Vec<String> {
    CONTEXT
        .iter()
        .filter_map(|name| Some(format!("{name}={}", literal(&field(row, name)?))))
        .collect()
}

/// Reads the triggers of the selected tables and drops them, since a table with triggers cannot move to another schema.
pub(super) async fn detach_triggers(
    session: &mut Session,
    selection: &Selection,
    outcome: &mut Outcome,
) -> Result<Vec<Definition>> {
    let sql = format!(
        "SELECT TRIGGER_NAME, EVENT_OBJECT_TABLE, CONCAT(ACTION_TIMING, ' ', EVENT_MANIPULATION), DEFINER, CHARACTER_SET_CLIENT \
        FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {} ORDER BY ACTION_ORDER",
        literal(&selection.from.schema)
    );
    let mut triggers = Vec::new();
    for [name, table, event, definer, charset] in session.texts(&sql).await? {
        if !selection.from.includes(&table) {
            continue;
        }
        let mut trigger = Definition::show(session, "TRIGGER", &name).await?;
        session.execute(&format!("DROP TRIGGER {}", identifier(&name))).await?;
        if selection.is_copy() && selection.from.table.is_some() {
            outcome.note(format!("{} is omitted from the copy", trigger.label));
            continue;
        }
        // The stored statement can name the original schema, and ACTION_STATEMENT loses backslashes, so the two are combined.
        let (columns, body) =
            split_trigger(&trigger.sql).ok_or_else(|| Error::failed(format!("cannot parse {}", trigger.label)))?;
        let head = format!(
            "CREATE OR REPLACE DEFINER={} TRIGGER {} {event} ",
            account(&definer),
            identifier(&name)
        );
        let on = format!(" ON {} FOR EACH ROW", identifier(&table));
        let sql = format!(
            "SELECT CONVERT({} USING {charset}), CONVERT({} USING {charset})",
            literal(&head),
            literal(&on)
        );
        let encoded = session.row(&sql, STATEMENT_MAX).await?;
        trigger.sql = [
            bytes(&encoded, 0).unwrap_or_default(),
            columns,
            bytes(&encoded, 1).unwrap_or_default(),
            body,
        ]
        .concat();
        triggers.push(trigger);
    }
    Ok(triggers)
}

/// Quotes `user@host`, or a role, which has no host.
fn account(definer: &str) -> String {
    match definer.rsplit_once('@').unwrap_or((definer, "")) {
        (role, "") => identifier(role),
        (user, host) => format!("{}@{}", identifier(user), identifier(host)),
    }
}

/// Returns the `OF columns` clause of `CREATE TRIGGER`, which is usually empty, and the text after `FOR EACH ROW`.
fn split_trigger(sql: &[u8]) -> Option<(&[u8], &[u8])> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
    let (mut at, mut previous, mut columns) = (0, Vec::new(), 0..0);
    loop {
        let rest = sql.get(at..)?;
        let through = |end: &[u8]| Some(rest[1..].windows(end.len()).position(|window| window == end)? + 1 + end.len());
        at += match rest {
            [] => return None,
            [quote @ (b'`' | b'"' | b'\''), ..] => through(&[*quote])?,
            [b'/', b'*', ..] => through(b"*/")?,
            [b'#', ..] | [b'-', b'-', ..] => through(b"\n")?,
            [first, ..] if is_word(first) => {
                let word: Vec<u8> = rest
                    .iter()
                    .copied()
                    .take_while(is_word)
                    .map(|byte| byte.to_ascii_uppercase())
                    .collect();
                match (previous.as_slice(), word.as_slice()) {
                    (b"EACH", b"ROW") => return Some((sql.get(columns)?, &rest[word.len()..])),
                    (b"UPDATE", b"OF") => columns = at..at,
                    (_, b"ON") if columns.start > 0 => columns.end = at,
                    _ => {}
                }
                previous = word;
                previous.len()
            }
            _ => 1,
        };
    }
}

/// Reads the routines, views and events of the selected database, which must be the session's default.
pub(super) async fn of_database(
    session: &mut Session,
    selection: &Selection,
    outcome: &mut Outcome,
) -> Result<Vec<Definition>> {
    let schema = literal(&selection.from.schema);
    let mut definitions = Vec::new();
    for [kind, name, mode] in session
        .texts(&format!(
            "SELECT type, name, sql_mode FROM mysql.proc WHERE db = {schema} ORDER BY type"
        ))
        .await?
    {
        // SHOW CREATE PACKAGE needs Oracle mode.
        session.execute(&format!("SET sql_mode={}", literal(&mode))).await?;
        definitions.push(Definition::show(session, &kind, &name).await?);
    }
    session.execute(SETTINGS).await?;
    for [name, kind, _] in session.tables(&selection.from.schema).await? {
        if kind == "VIEW" {
            definitions.push(Definition::show(session, &kind, &name).await?);
        }
    }
    // A replica marks every event SLAVESIDE_DISABLED. The primary records which ones are enabled.
    let schedule: Vec<ScheduledEvent> = match session
        .texts("SELECT events FROM quorate.schedule WHERE id = 1")
        .await?
        .pop()
    {
        Some([json]) => serde_json::from_str(&json).context("cannot read quorate.schedule")?,
        None => Vec::new(),
    };
    for [name, status] in session
        .texts(&format!("SELECT name, status FROM mysql.event WHERE db = {schema}"))
        .await?
    {
        let recorded = schedule
            .iter()
            .find(|event| event.schema == selection.from.schema && event.name == name.to_lowercase());
        let status = if !selection.is_copy() && recorded.map_or(status == "ENABLED", |event| event.enabled) {
            "ENABLED"
        } else {
            outcome.note(format!("event {} is disabled", identifier(&name)));
            "DISABLED"
        };
        session
            .execute(&format!(
                "UPDATE mysql.event SET status = '{status}' WHERE db = {schema} AND name = {}",
                literal(&name)
            ))
            .await?;
        definitions.push(Definition::show(session, "EVENT", &name).await?);
    }
    Ok(definitions)
}

/// Leaves out of a copy the triggers, routines and events that name the original schema, and so could change its rows.
pub(super) fn omit_references(definitions: &mut Vec<Definition>, schema: &str, outcome: &mut Outcome) {
    for definition in definitions.extract_if(.., |it| !it.optional && has_qualifier(&it.sql, schema)) {
        outcome.note(format!(
            "{} is omitted from the copy, because it names {}",
            definition.label,
            identifier(schema)
        ));
    }
}

/// Whether `schema.` occurs in any quoting or case. Strings count too, because a routine can execute them.
fn has_qualifier(sql: &[u8], schema: &str) -> bool {
    let plain = |text: &str| text.to_lowercase().replace("``", "`").replace(['`', '"'], " ");
    let (sql, schema) = (plain(&String::from_utf8_lossy(sql)), plain(schema));
    sql.match_indices(&schema).any(|(at, _)| {
        let continues_word = sql[..at].ends_with(|it: char| it.is_alphanumeric() || "_$".contains(it));
        !continues_word && sql[at + schema.len()..].trim_start().starts_with('.')
    })
}

/// Creates the objects in the session's default schema. Views can depend on each other, so they are retried while any succeeds.
pub(super) async fn create(session: &mut Session, mut pending: Vec<Definition>, outcome: &mut Outcome) -> Result<()> {
    loop {
        let (attempted, mut errors) = (pending.len(), Vec::new());
        for definition in std::mem::take(&mut pending) {
            if !definition.context.is_empty() {
                session
                    .execute(&format!("SET {}", definition.context.join(", ")))
                    .await?;
            }
            let created = session.execute_bytes(definition.sql.clone()).await;
            match created.with_context(|| format!("cannot restore {}", definition.label)) {
                Err(error) if definition.optional => {
                    errors.push(error);
                    pending.push(definition);
                }
                created => created?,
            }
            session.execute(SETTINGS).await?;
        }
        if pending.len() == attempted {
            for error in errors {
                outcome.note(error.to_string());
            }
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_to_the_original_schema_are_found_in_any_spelling() {
        for sql in [
            "DELETE FROM shop.t",
            "DELETE FROM`Shop` . t",
            "EXECUTE IMMEDIATE 'DROP TABLE \"shop\".t'",
        ] {
            assert!(has_qualifier(sql.as_bytes(), "shop"), "{sql}");
        }
        assert!(!has_qualifier(b"UPDATE workshop.t SET shop = shop2.n", "shop"));
    }

    #[test]
    fn a_trigger_body_is_found_behind_quotes_and_comments() {
        for (sql, columns, body) in [
            (
                "CREATE TRIGGER app.a BEFORE INSERT ON app.t for\neach row SET @a='each row'",
                "",
                " SET @a='each row'",
            ),
            (
                "CREATE TRIGGER `each row``` /* each row */ AFTER DELETE -- it's\nON t FOR EACH ROW\nDO 1",
                "",
                "\nDO 1",
            ),
            (
                "CREATE TRIGGER a BEFORE UPDATE OF `on`, b ON t FOR EACH ROW DO 1",
                "OF `on`, b ",
                " DO 1",
            ),
        ] {
            assert_eq!(
                split_trigger(sql.as_bytes()),
                Some((columns.as_bytes(), body.as_bytes())),
                "{sql}"
            );
        }
        assert_eq!(split_trigger(b"CREATE TRIGGER `a"), None);
    }

    #[test]
    fn definers_are_users_or_roles() {
        assert_eq!(account("a@b@%"), "`a@b`@`%`");
        assert_eq!(account("owners@"), "`owners`");
    }
}
