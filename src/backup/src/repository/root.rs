//! Opening a repository, and choosing one of its lineages.

use std::sync::Arc;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::key::Key;
use super::lineage::{Origin, escape};
use super::store::{Store, to_json};
use super::{Entry, Kind, Lineage, RepositoryConfig};
use crate::seaweedfs::Gateway;
use crate::{Context as _, Error, ErrorKind, Result, now, rfc3339};

/// The file that makes a location a repository.
pub(super) const MARKER: &str = "quorate-repository.json";
const FORMAT: u32 = 1;
const ORIGIN: &str = "lineage.json";

#[derive(Debug, Serialize, Deserialize)]
struct Marker {
    format: u32,
    /// The public key, which reveals a wrong key before any data is read.
    recipient: Option<String>,
}

/// An open repository. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Repository(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    location: String,
    store: Store,
    recipient: Option<String>,
    key: Option<Key>,
}

impl Repository {
    /// Opens an existing repository. Without its key, files can be listed and checked but not read.
    pub async fn open(config: &RepositoryConfig) -> Result<Self> {
        let (store, key) = (config.store()?, config.key_file.as_deref().map(Key::read).transpose()?);
        let marker = store.get_json(MARKER).await?.ok_or_else(|| {
            Error::missing(format!(
                "{} is not a backup repository: {MARKER} is missing. Check the location and that it is mounted",
                config.location
            ))
        })?;
        Self::new(&config.location, store, marker, key)
    }

    /// Opens a repository for writing, and initialises it if it is new.
    pub async fn create(config: &RepositoryConfig) -> Result<Self> {
        let (store, key) = (config.store()?, config.key_file.as_deref().map(Key::read).transpose()?);
        let marker = if let Some(marker) = store.get_json::<Marker>(MARKER).await? {
            marker
        } else {
            let marker = Marker {
                format: FORMAT,
                recipient: key.as_ref().map(Key::public),
            };
            store.put(MARKER, to_json(&marker)?).await?;
            marker
        };
        let repository = Self::new(&config.location, store, marker, key)?;
        if config.key_file.is_some() && !repository.encrypted() {
            return Err(Error::new(
                ErrorKind::Key,
                format!(
                    "repository {} was created without encryption. Use a new location, or remove the key",
                    config.location
                ),
            ));
        }
        repository.require_key()?;
        Ok(repository)
    }

    fn new(location: &str, store: Store, marker: Marker, key: Option<Key>) -> Result<Self> {
        let Marker { format, recipient } = marker;
        if format != FORMAT {
            return Err(Error::invalid(format!(
                "repository {location} has format {format}, but this release supports only {FORMAT}. Upgrade Quorate"
            )));
        }
        if let (Some(expected), Some(given)) = (&recipient, key.as_ref().map(Key::public))
            && *expected != given
        {
            return Err(Error::new(
                ErrorKind::Key,
                format!(
                    "wrong key for repository {location}: it is encrypted for {expected}, not {given}. Use the original key file"
                ),
            ));
        }
        let key = key.filter(|_| recipient.is_some());
        Ok(Self(Arc::new(Shared {
            location: location.to_owned(),
            store,
            recipient,
            key,
        })))
    }

    /// Whether its data is encrypted.
    pub fn encrypted(&self) -> bool {
        self.0.recipient.is_some()
    }

    /// The folder or URL, as configured.
    pub fn location(&self) -> &str {
        &self.0.location
    }

    /// Fails if the repository is encrypted and was opened without its key.
    pub fn require_key(&self) -> Result<()> {
        self.key().map(drop)
    }

    pub(super) fn key(&self) -> Result<Option<Key>> {
        match (&self.0.recipient, &self.0.key) {
            (Some(recipient), None) => Err(Error::new(
                ErrorKind::Key,
                format!(
                    "repository {} is encrypted for {recipient}. Supply its key file (--key, or repository.key_file)",
                    self.location()
                ),
            )),
            (_, key) => Ok(key.clone()),
        }
    }

    pub(super) fn store(&self) -> &Store {
        &self.0.store
    }

    /// Fails with [`ErrorKind::Invalid`] if a file written to the repository appears behind the tier's `gateway`.
    pub async fn refuse_own_tier(&self, gateway: &Gateway) -> Result<()> {
        let Store::S3 { bucket, prefix, .. } = self.store() else {
            return Ok(());
        };
        let probe = format!("probe-{:032x}", rand::random::<u128>());
        self.store().put(&probe, b"quorate\n".to_vec()).await?;
        let found = gateway.client().head(bucket, &format!("{prefix}{probe}")).await;
        if let Err(error) = self.store().remove(&probe).await {
            tracing::warn!(%error, "cannot remove the repository probe");
        }
        if found
            .context("cannot check that the repository is outside the tier")?
            .is_some()
        {
            return Err(Error::invalid(format!(
                "repository {} is in the tier's own SeaweedFS and would be lost with it. Use a folder or an S3 store \
                 outside the tier",
                self.location()
            )));
        }
        Ok(())
    }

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
