//! Views, routines, triggers and events, with their definers and the settings that they were created with.

use std::collections::BTreeMap;
use std::fmt;

use mysql_async::Row;
use quorate_sql::quote::{identifier, literal, qualified};
use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, Result};
use crate::lists::list;
use crate::session::{Session, bytes, field};
use crate::{syntax, zone};

/// Columns of `SHOW CREATE` that are also session variables.
const SETTINGS: [&str; 4] = ["sql_mode", "time_zone", "character_set_client", "collation_connection"];

/// The type of a [`Program`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A function, procedure, package or package body, by its keyword.
    Routine(String),
    /// A view.
    View,
    /// A trigger.
    Trigger {
        /// Its table.
        table: String,
        /// Its place among the triggers for the same event.
        order: String,
    },
    /// A scheduled event.
    Event,
}

/// A stored object other than a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// Its database. Changing this moves it.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: Kind,
    settings: BTreeMap<String, String>,
    /// The database's collation at its creation, which its variables and parameters keep.
    collation: Option<String>,
    /// The statement after `CREATE`, in the client character set of its settings.
    pub text: Vec<u8>,
}

impl Program {
    /// The routines and views of a schema.
    pub async fn routines_and_views(session: &mut Session, schema: &str) -> Result<Vec<Self>> {
        // A view is printed without the name of the default schema.
        session.enter(schema).await?;
        let mut programs = Vec::new();
        let sql = format!(
            "SELECT type, name FROM mysql.proc WHERE db = {} ORDER BY type, name",
            literal(schema)
        );
        for [keyword, name] in session.texts(&sql).await? {
            if keyword.starts_with("PACKAGE") {
                session.run("SET sql_mode=ORACLE").await?;
            }
            programs.push(Self::show(session, schema, name, Kind::Routine(keyword)).await?);
        }
        session.reset().await?;
        for [name, kind, _] in session.tables(schema).await? {
            if kind == "VIEW" {
                programs.push(Self::show(session, schema, name, Kind::View).await?);
            }
        }
        Ok(programs)
    }

    /// The triggers of a schema, in the order in which they must be created.
    pub async fn triggers(session: &mut Session, schema: &str) -> Result<Vec<Self>> {
        let sql = format!(
            "SELECT trigger_name, event_object_table, action_order, CONCAT(action_timing, ' ', event_manipulation), definer, \
             character_set_client FROM information_schema.triggers WHERE event_object_schema = {} ORDER BY action_order, 1",
            literal(schema)
        );
        let mut triggers = Vec::new();
        for [name, table, order, event, definer, charset] in session.texts(&sql).await? {
            let head = literal(&format!(
                "DEFINER={} TRIGGER {} {event} ",
                syntax::account(&definer),
                identifier(&name)
            ));
            let on = literal(&format!(" ON {} FOR EACH ROW", identifier(&table)));
            let (head, on): (Vec<u8>, Vec<u8>) = session
                .one(&format!(
                    "SELECT CONVERT({head} USING {charset}), CONVERT({on} USING {charset})"
                ))
                .await?;
            let mut trigger = Self::show(session, schema, name, Kind::Trigger { table, order }).await?;
            // The stored statement can name the schema, and ACTION_STATEMENT loses backslashes, so the two are combined.
            let (columns, body) = syntax::split_trigger(&trigger.text)
                .ok_or_else(|| session.unexpected(&format!("SHOW CREATE {trigger}")))?;
            trigger.text = [&head, columns.trim_ascii(), &on, b" ", body.trim_ascii()].concat();
            triggers.push(trigger);
        }
        Ok(triggers)
    }

    /// The scheduled events of a schema.
    pub async fn events(session: &mut Session, schema: &str) -> Result<Vec<Self>> {
        let mut events = Vec::new();
        for [name] in session
            .texts(&format!(
                "SELECT name FROM mysql.event WHERE db = {} ORDER BY 1",
                literal(schema)
            ))
            .await?
        {
            events.push(Self::show(session, schema, name, Kind::Event).await?);
        }
        Ok(events)
    }

