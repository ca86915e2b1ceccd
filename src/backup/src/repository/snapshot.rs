//! Writing and finding the snapshots of a lineage.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::UnixMillis;
use tokio::io::AsyncRead;

use super::lineage::{escape, unescape};
use super::order::{Choice, choose};
use super::store::{from_json, to_json};
use super::{Entry, Kind, Lineage, Manifest, StoredFile, sha256};
use crate::time::timestamp;
use crate::{Error, ErrorKind, Progress, Result, now, rfc3339};

const SNAPSHOTS: &str = "snapshots";
/// The record that lists the manifests' paths in the order of their commits.
const ORDER: &str = "order";
/// The directory of the snapshots' files.
pub(crate) const DATA: &str = "data";
/// For base backups and RDB files, whose speed is limited by compression.
const COMPRESSION_THREADS: u32 = 2;

/// What the file name of a manifest says, so that a damaged one is still known to exist.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CatalogEntry {
    pub(super) time: UnixMillis,
    pub(super) kind: Kind,
    cluster: String,
    sha256: String,
    pub(crate) path: String,
}

impl CatalogEntry {
    /// Parses `TIME_KIND_CLUSTER_SHA256.json`.
    fn parse(name: &str) -> Option<Self> {
        let (time, rest) = name.strip_suffix(".json")?.split_once('_')?;
        let (kind, rest) = rest.split_once('_')?;
        let (cluster, sha256) = rest.rsplit_once('_')?;
        Some(Self {
            time: UnixMillis(time.parse().ok()?),
            kind: serde_json::from_value(kind.into()).ok()?,
            cluster: unescape(cluster),
            sha256: sha256.to_owned(),
            path: format!("{SNAPSHOTS}/{name}"),
        })
    }
}

impl Lineage {
    /// Starts a snapshot, which exists only after [`Lineage::commit`].
    pub fn draft(&self, kind: Kind, cluster: &str) -> Manifest {
        let time = now();
        Manifest {
            id: format!(
                "{}-{:08x}",
                timestamp(time).strftime("%Y%m%dT%H%M%SZ"),
                rand::random::<u32>()
            ),
            kind,
            cluster: cluster.to_owned(),
            time,
            job: None,
            source: None,
            server_version: None,
            gtid: None,
            files: BTreeMap::new(),
            details: serde_json::Value::Null,
        }
    }

    /// Stores the content of `reader` and adds it to a draft.
    pub async fn put(
        &self,
        manifest: &mut Manifest,
        name: &str,
        reader: impl AsyncRead + Unpin + Send,
        progress: &Progress,
    ) -> Result<StoredFile> {
        let stem = format!("{DATA}/{}_{}", escape(&manifest.id), escape(name));
        let file = Box::pin(self.write(&stem, COMPRESSION_THREADS, reader, progress)).await?;
        manifest.files.insert(name.to_owned(), file.clone());
        Ok(file)
    }

    /// Publishes a draft, after checking that the repository has all its files.
    pub async fn commit(&self, manifest: &Manifest) -> Result<()> {
        for file in manifest.files.values() {
            if self.size(&file.path).await? != Some(file.stored_bytes) {
                return Err(Error::failed(format!(
                    "backup file {} was written but is now missing or incomplete. Check the repository's storage",
                    self.path(&file.path)
                )));
            }
        }
        let content = to_json(manifest)?;
        let path = manifest_path(manifest, &content);
        let mut order = Vec::from_iter(Box::pin(self.catalog()).await?.into_iter().map(|entry| entry.path));
        order.push(path.clone());
        Box::pin(self.put_record(ORDER, &order)).await?;
        self.store().put(&self.path(&path), content).await
    }

