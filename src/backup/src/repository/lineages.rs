//! Creates, lists and selects the lineages of a repository.

use quorate_model::UnixMillis;

use super::lineage::{Origin, escape};
use super::store::to_json;
use super::{Entry, Kind, Lineage, Repository};
use crate::{Error, Result, now, rfc3339};

const ORIGIN: &str = "lineage.json";

impl Repository {
    /// Opens the lineage of one incarnation of a tier, and creates it if it is new.
    pub async fn begin_lineage(&self, id: &str, tier: &str) -> Result<Lineage> {
        if id.is_empty() {
            return Err(Error::invalid("the lineage id is empty"));
        }
        let directory = escape(id);
        let path = format!("{directory}/{ORIGIN}");
        if let Some(origin) = self.store().get_json(&path).await? {
            return Ok(Lineage::new(self, directory, origin));
        }
        // A new lineage must sort last, even if this machine's clock is behind.
        let earliest = self
            .lineages()
            .await?
            .last()
            .map_or(0, |last| last.created().0.saturating_add(1));
        let origin = Origin {
            id: id.to_owned(),
            tier: tier.to_owned(),
            created: now().max(UnixMillis(earliest)),
        };
        self.store().put(&path, to_json(&origin)?).await?;
        Ok(Lineage::new(self, directory, origin))
    }

    /// All lineages, oldest first.
    pub async fn lineages(&self) -> Result<Vec<Lineage>> {
        // The root of a volume can have unreadable directories, such as lost+found.
        let select = |entry: Entry| {
            let is_foreign = entry.name.starts_with('.') || entry.name.contains(['+', '#', '@', '$', ' ']);
            (entry.is_directory && !is_foreign).then_some(entry.name)
        };
        let mut lineages = Vec::new();
        for directory in self.store().list("", |_: &str| true, select).await? {
            let origin = self
                .store()
                .get_json::<Origin>(&format!("{directory}/{ORIGIN}"))
                .await?;
            let is_known = origin.is_some();
            let lineage = Lineage::new(self, directory, origin.unwrap_or_default());
            if is_known {
                lineages.push(lineage);
            } else if !lineage.catalog().await?.is_empty() {
                // Skipping it would silently restore an older timeline.
                return Err(Error::damaged(format!(
                    "backup file {} is missing. Recreate it (see docs/decisions/backup-repository.md), or move that \
                     directory out of the repository",
                    lineage.path(ORIGIN)
                )));
            }
        }
        lineages.sort_by_key(Lineage::created);
        Ok(lineages)
    }

    /// The lineage named `id`, or else the newest that has a snapshot of data at or before `at`.
    pub async fn select_lineage(&self, id: Option<&str>, at: Option<UnixMillis>) -> Result<Lineage> {
        let (location, lineages) = (self.location(), self.lineages().await?);
        let names: Vec<String> = lineages
            .iter()
            .map(|it| format!("{} (tier {})", it.id(), it.tier()))
            .collect();
        let names = names.join(", ");
        if let Some(id) = id {
            return lineages.into_iter().find(|lineage| lineage.id() == id).ok_or_else(|| {
                Error::missing(format!("repository {location} has no lineage {id:?}. It has: {names}"))
            });
        }
        let mut newest: Option<Lineage> = None;
        for lineage in lineages {
            let catalog = lineage.catalog().await?;
            if !catalog
                .iter()
                .any(|it| it.kind != Kind::Config && at.is_none_or(|at| it.time <= at))
            {
                continue;
            }
            if newest.as_ref().is_some_and(|other| other.tier() != lineage.tier()) {
                return Err(Error::invalid(format!(
                    "repository {location} has backups of several tiers. Select one with --lineage: {names}"
                )));
            }
            newest = Some(lineage);
        }
        newest.ok_or_else(|| {
            let limit = at
                .map(|at| format!(" at or before {}", rfc3339(at)))
                .unwrap_or_default();
            Error::missing(format!(
                "repository {location} has no backup{limit}. See `quorate backup list`"
            ))
        })
    }
}
