//! What the worker's tasks share: the current order, the tier's lineage and its archivers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::tls::Tls;
use quorate_model::backup::{MariadbSource, Order};
use quorate_model::mariadb::Endpoint;
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio::time::timeout;

use super::coverage::Catalog;
use crate::mariadb::archive::{Archiver, Target, Topology};
use crate::repository::fence::Claim;
use crate::repository::{Kind, Lineage, Repository};
use crate::seaweedfs::Gateway;
use crate::{Config, Context as _, Error, ErrorKind, Result};

/// Limits how long an outage of SeaweedFS delays the backup of the other engines.
const PROBE_MAX: Duration = Duration::from_secs(30);

/// The last catalog that could be read, and the error of the last attempt.
type CatalogState = (Option<Arc<Catalog>>, Option<String>);

struct Archiving {
    archiver: Arc<Archiver>,
    topology: watch::Sender<Topology>,
}

pub(super) struct Tier {
    pub(super) config: Arc<Config>,
    tls: Arc<Tls>,
    order: watch::Sender<Arc<Order>>,
    lineage: OnceCell<Lineage>,
    catalog: watch::Sender<CatalogState>,
    /// Keeps a slow read of the catalog from overwriting a later one.
    refreshing: Semaphore,
    /// A drill and a restore cannot share a sidecar Redis server.
    pub(super) redis_scratch: Semaphore,
    archivers: Mutex<BTreeMap<String, Archiving>>,
}

impl Tier {
    pub(super) fn new(config: Arc<Config>, tls: Arc<Tls>, order: Order) -> Self {
        Self {
            config,
            tls,
            order: watch::Sender::new(Arc::new(order)),
            lineage: OnceCell::new(),
            catalog: watch::Sender::new((None, None)),
            refreshing: Semaphore::new(1),
            redis_scratch: Semaphore::new(1),
            archivers: Mutex::default(),
        }
    }

    pub(super) fn order(&self) -> Arc<Order> {
        self.order.borrow().clone()
    }

