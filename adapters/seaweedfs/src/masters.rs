//! Calls to the masters: finding the leader, reading its scripts, creating volumes and managing volume ids.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::try_join_all;
use futures_util::stream::FuturesUnordered;
use quorate_model::seaweedfs::{Allocation, GrowRequest, PLACEHOLDER_COLLECTION, Topology, VolumeId};

use crate::address::{CALL_TIMEOUT, grpc_address};
use crate::call::Server;
use crate::cluster_status::StatusClient;
use crate::messages::Empty;
use crate::messages::master::{Grow, GrowthResumed, LookupVolume, MasterConfiguration};
use crate::messages::volume::{AllocateVolume, DeleteVolume};
use crate::refusal::ServerErrorKind;
use crate::{Client, Error};

/// The timeout for a master to name the leader.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a server needs to report a new volume to the masters.
const REPORT_DELAY: Duration = Duration::from_millis(200);
/// The format of volumes since 2018.
const VERSION: u32 = 3;
const ALLOCATE: &str = "/volume_server_pb.VolumeServer/AllocateVolume";

impl Client {
    pub(crate) async fn leader(&self) -> Result<Server, Error> {
        Ok(self.leader_with_config().await?.0)
    }

    /// Finds the leading master. All are queried concurrently, since any may hang. The first that names itself wins;
    /// otherwise the one that another master names.
    pub(crate) async fn leader_with_config(&self) -> Result<(Server, MasterConfiguration), Error> {
        let mut queries: FuturesUnordered<_> = self.masters.iter().map(|master| self.configuration(master)).collect();
        let (mut reported_leader, mut why) = (None, Vec::new());
        while let Some(reply) = queries.next().await {
            match reply {
                Ok((master, reported)) if grpc_address(&reported.leader).is_ok_and(|it| it == master.address) => {
                    return Ok((master, reported));
                }
                Ok((master, reported)) if reported.leader.is_empty() => {
                    why.push(format!("{} knows no leader", master.address));
                }
                Ok((_, reported)) => reported_leader = Some(reported.leader),
                Err(error) => why.push(error.with_cause()),
            }
        }
        why.sort_unstable();
        match reported_leader {
            Some(leader) => self.configuration(&leader).await,
            None => Err(Error::NoLeader(why.join("; "))),
        }
    }

    async fn configuration(&self, master: &str) -> Result<(Server, MasterConfiguration), Error> {
        let master = Server::connect(&self.pool, grpc_address(master)?).await?;
        let reported = master
            .unary("/master_pb.Seaweed/GetMasterConfiguration", Empty {}, REPLY_TIMEOUT)
            .await?;
        Ok((master, reported))
    }

