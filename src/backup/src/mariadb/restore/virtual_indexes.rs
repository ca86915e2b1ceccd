//! Indexes on virtual columns that depend on the time zone.
//!
//! A row event does not name the zone of its session. If that was not the default, MariaDB cannot find the row's entry in such an
//! index and reports corruption. The replay then continues without these indexes, and they are rebuilt at its end.

use quorate_copy::{LONG, Session, Table, alter_table};
use quorate_sql::quote::qualified;

use super::Outcome;
use crate::Result;

/// The schema, table and definition of each dropped index.
#[derive(Default)]
pub(super) struct Dropped(Vec<[String; 3]>);

impl Dropped {
    /// Drops all such indexes, and returns whether there were any.
    pub(super) async fn drop_more(&mut self, session: &mut Session) -> Result<bool> {
        let sql = "SELECT DISTINCT BINARY table_schema, BINARY table_name FROM information_schema.columns WHERE extra LIKE 'VIRTUAL%'";
        let before = self.0.len();
        for (schema, name) in session.all_within::<(String, String)>(LONG, sql).await? {
            let table = Table::read(session, &schema, [name.clone(), String::new(), String::new()]).await?;
            for [index, definition] in table.zone_dependent_indexes() {
                // A table copy would recompute the stored generated columns.
                alter_table(
                    session,
                    &schema,
                    &name,
                    &format!("DROP INDEX {index}, ALGORITHM=NOCOPY"),
                )
                .await?;
                self.0.push([schema.clone(), name.clone(), definition]);
            }
        }
        Ok(self.0.len() > before)
    }

    pub(super) async fn rebuild(self, session: &mut Session, outcome: &mut Outcome) -> Result<()> {
        session.run("SET time_zone=DEFAULT").await?;
        for [schema, name, definition] in self.0 {
            let table = qualified(&schema, &name);
            outcome.note(
                match alter_table(session, &schema, &name, &format!("ADD {definition}, ALGORITHM=NOCOPY")).await {
                    Ok(()) => format!("{definition} of {table} was rebuilt in the default time zone"),
                    Err(error) => format!("{table} lacks {definition}: {error}"),
                },
            );
        }
        Ok(session.reset().await?)
    }
}