    /// Deletes a failed draft as far as possible. Pruning removes the rest.
    pub async fn discard(&self, manifest: &Manifest) {
        let discard = async {
            // A commit that timed out may have succeeded.
            self.remove(&manifest_path(manifest, &to_json(manifest)?)).await?;
            for file in manifest.files.values() {
                self.remove(&file.path).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = discard.await {
            tracing::warn!(%error, backup = %manifest.id, "cannot delete an unfinished backup");
        }
    }

    /// The snapshots of one cluster whose manifests are intact, oldest first.
    pub async fn manifests(&self, kind: Kind, cluster: &str) -> Result<Vec<Manifest>> {
        self.load_intact(self.catalog_of(kind, cluster).await?).await
    }

    /// All snapshots whose manifests are intact, oldest first.
    pub async fn all_manifests(&self) -> Result<Vec<Manifest>> {
        self.load_intact(self.catalog().await?).await
    }

    /// The last snapshot at or before `at`. If its manifest is damaged, this fails instead of choosing an older one.
    pub async fn latest(&self, kind: Kind, cluster: &str, at: Option<UnixMillis>) -> Result<Manifest> {
        let catalog = self.catalog_of(kind, cluster).await?;
        let times = Vec::from_iter(catalog.iter().map(|entry| entry.time));
        let latest = match at.map(|at| choose(&times, at)) {
            None => catalog.last(),
            Some(Choice::None) => None,
            Some(Choice::One(index)) => catalog.get(index),
            Some(Choice::Ambiguous(candidates)) => {
                let times = Vec::from_iter(times[candidates].iter().copied().map(rfc3339));
                return Err(Error::invalid(format!(
                    "a clock was wrong when a {kind} backup of {cluster:?} was taken near that time. Select one by passing \
                     its exact time to --to-time; oldest first, they are {}",
                    quorate_copy::sample(&times)
                )));
            }
        };
        if let Some(entry) = latest {
            return self.load(entry).await;
        }
        let detail = match catalog.first().zip(at) {
            Some((first, at)) => format!(
                " at or before {}. The earliest is from {}",
                rfc3339(at),
                rfc3339(first.time)
            ),
            None => ". See `quorate backup list`".to_owned(),
        };
        Err(Error::missing(format!(
            "lineage {} has no {kind} backup of {cluster:?}{detail}",
            self.id()
        )))
    }

    /// The names of the clusters that have snapshots of this kind.
    pub async fn clusters(&self, kind: Kind) -> Result<Vec<String>> {
        let entries = self.catalog().await?.into_iter().filter(|entry| entry.kind == kind);
        Ok(entries
            .map(|entry| entry.cluster)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect())
    }

    /// All manifest files in the order of their commits. Only those of releases that did not record it are placed by their time.
    pub(crate) async fn catalog(&self) -> Result<Vec<CatalogEntry>> {
        let mut files = self
            .files(SNAPSHOTS, |entry: Entry| CatalogEntry::parse(&entry.name))
            .await?;
        files.sort();
        let order = match Box::pin(self.record::<Vec<String>>(ORDER)).await {
            Err(error) if error.kind() == ErrorKind::Damaged => {
                tracing::warn!(%error, "ordering the backups by their time");
                None
            }
            order => order?,
        };
        let ranks: BTreeMap<String, usize> = order.into_iter().flatten().zip(0..).collect();
        let (mut catalog, others): (Vec<_>, Vec<_>) = files.into_iter().partition(|it| ranks.contains_key(&it.path));
        catalog.sort_by_key(|entry| ranks.get(&entry.path));
        for entry in others {
            let earlier = catalog.iter().rposition(|other| other.time <= entry.time);
            catalog.insert(earlier.map_or(0, |at| at + 1), entry);
        }
        Ok(catalog)
    }

    async fn catalog_of(&self, kind: Kind, cluster: &str) -> Result<Vec<CatalogEntry>> {
        let mut catalog = self.catalog().await?;
        catalog.retain(|entry| entry.kind == kind && entry.cluster == cluster);
        Ok(catalog)
    }

    pub(crate) async fn load(&self, entry: &CatalogEntry) -> Result<Manifest> {
        let path = self.path(&entry.path);
        match self.store().get(&path).await? {
            Some(content) if sha256(&content) == entry.sha256 => from_json(&path, &content),
            Some(_) => Err(Error::damaged(format!(
                "manifest {path} is damaged: its SHA-256 checksum does not match. Replace it from a copy, or delete it \
                 to give up that backup"
            ))),
            None => Err(Error::missing(format!(
                "manifest {path} was deleted meanwhile. Try again"
            ))),
        }
    }

    async fn load_intact(&self, catalog: Vec<CatalogEntry>) -> Result<Vec<Manifest>> {
        let mut manifests = Vec::new();
        for entry in catalog {
            match self.load(&entry).await {
                Err(error) if matches!(error.kind(), ErrorKind::Damaged | ErrorKind::Missing) => {
                    tracing::warn!(%error, "skipping a backup");
                }
                manifest => manifests.push(manifest?),
            }
        }
        Ok(manifests)
    }
}

fn manifest_path(manifest: &Manifest, content: &[u8]) -> String {
    let Manifest {
        time, kind, cluster, ..
    } = manifest;
    format!(
        "{SNAPSHOTS}/{}_{kind}_{}_{}.json",
        time.0,
        escape(cluster),
        sha256(content)
    )
}
