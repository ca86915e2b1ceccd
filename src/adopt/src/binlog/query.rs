//! Query events: their session settings, and whether they are replayed.

use bytes::Buf as _;
use quorate_binlog::{Header, QueryEvent};
use quorate_mariadb::schedule::words::{Token, Words};

use crate::scope::Scope;

#[derive(Debug, Default)]
pub(crate) struct Query {
    pub(crate) thread: u32,
    /// The error that the statement ended with on the source, or 0.
    pub(crate) error: u16,
    /// The default database, or empty.
    pub(crate) database: String,
    /// A SET statement that reproduces the original session, apart from its time zone.
    pub(crate) settings: String,
    /// The session's time zone, if the statement used it.
    pub(crate) time_zone: Option<String>,
    /// In the client's character set.
    pub(crate) text: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    Commit,
    Rollback,
    Savepoint,
    /// Into a tier, accounts are copied from the grant tables instead, so that they stay locked.
    Account,
    /// Concerns the server, a system schema, a temporary table, or an event. Events are copied when the tier opens.
    Skipped,
    Ddl,
    Other,
}

impl Query {
    pub(super) fn decode(header: Header, body: &[u8]) -> Option<Self> {
        let event = QueryEvent::parse(body).ok()?;
        let (settings, time_zone) = settings(header.seconds, event.status_variables)?;
        Some(Self {
            thread: event.thread,
            error: event.error,
            database: String::from_utf8_lossy(event.schema).into_owned(),
            settings,
            time_zone,
            text: event.text.to_vec(),
        })
    }

    pub(crate) fn class(&self, scope: &Scope) -> Class {
        let text = String::from_utf8_lossy(&self.text);
        let mut words = Words::new(&text);
        let mut verb = keyword(&mut words);
        while verb == "SET" && words.consume(&["STATEMENT"]) {
            while !matches!(keyword(&mut words).as_str(), "FOR" | "") {}
            verb = keyword(&mut words);
        }
        match verb.as_str() {
            "COMMIT" => Class::Commit,
            "ROLLBACK" if !words.consume(&["TO"]) => Class::Rollback,
            "ROLLBACK" | "SAVEPOINT" => Class::Savepoint,
            // SET PASSWORD and SET DEFAULT ROLE.
            "GRANT" | "REVOKE" | "SET" => Class::Account,
            "FLUSH" if words.consume(&["PRIVILEGES"]) => Class::Account,
            "FLUSH" | "BEGIN" | "" => Class::Skipped,
            "TRUNCATE" => {
                words.consume(&["TABLE"]);
                self.class_of_name(scope, &mut words)
            }
            "CREATE" | "ALTER" | "DROP" | "RENAME" | "ANALYZE" | "OPTIMIZE" | "REPAIR" => {
                self.class_of_object(scope, &mut words)
            }
            _ => Class::Other,
        }
    }

    fn class_of_object(&self, scope: &Scope, words: &mut Words<'_>) -> Class {
        loop {
            match keyword(words).as_str() {
                "DEFINER" if words.consume_symbol('=') => {
                    words.name();
                    if words.consume_symbol('@') {
                        words.name();
                    }
                }
                "USER" | "ROLE" => return Class::Account,
                "EVENT" | "TEMPORARY" | "SERVER" => return Class::Skipped,
                // For these, the event's database is the one that the statement names.
                "DATABASE" | "SCHEMA" => return class_of_database(scope, &self.database),
                "INDEX" => {
                    while !matches!(keyword(words).as_str(), "ON" | "") {}
                    return self.class_of_name(scope, words);
                }
                "TABLE" | "TABLES" | "VIEW" | "SEQUENCE" | "TRIGGER" | "PROCEDURE" | "FUNCTION" | "PACKAGE" | "" => {
                    return self.class_of_name(scope, words);
                }
                _ => {}
            }
        }
    }

    fn class_of_name(&self, scope: &Scope, words: &mut Words<'_>) -> Class {
        words.consume(&["IF", "EXISTS"]);
        words.consume(&["IF", "NOT", "EXISTS"]);
        let qualifier = words.name().filter(|_| words.consume_symbol('.'));
        class_of_database(scope, qualifier.as_deref().unwrap_or(&self.database))
    }
}

fn class_of_database(scope: &Scope, database: &str) -> Class {
    if scope.includes(database) {
        Class::Ddl
    } else {
        Class::Skipped
    }
}

/// The next unquoted word in upper case, without the version number of an executable comment. Empty at the end.
fn keyword(words: &mut Words<'_>) -> String {
    let mut keywords = words.filter_map(|token| match token {
        Token::Word(word) => Some(
            word.trim_start_matches(|c: char| c.is_ascii_digit())
                .to_ascii_uppercase(),
        ),
        Token::Quoted(_) | Token::Symbol(_) => None,
    });
    keywords.find(|word| !word.is_empty()).unwrap_or_default()
}