    pub(super) fn set_order(&self, order: &Order) {
        if *self.order() == *order {
            return;
        }
        self.order.send_replace(Arc::new(order.clone()));
        let archivers = self.archivers.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, source) in &order.mariadb {
            if let Some(archiving) = archivers.get(name) {
                let new = topology(source, self.archives(name));
                archiving
                    .topology
                    .send_if_modified(|old| std::mem::replace(old, new.clone()) != new);
            }
        }
    }

    /// All clusters. MariaDB is first, so that its base backup names no object that is newer than the copy of the buckets.
    pub(super) fn clusters(&self) -> Vec<(Kind, String)> {
        let order = self.order();
        let mariadb = order.mariadb.keys().map(|name| (Kind::Mariadb, name.clone()));
        let redis = order.redis.keys().map(|name| (Kind::Redis, name.clone()));
        let seaweedfs = order.seaweedfs.keys().map(|name| (Kind::Seaweedfs, name.clone()));
        mariadb.chain(redis).chain(seaweedfs).collect()
    }

    /// The clusters that are not excluded from backups.
    pub(super) fn included(&self) -> Vec<(Kind, String)> {
        let (order, mut clusters) = (self.order(), self.clusters());
        clusters.retain(|(_, name)| !order.spec.exclude.contains(name));
        clusters
    }

    /// Whether this cluster's binlogs are archived.
    pub(super) fn archives(&self, cluster: &str) -> bool {
        let order = self.order();
        order.spec.archive && order.mariadb.contains_key(cluster) && !order.spec.exclude.contains(cluster)
    }

    /// This tier's lineage. The first call initializes the repository.
    pub(super) async fn lineage(&self) -> Result<&Lineage> {
        self.lineage.get_or_try_init(|| Box::pin(self.begin())).await
    }

    async fn begin(&self) -> Result<Lineage> {
        let (config, order) = (&self.config, self.order());
        let repository = super::last_repository::open(&config.repository, &config.work_dir, &order.lineage).await?;
        // An outage of SeaweedFS must not stop the binlog archive. Every backup repeats the check.
        match self.refuse_own_store(&repository).await {
            Err(error) if error.kind() == ErrorKind::Invalid => Err(error),
            _ => {
                let lineage = repository.begin_lineage(&order.lineage, &config.tier).await?;
                lineage
                    .claimed(Claim {
                        index: order.index,
                        instance: order.instance,
                    })
                    .await
            }
        }
    }

    /// Fails if the repository is in this tier's SeaweedFS, or if that cannot be ruled out.
    pub(super) async fn refuse_own_store(&self, repository: &Repository) -> Result<()> {
        if !repository.location().starts_with("s3://") {
            return Ok(());
        }
        let order = self.order();
        for name in order.seaweedfs.keys() {
            let gateway = self.gateway(name).map_err(|error| {
                Error::failed(format!("cannot check that the repository is outside the tier: {error}"))
            })?;
            let checked = timeout(PROBE_MAX, Box::pin(repository.refuse_own_tier(&gateway))).await;
            checked
                .with_context(|| format!("cannot check that the repository is outside SeaweedFS cluster `{name}`"))??;
        }
        Ok(())
    }

    pub(super) fn gateway(&self, cluster: &str) -> Result<Gateway> {
        super::access::gateway(&self.config, cluster, &self.tls)
    }

    /// The named lineage, or else this tier's.
    pub(super) async fn source(&self, id: Option<&str>) -> Result<Lineage> {
        let own = self.lineage().await?;
        match id {
            Some(_) => own.repository().select_lineage(id, None).await,
            None => Ok(own.clone()),
        }
    }

    /// A cluster's archiver, which also takes its base backups.
    pub(super) fn archiver(&self, cluster: &str) -> Result<Arc<Archiver>> {
        let lineage = self
            .lineage
            .get()
            .ok_or_else(|| Error::failed("the repository is not open"))?;
        let mut archivers = self.archivers.lock().unwrap_or_else(PoisonError::into_inner);
        let order = self.order();
        let source = order.mariadb.get(cluster).ok_or_else(|| unknown_cluster(cluster))?;
        let archiving = archivers.entry(cluster.to_owned()).or_insert_with(|| {
            let (topology, receiver) = watch::channel(topology(source, self.archives(cluster)));
            let (worker, spool) = (&self.config.id, self.config.scratch_dir());
            let archiver = Archiver::new(lineage.clone(), cluster, worker, self.tls.clone(), receiver, &spool);
            Archiving {
                archiver: Arc::new(archiver),
                topology,
            }
        });
        Ok(archiving.archiver.clone())
    }

    /// Archives the latest transactions at once, if `source` is the lineage being written.
    pub(super) async fn catch_up(&self, source: &Lineage, cluster: &str, target: Target) -> Result<()> {
        if source.id() == self.order().lineage && self.archives(cluster) {
            self.archiver(cluster)?.catch_up(target).await;
        }
        Ok(())
    }

    /// Makes the archivers list their segments again.
    pub(super) fn refresh_archives(&self) {
        let archivers = self.archivers.lock().unwrap_or_else(PoisonError::into_inner);
        archivers.values().for_each(|it| it.archiver.refresh());
    }

    pub(super) fn catalog(&self) -> CatalogState {
        self.catalog.borrow().clone()
    }

    /// Reads the catalog again.
    pub(super) async fn refresh(&self) {
        let _turn = self.refreshing.acquire().await;
        let loaded = Box::pin(self.load_catalog()).await;
        self.catalog.send_modify(|state| match loaded {
            Ok(catalog) => *state = (Some(Arc::new(catalog)), None),
            Err(error) => {
                if state.1.replace(error.to_string()).is_none() {
                    tracing::error!(%error, "cannot use the repository; retrying");
                }
            }
        });
    }

    async fn load_catalog(&self) -> Result<Catalog> {
        let mut catalog = Catalog::load(self.lineage().await?).await?;
        let space = crate::scratch_space::used_and_free(&self.config.scratch_dir(), self.config.scratch_limit()).await;
        catalog.scratch_bytes = space.ok().map(|(used, free)| used + free);
        Ok(catalog)
    }
}

pub(super) fn unknown_cluster(name: &str) -> Error {
    Error::invalid(format!("the tier has no cluster `{name}`. See `quorate cluster list`"))
}

fn topology(source: &MariadbSource, archive: bool) -> Topology {
    let mut topology = Topology {
        cluster: source.cluster.clone(),
        epoch: source.epoch,
        primary: None,
        replicas: Vec::new(),
        others: Vec::new(),
        archive,
    };
    for (id, node) in &source.nodes {
        let endpoint = Endpoint {
            node: id.clone(),
            door: node.door.clone(),
        };
        if source.primary.as_ref() == Some(id) {
            topology.primary = Some(endpoint);
        } else if node.in_service && node.in_ack_set {
            topology.replicas.push(endpoint);
        } else {
            topology.others.push(endpoint);
        }
    }
    topology
}
