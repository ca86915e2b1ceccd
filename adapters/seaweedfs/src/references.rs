//! Searches the filers' entries for chunks in volumes that have vanished.
//!
//! A volume server deletes a volume in the same way on request and after a read error. Only the entries show whether
//! its content is still needed.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Topology, VolumeId};

use crate::call::Server;
use crate::filer::buckets_folder;
use crate::messages::filer::Chunk;
use crate::walk::{SYSTEM_FOLDER, Walk, list, path};
use crate::{Client, Error};

/// A search that proceeds one page of entries at a time. Any path can have chunks in any collection, so it reads all
/// entries before it rules a volume out. It begins with the volumes' own buckets.
#[derive(Debug)]
pub struct ReferenceSearch {
    filer: Server,
    /// The remaining walks, the next one last.
    walks: Vec<Walk>,
    /// The collection of each volume to search for.
    wanted: BTreeMap<VolumeId, String>,
    /// The collection of each known volume.
    collections: BTreeMap<VolumeId, String>,
    buckets_created: BTreeMap<String, i64>,
    referenced: BTreeSet<VolumeId>,
    /// The collections with a chunk manifest; `None` stands for an unknown one.
    with_manifest: BTreeSet<Option<String>>,
}

impl Client {
    /// Begins a search for `volumes`, each with its collection. None if the masters list no filer.
    ///
    /// # Errors
    /// No master or filer answers.
    pub async fn search_references(
        &self,
        topology: &Topology,
        volumes: BTreeMap<VolumeId, String>,
    ) -> Result<Option<ReferenceSearch>, Error> {
        if self.list_nodes("filer").await?.is_empty() {
            return Ok(None);
        }
        let filer = self.filer().await?;
        let (buckets, mut buckets_created) = (buckets_folder(&filer).await?, BTreeMap::new());
        let mut walks = vec![Walk::below(SYSTEM_FOLDER), Walk::tree()];
        for collection in BTreeSet::from_iter(volumes.values()) {
            let first = list(&filer, &buckets, collection, true, 1).await?.pop();
            if let Some(bucket) = first.filter(|it| it.name == *collection) {
                walks.push(Walk::below(&path(&buckets, &bucket)));
                buckets_created.insert(bucket.name, bucket.attributes.unwrap_or_default().created);
            }
        }
        let mounted = topology.servers.values().flat_map(|server| server.volumes.iter());
        let mounted = mounted.map(|(id, copy)| (*id, copy.collection.clone()));
        Ok(Some(ReferenceSearch {
            filer,
            walks,
            collections: mounted.chain(volumes.clone()).collect(),
            wanted: volumes,
            buckets_created,
            referenced: BTreeSet::new(),
            with_manifest: BTreeSet::new(),
        }))
    }
}

impl ReferenceSearch {
    /// Reads the next page.
    ///
    /// # Errors
    /// The filer or its store does not answer. The search cannot be continued.
    pub async fn advance(&mut self) -> Result<(), Error> {
        let Some(walk) = self.walks.last_mut() else {
            return Ok(());
        };
        match walk.next(&self.filer).await? {
            Some((_, entries)) => entries.iter().flat_map(|it| &it.chunks).for_each(|it| self.record(it)),
            None => drop(self.walks.pop()),
        }
        Ok(())
    }

    fn record(&mut self, chunk: &Chunk) {
        let Some(id) = chunk.id else { return };
        if self.wanted.contains_key(&id.volume) {
            self.referenced.insert(id.volume);
        }
        if chunk.is_manifest {
            self.with_manifest.insert(self.collections.get(&id.volume).cloned());
        }
    }

    /// Whether the answer for every volume is known.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.walks.is_empty() || self.referenced.len() == self.wanted.len()
    }

    /// The volumes to which an entry was found to refer.
    #[must_use]
    pub const fn referenced(&self) -> &BTreeSet<VolumeId> {
        &self.referenced
    }

    /// Whether a very large object may have chunks in this collection. They are listed in a manifest, which the search
    /// does not read.
    #[must_use]
    pub fn has_manifest(&self, collection: &str) -> bool {
        let mut collections = self.with_manifest.iter();
        collections.any(|it| it.as_ref().is_none_or(|it| it == collection))
    }

    /// When the bucket of a wanted volume's collection was created, in Unix seconds. None if there is no such bucket.
    #[must_use]
    pub fn bucket_created(&self, collection: &str) -> Option<i64> {
        self.buckets_created.get(collection).copied()
    }
}