    async fn show(session: &mut Session, schema: &str, name: String, kind: Kind) -> Result<Self> {
        let sql = format!("SHOW CREATE {} {}", kind.keyword(), qualified(schema, &name));
        let row: Row = session.one(&sql).await?;
        let column = match kind {
            Kind::View => 1,
            Kind::Routine(_) | Kind::Trigger { .. } => 2,
            Kind::Event => 3,
        };
        let text = bytes(&row, column).and_then(|text| text.strip_prefix(b"CREATE "));
        // MariaDB 10.5 accepts the current name of utf8mb3, but prints the old one.
        let value = |name: &str| {
            field(&row, name).map(|it| {
                if it == "utf8" {
                    "utf8mb3".to_owned()
                } else {
                    it.replace("utf8_", "utf8mb3_")
                }
            })
        };
        Ok(Self {
            text: text.ok_or_else(|| session.unexpected(&sql))?.to_vec(),
            settings: SETTINGS
                .into_iter()
                .filter_map(|name| Some((name.to_owned(), value(name)?)))
                .collect(),
            collation: value("Database Collation"),
            schema: schema.to_owned(),
            name,
            kind,
        })
    }

    /// Gives an event the target's name for its time zone, so that it runs at the same times.
    pub async fn translate_zone(&mut self, origin: &mut Session, target: &mut Session) -> Result<()> {
        let Some(name) = self.settings.get("time_zone") else {
            return Ok(());
        };
        let translated = zone::translate(origin, target, name).await?.ok_or_else(|| {
            let problem = format!(
                "{self} runs in time zone {name}, which has no equivalent on {}. Load the time zone tables there with \
                 mariadb-tzinfo-to-sql, or create the event again in a zone that both servers know",
                target.label
            );
            Error::new(ErrorKind::Unexpected, problem)
        })?;
        self.settings.insert("time_zone".to_owned(), translated);
        Ok(())
    }

    /// Creates or replaces it.
    pub async fn create(&self, session: &mut Session) -> Result<()> {
        session.enter(&self.schema).await?;
        let current: String = session.one("SELECT @@collation_database").await?;
        let former = self.collation.as_ref().filter(|collation| **collation != current);
        let alter = |collation: &str| {
            format!(
                "ALTER DATABASE {} COLLATE {}",
                identifier(&self.schema),
                literal(collation)
            )
        };
        if let Some(former) = former {
            session.run(alter(former)).await?;
        }
        let settings = list(
            self.settings
                .iter()
                .map(|(name, value)| format!("{name}={}", literal(value))),
        );
        let mut created = session.run(format!("SET {settings}")).await;
        if created.is_ok() {
            created = session
                .run([b"CREATE OR REPLACE ", self.text.as_slice()].concat())
                .await;
        }
        session.reset().await?;
        if former.is_some() {
            session.run(alter(&current)).await?;
        }
        created.map_err(|error| error.context(format!("cannot create {self}")))
    }

    /// Drops it, if it exists.
    pub async fn remove(&self, session: &mut Session) -> Result<()> {
        session
            .run(format!(
                "DROP {} IF EXISTS {}",
                self.kind.keyword(),
                qualified(&self.schema, &self.name)
            ))
            .await
    }

    /// Creates programs in order. Views can depend on each other, so they are retried while any succeeds; the errors of the rest are
    /// returned.
    pub async fn create_all(session: &mut Session, programs: &[Self]) -> Result<Vec<Error>> {
        let mut pending = Vec::from_iter(programs);
        loop {
            let (attempted, mut errors) = (pending.len(), Vec::new());
            for program in std::mem::take(&mut pending) {
                match program.create(session).await {
                    Err(error) if program.kind == Kind::View && error.is_missing_object() => {
                        errors.push(error);
                        pending.push(program);
                    }
                    created => created?,
                }
            }
            if pending.len() == attempted {
                return Ok(errors);
            }
        }
    }
}

impl Kind {
    fn keyword(&self) -> &str {
        match self {
            Self::Routine(keyword) => keyword,
            Self::View => "VIEW",
            Self::Trigger { .. } => "TRIGGER",
            Self::Event => "EVENT",
        }
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} in {}",
            self.kind.keyword().to_lowercase(),
            identifier(&self.name),
            identifier(&self.schema)
        )
    }
}