    /// The commands that the leading master runs every few minutes, one per line. SeaweedFS 3 does not report them.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn scripts(&self) -> Result<String, Error> {
        Ok(self.leader_with_config().await?.1.scripts)
    }

    /// Whether the leading master was elected less than 15 s ago. It reveals that in its error for the lookup of an
    /// unknown volume.
    pub async fn is_warming_up(&self) -> bool {
        let Ok(leader) = self.leader().await else { return false };
        let unknown = LookupVolume {
            volumes: vec![VolumeId::MAX.to_string()],
        };
        let reply = leader
            .unary::<_, Empty>("/master_pb.Seaweed/LookupVolume", unknown, REPLY_TIMEOUT)
            .await;
        reply.is_err_and(|error| ServerErrorKind::MasterWarmingUp.matches(&error))
    }

    /// Requests an empty volume from the masters. Returns false if the collection was deleted after `topology`.
    ///
    /// The masters list a deleted collection for some seconds. A new volume would bring it back: they then add more,
    /// and nothing frees their slots.
    ///
    /// # Errors
    /// No master leads or answers, it refuses, or a volume server does not answer.
    pub async fn grow(&self, growth: &GrowRequest, topology: &Topology) -> Result<bool, Error> {
        if !self.has_newest_volume(&growth.collection, topology).await? {
            return Ok(false);
        }
        let place = topology.servers.get(&growth.server_addr).map(|server| &server.place);
        let (center, rack) = place.map(|it| (it.center.clone(), it.rack.clone())).unwrap_or_default();
        let request = Grow {
            count: 1,
            replication: growth.placement.to_string(),
            collection: growth.collection.clone(),
            center,
            rack,
            server: growth.server_addr.clone(),
        };
        let call = "/master_pb.Seaweed/VolumeGrow";
        self.leader()
            .await?
            .unary(call, request, CALL_TIMEOUT)
            .await
            .map(|Empty {}| true)
    }

    /// Whether the volume servers still have every copy of the collection's newest volume in `topology`.
    async fn has_newest_volume(&self, collection: &str, topology: &Topology) -> Result<bool, Error> {
        let is_member = |id: &VolumeId| topology.volume(*id).is_some_and(|it| it.collection == collection);
        let Some(newest) = topology.volumes().into_iter().rfind(is_member) else {
            return Ok(false);
        };
        let replicas = self.replicas(topology, newest, 0);
        for holder in topology.holders(newest) {
            if replicas.status_if_any(&holder).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Creates an empty volume directly on its servers, which report it to the masters. The id must be unused.
    ///
    /// # Errors
    /// A server does not answer, or refuses. Any copies created are then repaired like a volume that lacks a copy.
    pub async fn allocate(&self, allocation: &Allocation, volume: VolumeId, topology: &Topology) -> Result<(), Error> {
        let empty = AllocateVolume {
            volume,
            collection: allocation.collection.clone(),
            replication: allocation.placement.to_string(),
            version: VERSION,
        };
        let make = async |server_addr: &String| {
            let server = Server::connect_listed(&self.pool, topology, server_addr).await?;
            server.unary::<_, Empty>(ALLOCATE, empty.clone(), CALL_TIMEOUT).await
        };
        try_join_all(allocation.servers.iter().map(make)).await.map(drop)
    }

    /// The highest volume id that the leading master knows to be used. It is available only over HTTP.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn highest_id(&self) -> Result<VolumeId, Error> {
        let leader = self.leader_with_config().await?.1.leader;
        let status = StatusClient::new(REPLY_TIMEOUT)?.status(&leader).await;
        Ok(status.map_err(Error::Status)?.highest)
    }

    /// Lets the masters create volumes again, and returns whether they had stopped. Those of 4.53 stop when they find
    /// that they have lost their state, because they may give out used ids.
    ///
    /// # Errors
    /// No master leads or answers, or its version lacks the call.
    pub async fn resume_growth(&self) -> Result<bool, Error> {
        let call = "/master_pb.Seaweed/ResumeVolumeGrowth";
        let reply: GrowthResumed = self.leader().await?.unary(call, Empty {}, CALL_TIMEOUT).await?;
        Ok(reply.was_frozen)
    }

    /// Makes the masters assign only ids above `volume`. They continue from the highest id that any server reports, so
    /// an empty volume with that id is created briefly on server `server_addr` (docs/decisions/seaweedfs-repair.md).
    ///
    /// # Errors
    /// The server refuses.
    pub async fn skip_ids(&self, topology: &Topology, server_addr: &str, volume: VolumeId) -> Result<(), Error> {
        let server = Server::connect_listed(&self.pool, topology, server_addr).await?;
        let placeholder = AllocateVolume {
            volume,
            collection: PLACEHOLDER_COLLECTION.to_owned(),
            replication: "000".to_owned(),
            version: VERSION,
        };
        let Empty {} = server.unary(ALLOCATE, placeholder, CALL_TIMEOUT).await?;
        // Without the pause, the report of the deletion could overtake that of the creation.
        tokio::time::sleep(REPORT_DELAY).await;
        let empty = DeleteVolume {
            volume,
            only_empty: true,
        };
        server
            .unary("/volume_server_pb.VolumeServer/VolumeDelete", empty, CALL_TIMEOUT)
            .await
            .map(|Empty {}| ())
    }
}
