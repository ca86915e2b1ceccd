//! The databases and accounts that move between the servers.

use std::collections::BTreeSet;

use quorate_copy::{Session, filer_schemas, list};
use quorate_sql::quote::literal;

use crate::error::Result;

const SYSTEM: [&str; 7] = [
    "mysql",
    "information_schema",
    "performance_schema",
    "sys",
    "quorate",
    "quorate_adopt",
    "quorate_adopt_reprint",
];

/// Everything but the system schemas and the tier's own SeaweedFS metadata.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scope {
    /// The databases of the tier's filers, whose accounts have the same names.
    filers: BTreeSet<String>,
}

impl Scope {
    /// Leaves out the filer stores that did not come from the source.
    pub(crate) async fn of_tier(tier: &mut Session, copied: &BTreeSet<String>) -> Result<Self> {
        let stores = filer_schemas(tier).await?.into_iter().chain(["seaweedfs".to_owned()]);
        Ok(Self {
            filers: stores
                .filter(|name| name.starts_with("seaweedfs") && !copied.contains(name))
                .collect(),
        })
    }

    pub(crate) fn includes(&self, database: &str) -> bool {
        !SYSTEM.contains(&database) && !self.is_filer(database)
    }

    pub(crate) fn is_filer(&self, name: &str) -> bool {
        self.filers.contains(name)
    }

    pub(crate) async fn databases(&self, session: &mut Session) -> Result<BTreeSet<String>> {
        let names: Vec<String> = session.all("SHOW DATABASES").await?;
        // The prefix marks a directory that is not a database, such as lost+found.
        Ok(names
            .into_iter()
            .filter(|name| self.includes(name) && !name.starts_with("#mysql50#"))
            .collect())
    }
}

/// All databases but the system schemas.
pub(crate) async fn databases(session: &mut Session) -> Result<BTreeSet<String>> {
    Scope::default().databases(session).await
}

/// A condition that excludes the system schemas.
pub(crate) fn not_system(column: &str) -> String {
    format!("BINARY {column} NOT IN ({})", list(SYSTEM.map(literal)))
}
