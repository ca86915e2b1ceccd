//! Looks, and has steps carried out.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join_all, ready};
use futures_util::stream;
use quorate_model::seaweedfs::{Place, Placement, Step, Topology, Volume, VolumeServer, Written, missing};
use tokio::time::sleep;

use crate::Error;
use crate::address::{LIMIT, grpc_address};
use crate::call::Server;
use crate::lock::Lock;
use crate::messages::{DataNodeInfo, MasterConfiguration, Nothing, VolumeList};
use crate::steps::{self, carry_out};

/// Between renewals of the lock, which lasts for ten seconds.
const LOCK_EVERY: Duration = Duration::from_secs(3);
/// Volumes whose copies are compared at the same time.
const COMPARED_AT_ONCE: usize = 8;
/// Speaks to the masters' leader, and to volume servers.
#[derive(Debug, Clone)]
pub struct Client {
    /// `host:port`, or `host:port.grpcport`.
    pub(crate) masters: Vec<String>,
}

impl Client {
    /// By way of any of these masters: `host:port`, or `host:port.grpcport` where that is not ten thousand above.
    #[must_use]
    pub const fn new(masters: Vec<String>) -> Self {
        Self { masters }
    }

    /// How many masters it knows.
    #[must_use]
    pub fn masters(&self) -> usize {
        self.masters.len()
    }

    pub(crate) async fn leader(&self) -> Result<Server, Error> {
        let mut why = Vec::new();
        for master in &self.masters {
            match leader_by(master).await {
                Ok(leader) => return Ok(leader),
                Err(error) => why.push(error.to_string()),
            }
        }
        Err(Error::NoLeader(why.join("; ")))
    }

    /// What the masters' leader knows of all volumes.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn look(&self) -> Result<Topology, Error> {
        let leader = self.leader().await?;
        let list: VolumeList = leader.ask("/master_pb.Seaweed/VolumeList", Nothing {}, LIMIT).await?;
        let mut topology = Topology {
            leader: leader.address,
            ..Topology::default()
        };
        for center in list.topology.into_iter().flat_map(|topology| topology.centers) {
            for rack in center.racks {
                for node in rack.nodes {
                    let place = Place {
                        center: center.id.clone(),
                        rack: rack.id.clone(),
                    };
                    let address = if node.address.is_empty() {
                        &node.id
                    } else {
                        &node.address
                    };
                    topology.servers.insert(address.clone(), server(&node, place));
                }
            }
        }
        Ok(topology)
    }

    /// Keeps SeaweedFS's own repairs away.
    ///
    /// # Errors
    /// Somebody holds the lock.
    pub async fn lock(&self, client: &str) -> Result<Lock, Error> {
        Lock::take(self.leader().await?, client).await
    }

    /// Which of these steps would find something to do, and how many objects copies lack. Servers that do not tell are passed over.
    pub async fn unlike(&self, seen: &Topology, steps: Vec<Step>) -> Vec<(Step, usize)> {
        let compare = async |step: Step| {
            let holders: Vec<String> = step.servers().into_iter().map(str::to_owned).collect();
            let copies = steps::settled(seen, step.volume(), &holders).await.ok()?;
            Some((step, missing(&copies).len())).filter(|(_, objects)| *objects > 0)
        };
        let comparing = stream::iter(steps).map(compare).buffer_unordered(COMPARED_AT_ONCE);
        comparing.filter_map(ready).collect().await
    }

    /// Carries out steps at the same time: each must be at other servers. The lock is renewed meanwhile.
    ///
    /// Of each step the result says whether there was anything to do.
    ///
    /// # Errors
    /// Somebody else got the lock. What became of each step is in the result otherwise.
    pub async fn carry_out_all(
        &self,
        steps: &[Step],
        seen: &Topology,
        bytes_per_second: u64,
        lock: &mut Lock,
    ) -> Result<Vec<Result<bool, Error>>, Error> {
        let all = join_all(steps.iter().map(|step| carry_out(step, seen, bytes_per_second)));
        let mut all = std::pin::pin!(all);
        loop {
            tokio::select! {
                // After this process stood still the lock may be somebody else's: that is found out before any further call.
                biased;
                () = sleep(LOCK_EVERY) => lock.renew().await?,
                done = &mut all => return Ok(done),
            }
        }
    }
}

async fn leader_by(master: &str) -> Result<Server, Error> {
    let first = Server::dial(grpc_address(master)?).await?;
    let call = "/master_pb.Seaweed/GetMasterConfiguration";
    let configuration: MasterConfiguration = first.ask(call, Nothing {}, LIMIT).await?;
    let leader = grpc_address(&configuration.leader)?;
    if leader == first.address {
        Ok(first)
    } else {
        Server::dial(leader).await
    }
}

fn server(node: &DataNodeInfo, place: Place) -> VolumeServer {
    let disks = || node.disks.values();
    let volumes = disks().flat_map(|disk| &disk.volumes).map(|volume| {
        let copy = Volume {
            collection: volume.collection.clone(),
            placement: Placement::from_number(volume.replica_placement),
            size: volume.size,
            read_only: volume.read_only,
            written: Written {
                objects: volume.files,
                deleted: volume.deleted,
                revision: volume.revision,
            },
        };
        (volume.id, copy)
    });
    VolumeServer {
        place,
        grpc: node.grpc_port,
        free: disks()
            .map(|disk| u64::try_from(disk.free_volume_count).unwrap_or_default())
            .sum(),
        volumes: volumes.collect(),
    }
}
