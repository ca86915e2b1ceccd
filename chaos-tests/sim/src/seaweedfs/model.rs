//! A model of SeaweedFS's volume servers, object by object. Servers are numbered from 0 and share one rack.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{
    CopyIndex, CopyIndexes, Damage, MissingObject, ObjectId, ObjectLocation, Placement, Step, Topology, Volume,
    VolumeId, VolumeServer, Writability, WriteCounters, missing_objects, surplus_copy,
};

/// The files of one volume on one server.
#[derive(Debug, Clone, Default)]
pub struct Replica {
    /// The bucket.
    pub collection: String,
    /// The replication in its superblock.
    pub placement: Placement,
    /// Its content.
    pub objects: CopyIndex,
    /// An unmounted copy keeps its files, and the server's next start mounts it.
    pub is_mounted: bool,
}

/// A volume server.
#[derive(Debug, Clone)]
pub struct Server {
    /// Whether its process exists.
    pub is_up: bool,
    /// Its disk.
    pub copies: BTreeMap<VolumeId, Replica>,
}

/// All volume servers.
#[derive(Debug)]
pub struct Model {
    /// The servers.
    pub servers: Vec<Server>,
    /// The objects of each volume that were acknowledged and not deleted.
    pub confirmed: BTreeMap<VolumeId, BTreeSet<ObjectId>>,
    last_object: ObjectId,
}

/// A server's address.
#[must_use]
pub fn address(server: usize) -> String {
    format!("v{server}")
}

/// The inverse of [`address`].
#[must_use]
pub fn server(address: &str) -> usize {
    address[1..].parse().unwrap_or(usize::MAX)
}

impl Replica {
    /// Whether a crash during a write has made it permanently read-only.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.objects.writability == Writability::Torn
    }

    fn describe(&self, with_damage: bool) -> Volume {
        let CopyIndex {
            live,
            deleted,
            revision,
            ..
        } = &self.objects;
        Volume {
            collection: self.collection.clone(),
            placement: self.placement,
            size: live.values().map(|stored| stored.size as u64).sum(),
            read_only: self.is_torn(),
            damage: (with_damage && self.is_torn()).then_some(Damage::Torn),
            has_ttl_or_disk_type: false,
            counters: WriteCounters {
                objects: (live.len() + deleted.len()) as u64,
                deleted: deleted.len() as u64,
                revision: *revision,
            },
        }
    }
}

impl Server {
    /// Starts the server unless it runs.
    pub fn start(&mut self) {
        if !std::mem::replace(&mut self.is_up, true) {
            self.copies.values_mut().for_each(|copy| copy.is_mounted = true);
        }
    }

    /// The copy of a volume that it serves.
    #[must_use]
    pub fn mounted(&self, id: VolumeId) -> Option<&Replica> {
        self.copies.get(&id).filter(|copy| self.is_up && copy.is_mounted)
    }

    /// The copy of a volume that it serves, for modification.
    pub fn mounted_mut(&mut self, id: VolumeId) -> Option<&mut Replica> {
        self.copies.get_mut(&id).filter(|copy| self.is_up && copy.is_mounted)
    }

    /// Crashes during a write to a volume, if it serves that one.
    pub fn tear(&mut self, id: VolumeId) {
        if let Some(copy) = self.mounted_mut(id) {
            copy.objects.writability = Writability::Torn;
            self.is_up = false;
        }
    }
}

impl Model {
    /// Empty servers.
    #[must_use]
    pub fn new(servers: usize) -> Self {
        Self {
            servers: vec![
                Server {
                    is_up: true,
                    copies: BTreeMap::new()
                };
                servers
            ],
            confirmed: BTreeMap::new(),
            last_object: 0,
        }
    }

    /// Creates a volume on these servers.
    pub fn create(&mut self, id: VolumeId, collection: &str, placement: Placement, servers: &[usize]) {
        let copy = Replica {
            collection: collection.to_owned(),
            placement,
            objects: CopyIndex::default(),
            is_mounted: true,
        };
        for server in servers {
            self.servers[*server].copies.insert(id, copy.clone());
        }
        self.confirmed.entry(id).or_default();
    }

    /// Creates volumes with the next ids. Volume `n` is on server `n` and those after it, in a ring.
    pub fn populate(&mut self, count: u32, collection: &str, placement: Placement) {
        let highest = self.confirmed.keys().next_back().copied().unwrap_or(0);
        for id in highest + 1..=highest + count {
            let servers = Vec::from_iter((0..placement.copies()).map(|nth| (id as usize + nth) % self.servers.len()));
            self.create(id, collection, placement, &servers);
        }
    }

    /// The topology of a master with which the `listed` servers are registered. A real master does not report damage;
    /// `with_damage` adds it.
    pub fn topology(&self, with_damage: bool, listed: impl Fn(usize) -> bool) -> Topology {
        let describe = |server: &Server| {
            let mounted = server.copies.iter().filter(|(_, copy)| copy.is_mounted);
            let volumes = mounted.map(|(id, copy)| (*id, copy.describe(with_damage))).collect();
            VolumeServer {
                grpc: 1,
                free: 100,
                volumes,
                ..VolumeServer::default()
            }
        };
        let servers = self
            .servers
            .iter()
            .enumerate()
            .filter(|(at, server)| server.is_up && listed(*at));
        Topology {
            leader: "k0".to_owned(),
            size_limit: 1 << 40,
            servers: servers.map(|(at, it)| (address(at), describe(it))).collect(),
        }
    }

