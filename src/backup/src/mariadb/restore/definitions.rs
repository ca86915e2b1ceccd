//! Selects the triggers, routines, views and events that a restore creates.

use quorate_copy::{Kind, Program, Session};
use quorate_sql::quote::{identifier, literal};
use serde::Deserialize;

use super::{Outcome, Selection};
use crate::{Context as _, Result};

/// An entry of `quorate.schedule`.
#[derive(Deserialize)]
struct ScheduledEvent {
    schema: String,
    name: String,
    enabled: bool,
}

/// Returns the programs for the destination schema. It drops the triggers, since a table with triggers cannot change its schema.
pub(super) async fn detach(
    session: &mut Session,
    selection: &Selection,
    outcome: &mut Outcome,
) -> Result<Vec<Program>> {
    let from = &selection.from;
    let mut programs = Program::triggers(session, &from.schema).await?;
    programs.retain(|it| matches!(&it.kind, Kind::Trigger { table, .. } if from.includes(table)));
    for trigger in &programs {
        trigger.remove(session).await?;
    }
    if from.table.is_none() {
        programs.extend(Program::routines_and_views(session, &from.schema).await?);
        set_event_status(session, selection, outcome).await?;
        programs.extend(Program::events(session, &from.schema).await?);
    }
    if selection.is_copy() {
        programs.retain(|program| suits_copy(program, selection, outcome));
    }
    for program in &mut programs {
        program.schema.clone_from(&selection.to.schema);
    }
    Ok(programs)
}

/// A copy must not change the original's rows.
fn suits_copy(program: &Program, selection: &Selection, outcome: &mut Outcome) -> bool {
    let from = &selection.from;
    if from.table.is_some() {
        outcome.note(format!("{program} is omitted from the copy"));
        return false;
    }
    let (names_original, is_view) = (has_qualifier(&program.text, &from.schema), program.kind == Kind::View);
    if names_original && is_view {
        outcome.note(format!("the copy of {program} still refers to {from}"));
    } else if names_original {
        outcome.note(format!(
            "{program} is omitted from the copy, because it names {}",
            identifier(&from.schema)
        ));
    }
    is_view || !names_original
}

/// A replica marks every event SLAVESIDE_DISABLED. The primary records which ones are enabled.
async fn set_event_status(session: &mut Session, selection: &Selection, outcome: &mut Outcome) -> Result<()> {
    let schema = literal(&selection.from.schema);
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
            .run(format!(
                "UPDATE mysql.event SET status = '{status}' WHERE db = {schema} AND name = {}",
                literal(&name)
            ))
            .await?;
    }
    Ok(())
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
}
