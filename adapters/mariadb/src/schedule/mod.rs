//! Makes scheduled events run on exactly one node, the open primary.
//!
//! A server marks every replicated event as `SLAVESIDE_DISABLED`, whether or not it is enabled on the primary. The
//! primary therefore records which events are enabled in a replicated row. The next primary starts from that record,
//! applies the later changes from its binlog, and enables exactly the resulting events:
//!
//! ```text
//! open primary   information_schema.events ──► quorate.schedule { position, events }           record_events
//!                                                   │ replicated
//! next primary   record + CREATE/ALTER/DROP EVENT after `position` ──► ALTER EVENT … ENABLE    resume_events
//! ```
//!
//! See docs/decisions/mariadb-local-state.md.

mod log;
mod record;
mod resume;
mod statement;
pub mod words;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use record::record_events;
pub use resume::{Resumed, resume_events};

use statement::Change;

/// An event's name. Event names are compared without regard to case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct EventName {
    schema: String,
    name: String,
}

impl EventName {
    fn new(schema: &str, name: &str) -> Self {
        Self {
            schema: schema.to_owned(),
            name: name.to_lowercase(),
        }
    }
}

/// The events of a cluster, and whether each is enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Schedule(BTreeMap<EventName, bool>);

impl Schedule {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Created {
                event,
                enabled,
                unless_exists,
            } => {
                if !unless_exists || !self.0.contains_key(&event) {
                    self.0.insert(event, enabled);
                }
            }
            Change::Altered {
                event,
                renamed,
                enabled,
            } => {
                let before = self.0.remove(&event);
                if let Some(enabled) = enabled.or(before) {
                    self.0.insert(renamed.unwrap_or(event), enabled);
                }
            }
            Change::Dropped(event) => {
                self.0.remove(&event);
            }
            Change::SchemaDropped(schema) => self.0.retain(|event, _| event.schema != schema),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_statements_count() {
        let mut schedule = Schedule::default();
        for text in [
            "CREATE EVENT a ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "CREATE EVENT b ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1",
            "CREATE EVENT c ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "CREATE EVENT gone.d ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "CREATE EVENT IF NOT EXISTS B ON SCHEDULE EVERY 1 DAY DO SELECT 1",
            "ALTER EVENT a RENAME TO e",
            "ALTER EVENT c DISABLE",
            "ALTER EVENT unknown COMMENT 'not recorded, and not said'",
            "DROP DATABASE gone",
        ] {
            schedule.apply(statement::change(text, "app").unwrap());
        }
        let found: Vec<_> = schedule
            .0
            .iter()
            .map(|(event, enabled)| (event.name.as_str(), *enabled))
            .collect();
        assert_eq!(found, [("b", false), ("c", false), ("e", true)]);
    }
}
