//! Opens a repository, and checks its format and key.

use std::sync::Arc;

use super::RepositoryConfig;
use super::key::Key;
use super::marker::{FORMAT, MARKER, Marker};
use super::store::{Store, to_json};
use crate::seaweedfs::Gateway;
use crate::{Context as _, Error, ErrorKind, Result};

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
}