/// Translates an event's status variables. Like the server, it stops at the first unknown one.
fn settings(seconds: u32, mut status: &[u8]) -> Option<(String, Option<String>)> {
    let mut set = vec!["SET auto_increment_increment=1, auto_increment_offset=1, lc_time_names=0".to_owned()];
    let (mut micros, mut time_zone) = (0, None);
    while let Ok(code) = status.try_get_u8() {
        let mut assign = |names: &[&str], bytes: usize| {
            for name in names {
                set.push(format!("{name}={}", status.try_get_uint_le(bytes).ok()?));
            }
            Some(())
        };
        match code {
            0 => {
                let flags = status.try_get_u32_le().ok()?;
                set.push(format!(
                    "check_constraint_checks={}, explicit_defaults_for_timestamp={}, foreign_key_checks={}, sql_if_exists={}",
                    (!flags >> 15) & 1,
                    (flags >> 24) & 1,
                    (!flags >> 26) & 1,
                    (flags >> 28) & 1
                ));
            }
            1 => assign(&["sql_mode"], 8)?,
            3 => assign(&["auto_increment_increment", "auto_increment_offset"], 2)?,
            4 => set.push(format!(
                "character_set_client={}, collation_connection={}, collation_server={}",
                client_character_set(status.try_get_u16_le().ok()?),
                status.try_get_u16_le().ok()?,
                status.try_get_u16_le().ok()?
            )),
            5 => time_zone = Some(counted(&mut status, 1)?),
            // The catalog.
            6 => drop(counted(&mut status, 1)?),
            7 => assign(&["lc_time_names"], 2)?,
            8 => assign(&["collation_database"], 2)?,
            // The tables of a multi-table update, and the XID.
            9 | 129 => status = status.get(8..)?,
            // The invoker's user and host.
            11 => drop([counted(&mut status, 1)?, counted(&mut status, 1)?]),
            128 => micros = status.try_get_uint_le(3).ok()?,
            // character_set_collations, which the session takes from the source's global value.
            131 => drop(counted(&mut status, 4)?),
            _ => break,
        }
    }
    set.push(format!("timestamp={seconds}.{micros:06}"));
    Some((set.join(", "), time_zone))
}

/// Events give the client's character set as a collation id, but the variable rejects the ids of UCA 14 collations.
fn client_character_set(collation: u16) -> String {
    match collation {
        2048..2304 => "utf8mb3".to_owned(),
        2304..2560 => "utf8mb4".to_owned(),
        id => id.to_string(),
    }
}

/// Reads a one-byte count and that many units.
fn counted(status: &mut &[u8], unit_bytes: usize) -> Option<String> {
    let length = usize::from(status.try_get_u8().ok()?) * unit_bytes;
    Some(String::from_utf8_lossy(status.split_off(..length)?).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_classified_by_their_object() {
        for (database, text, class) in [
            ("app", "/* GRANT */ create table user (event int)", Class::Ddl),
            ("app", "CREATE INDEX user ON event (role)", Class::Ddl),
            (
                "app",
                "CREATE DEFINER=user@server SQL SECURITY DEFINER VIEW v AS SELECT 1",
                Class::Ddl,
            ),
            (
                "app",
                "SET STATEMENT lock_wait_timeout=1 FOR ALTER TABLE t FORCE",
                Class::Ddl,
            ),
            ("app", "/*!40000 ALTER TABLE t DISABLE KEYS */", Class::Ddl),
            ("mysql", "DROP TABLE IF EXISTS `app`.`t`", Class::Ddl),
            ("mysql", "TRUNCATE time_zone", Class::Skipped),
            ("app", "ALTER TABLE mysql.db FORCE", Class::Skipped),
            (
                "app",
                "CREATE DEFINER=`a`@`%` EVENT e ON SCHEDULE EVERY 1 DAY DO DROP TABLE t",
                Class::Skipped,
            ),
            ("app", "DROP /*!40005 TEMPORARY */ TABLE IF EXISTS t", Class::Skipped),
            ("app", "CREATE OR REPLACE USER u", Class::Account),
            ("app", "SET PASSWORD FOR u='x'", Class::Account),
            ("app", "ROLLBACK TO `a`", Class::Savepoint),
            ("app", "ROLLBACK", Class::Rollback),
            ("app", "INSERT INTO t VALUES (1)", Class::Other),
        ] {
            let query = Query {
                database: database.to_owned(),
                text: text.into(),
                ..Query::default()
            };
            assert_eq!(query.class(&Scope::default()), class, "{text}");
        }
    }
}
