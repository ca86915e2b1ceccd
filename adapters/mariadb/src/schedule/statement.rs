//! Parses the effect of a logged statement on scheduled events. Only the clauses before the event's body are read.
//!
//! This is needed because a replica's tables do not show whether an event is enabled: every replicated event is
//! `SLAVESIDE_DISABLED`.

use super::EventName;
use super::words::{Token, Words};

/// The effect of a statement on scheduled events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// An event was created.
    Created {
        event: EventName,
        enabled: bool,
        /// `IF NOT EXISTS`: an existing event is left unchanged.
        unless_exists: bool,
    },
    /// An event was altered.
    Altered {
        event: EventName,
        renamed: Option<EventName>,
        /// `None` if the state is unchanged.
        enabled: Option<bool>,
    },
    /// An event was dropped.
    Dropped(EventName),
    /// A schema was dropped with all its events.
    SchemaDropped(String),
}

/// Parses a statement whose default schema is `schema`. `None` if it affects no event.
pub(super) fn change(text: &str, schema: &str) -> Option<Change> {
    let mut words = Words::new(text);
    match words.word()?.as_str() {
        "CREATE" => {
            let replaces = words.consume(&["OR", "REPLACE"]);
            if words.consume(&["DATABASE"]) || words.consume(&["SCHEMA"]) {
                return replaces.then(|| words.name()).flatten().map(Change::SchemaDropped);
            }
            skip_definer(&mut words);
            if !words.consume(&["EVENT"]) {
                return None;
            }
            let unless_exists = words.consume(&["IF", "NOT", "EXISTS"]);
            let event = event(&mut words, schema)?;
            let (_, enabled) = clauses(&mut words, schema);
            Some(Change::Created {
                event,
                enabled: enabled.unwrap_or(true),
                unless_exists,
            })
        }
        "ALTER" => {
            skip_definer(&mut words);
            if !words.consume(&["EVENT"]) {
                return None;
            }
            let event = event(&mut words, schema)?;
            let (renamed, enabled) = clauses(&mut words, schema);
            Some(Change::Altered {
                event,
                renamed,
                enabled,
            })
        }
        "DROP" => {
            let drops_schema = words.consume(&["DATABASE"]) || words.consume(&["SCHEMA"]);
            if !drops_schema && !words.consume(&["EVENT"]) {
                return None;
            }
            words.consume(&["IF", "EXISTS"]);
            if drops_schema {
                return words.name().map(Change::SchemaDropped);
            }
            event(&mut words, schema).map(Change::Dropped)
        }
        _ => None,
    }
}

/// `DEFINER = user@host`, or `CURRENT_USER`, with or without parentheses.
fn skip_definer(words: &mut Words<'_>) {
    if !words.consume(&["DEFINER"]) {
        return;
    }
    words.consume_symbol('=');
    words.name();
    if words.consume_symbol('@') {
        words.name();
    }
    if words.consume_symbol('(') {
        words.consume_symbol(')');
    }
}

fn event(words: &mut Words<'_>, schema: &str) -> Option<EventName> {
    let first = words.name()?;
    Some(if words.consume_symbol('.') {
        EventName::new(&first, &words.name()?)
    } else {
        EventName::new(schema, &first)
    })
}

/// The new name and the new state, from the clauses up to the body.
fn clauses(words: &mut Words<'_>, schema: &str) -> (Option<EventName>, Option<bool>) {
    let (mut renamed, mut enabled) = (None, None);
    while let Some(token) = words.next() {
        let Token::Word(word) = token else { continue };
        match word.to_ascii_uppercase().as_str() {
            "DO" => break,
            "ENABLE" => enabled = Some(true),
            "DISABLE" => enabled = Some(false),
            "RENAME" if words.consume(&["TO"]) => renamed = event(words, schema),
            _ => {}
        }
    }
    (renamed, enabled)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(schema: &str, name: &str) -> EventName {
        EventName::new(schema, name)
    }

    fn created(text: &str) -> (EventName, bool) {
        match change(text, "app") {
            Some(Change::Created { event, enabled, .. }) => (event, enabled),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn an_event_is_enabled_unless_its_own_clause_disables_it() {
        for (text, expected) in [
            (
                "CREATE DEFINER=`o`@`localhost` EVENT `e` ON SCHEDULE EVERY 1 SECOND DO SELECT 1",
                true,
            ),
            (
                "create event e on schedule every 1 day disable do select 'ENABLE'",
                false,
            ),
            (
                "CREATE EVENT e ON SCHEDULE EVERY 1 DAY COMMENT 'DISABLE it''s off' DO SELECT 1",
                true,
            ),
            (
                "CREATE EVENT e ON SCHEDULE EVERY 1 DAY COMMENT \"a \\\" DISABLE\" DO SELECT 1",
                true,
            ),
            (
                "CREATE EVENT e ON SCHEDULE EVERY 1 DAY /* DISABLE */ -- DISABLE\n # DISABLE\n DO SET @disable = 1",
                true,
            ),
            (
                "CREATE OR REPLACE DEFINER=CURRENT_USER() EVENT e ON SCHEDULE AT NOW() ON COMPLETION PRESERVE DISABLE ON SLAVE DO CALL p()",
                false,
            ),
        ] {
            assert_eq!(created(text), (name("app", "e"), expected), "{text}");
        }
    }

    #[test]
    fn names_are_found_however_they_are_written() {
        for text in [
            "CREATE EVENT other.`It``s` ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "CREATE EVENT IF NOT EXISTS `other` . \"It`s\" ON SCHEDULE EVERY 1 DAY DO SELECT 1",
        ] {
            assert_eq!(created(text).0, name("other", "it`s"), "{text}");
        }
    }

    #[test]
    fn alter_keeps_unspecified_attributes() {
        let altered = |text| match change(text, "app") {
            Some(Change::Altered { renamed, enabled, .. }) => (renamed, enabled),
            other => panic!("{text}: {other:?}"),
        };
        assert_eq!(altered("ALTER EVENT e COMMENT 'x'"), (None, None));
        assert_eq!(altered("ALTER EVENT e ENABLE"), (None, Some(true)));
        assert_eq!(
            altered("ALTER EVENT e RENAME TO b.f DISABLE DO SELECT 1"),
            (Some(name("b", "f")), Some(false))
        );
    }

    #[test]
    fn events_are_dropped_with_their_schema() {
        assert_eq!(
            change("DROP EVENT IF EXISTS e", "app"),
            Some(Change::Dropped(name("app", "e")))
        );
        let gone = Some(Change::SchemaDropped("b".to_owned()));
        assert_eq!(change("DROP DATABASE IF EXISTS `b`", "app"), gone);
        assert_eq!(change("CREATE OR REPLACE SCHEMA b", "app"), gone);
    }

    #[test]
    fn everything_else_concerns_no_event() {
        for text in [
            "CREATE TABLE event (i INT)",
            "CREATE DATABASE b",
            "DROP TABLE event",
            "ALTER TABLE t ENABLE KEYS",
            "INSERT INTO t VALUES ('CREATE EVENT e')",
            "",
            "CREATE EVENT",
            "DROP",
            "CREATE DEFINER=",
        ] {
            assert_eq!(change(text, "app"), None, "{text}");
        }
    }
}