    /// The servers that serve a volume.
    #[must_use]
    pub fn holders(&self, id: VolumeId) -> Vec<usize> {
        (0..self.servers.len())
            .filter(|at| self.servers[*at].mounted(id).is_some())
            .collect()
    }

    /// Stores a new object on these servers.
    pub fn write(&mut self, id: VolumeId, servers: &[usize], is_acknowledged: bool) {
        self.last_object += 1;
        // Up to 16 MiB, and no two sets of objects have the same size by accident.
        let size = (self.last_object.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40) as i32 + 1;
        for server in servers {
            if let Some(copy) = self.servers[*server].mounted_mut(id) {
                copy.objects
                    .live
                    .insert(self.last_object, ObjectLocation { offset: 8, size });
            }
        }
        self.confirmed
            .entry(id)
            .or_default()
            .extend(is_acknowledged.then_some(self.last_object));
    }

    /// An acknowledged object that is on no disk.
    #[must_use]
    pub fn lost(&self) -> Option<(VolumeId, ObjectId)> {
        let mut all = self
            .confirmed
            .iter()
            .flat_map(|(id, objects)| objects.iter().map(|object| (*id, *object)));
        all.find(|(id, object)| {
            !self
                .servers
                .iter()
                .filter_map(|it| it.copies.get(id))
                .any(|copy| copy.objects.live.contains_key(object))
        })
    }

    /// A defect of a volume that a repair must still fix. A volume with only torn copies is left to an operator.
    #[must_use]
    pub fn defect(&self, id: VolumeId) -> Option<&'static str> {
        let copies: Vec<&Replica> = self.servers.iter().filter_map(|server| server.mounted(id)).collect();
        let all_torn = copies.iter().all(|copy| copy.is_torn());
        let defect = |copy: &&Replica| match self.confirmed[&id]
            .iter()
            .all(|object| copy.objects.live.contains_key(object))
        {
            _ if all_torn => None,
            _ if copy.placement.copies() != copies.len() => Some("has the wrong number of copies"),
            true => copy.is_torn().then_some("has a torn copy"),
            false => Some("has a copy that lacks an acknowledged object"),
        };
        copies
            .iter()
            .find_map(defect)
            .or_else(|| copies.is_empty().then_some("has no copy"))
    }

    /// Executes a step as `quorate-seaweedfs` does, or only its first half if it is `interrupted`. Returns `None` if a
    /// server refuses.
    pub fn execute(&mut self, step: &mut Step, interrupted: bool) -> Option<()> {
        let id = step.volume();
        match step {
            Step::Copy { from, to, .. } => self.copy(id, from, to, interrupted),
            Step::RaiseReplication {
                placement, holders, to, ..
            } => {
                for holder in self.objects(id, holders)?.keys() {
                    self.servers[server(holder)].mounted_mut(id)?.placement = *placement;
                }
                to.iter()
                    .try_for_each(|to| self.copy(id, holders.first()?, to, interrupted))
            }
            Step::Reconcile { holders, .. } => {
                self.complete(id, &missing_objects(&self.objects(id, holders)?), interrupted)
            }
            Step::Quarantine {
                holders,
                candidate_servers,
                protected,
                ..
            } => {
                *candidate_servers = vec![self.unmount(id, holders, candidate_servers, protected, interrupted)?];
                Some(())
            }
            Step::Replace {
                server_addr,
                from,
                holders,
                ..
            } => {
                self.unmount(id, holders, std::slice::from_ref(server_addr), holders, false)?;
                self.copy(id, from, server_addr, interrupted)
            }
            // The model has no corruption.
            Step::Restore { .. } => None,
        }
    }

    fn objects(&self, id: VolumeId, holders: &[String]) -> Option<CopyIndexes> {
        holders
            .iter()
            .map(|at| Some((at.clone(), self.servers[server(at)].mounted(id)?.objects.clone())))
            .collect()
    }

    /// Copies a volume, overwriting unmounted files at the target. An interrupted copy only deletes those files (W7 in
    /// docs/protocol.md).
    fn copy(&mut self, id: VolumeId, from: &str, to: &str, interrupted: bool) -> Option<()> {
        let copy = self.servers[server(from)].mounted(id)?.clone();
        let target = Some(&mut self.servers[server(to)]).filter(|it| it.is_up && it.mounted(id).is_none())?;
        target.copies.remove(&id);
        target.copies.extend((!interrupted).then_some((id, copy)));
        Some(())
    }

    fn unmount(
        &mut self,
        id: VolumeId,
        holders: &[String],
        any_of: &[String],
        valued: &[String],
        interrupted: bool,
    ) -> Option<String> {
        let copies = self.objects(id, holders)?;
        let wanted = self.servers[server(holders.first()?)].mounted(id)?.placement.copies();
        let spare = surplus_copy(&copies, wanted, any_of, valued)?;
        self.complete(id, &spare.transfers, interrupted)?;
        self.servers[server(spare.server_addr)].mounted_mut(id)?.is_mounted = interrupted;
        Some(spare.server_addr.to_owned())
    }

    /// Adds the missing objects to their copies; only half of them if `interrupted`.
    fn complete(&mut self, id: VolumeId, missing: &[MissingObject<'_>], interrupted: bool) -> Option<()> {
        for it in missing
            .iter()
            .take(if interrupted { missing.len() / 2 } else { missing.len() })
        {
            let copy = self.servers[server(it.server_addr)]
                .mounted_mut(id)
                .filter(|copy| !copy.is_torn())?;
            copy.objects.live.insert(it.object, it.location);
        }
        Some(())
    }
}
