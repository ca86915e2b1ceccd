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

/// The databases that generated sites give to the filers and the model registry, even if they are still empty.
const GENERATED: [&str; 2] = ["seaweedfs", "model_registry"];
/// The model registry's database as the manual names it on hosts. An application could have the same name.
const REGISTRY: &str = "registry";

/// Everything but the system schemas and the tier's own databases: those of the SeaweedFS filers and the model registry.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scope {
    /// Their accounts have the same names.
    own: BTreeSet<String>,
}

impl Scope {
    /// Leaves out the tier's own databases, unless they came from the source.
    pub(crate) async fn of_tier(tier: &mut Session, copied: &BTreeSet<String>) -> Result<Self> {
        let mut own = BTreeSet::from_iter(filer_schemas(tier).await?);
        own.retain(|name| name.starts_with("seaweedfs"));
        own.extend(GENERATED.map(str::to_owned));
        let tables = tier.tables(REGISTRY).await?;
        if tables.iter().any(|[name, ..]| name == "registry_schema") && tables.iter().all(|[name, ..]| is_catalog(name))
        {
            own.insert(REGISTRY.to_owned());
        }
        Ok(Self { own: &own - copied })
    }

    pub(crate) fn includes(&self, database: &str) -> bool {
        !SYSTEM.contains(&database) && !self.is_own(database)
    }

    /// Whether a database or account of this name belongs to the tier.
    pub(crate) fn is_own(&self, name: &str) -> bool {
        self.own.contains(name)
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

/// Whether a table belongs to a model registry.
pub(crate) fn is_catalog(table: &str) -> bool {
    table.starts_with("registry_")
}
