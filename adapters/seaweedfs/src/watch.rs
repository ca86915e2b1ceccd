//! Pings masters and volume servers, and fences volumes at the leading master.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join_all, ready};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_model::seaweedfs::{Topology, VolumeId};

use crate::address::{grpc_address, with_grpc};
use crate::call::Server;
use crate::messages::master::{MarkReadOnly, VolumeList};
use crate::messages::volume::VolumeServerStatus;
use crate::messages::{Empty, Ping};
use crate::refusal::ServerErrorKind;
use crate::{Client, Error};

/// The timeout of a ping. A server that is merely slow is pinged again.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_millis(250);
/// The timeout of calls that normally take milliseconds. Also that of pings whose failure is only reported to
/// operators, where certainty matters more than speed.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The most concurrent calls to the leading master.
const MARKED_AT_ONCE: usize = 64;
const MASTER_PING: &str = "/master_pb.Seaweed/Ping";

impl Client {
    /// The volume servers that do not answer.
    pub async fn unresponsive_servers(&self, topology: &Topology) -> BTreeSet<String> {
        let call = "/volume_server_pb.VolumeServer/Ping";
        let probe = async |server: &String| {
            let answers = self
                .ping(&with_grpc(topology, server), call, PING_TIMEOUT)
                .await
                .is_some();
            (!answers).then(|| server.clone())
        };
        join_all(topology.servers.keys().map(probe))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// The free and total bytes of the fullest disk of each responsive volume server.
    pub async fn disks(&self, topology: &Topology) -> BTreeMap<String, (u64, u64)> {
        let call = "/volume_server_pb.VolumeServer/VolumeServerStatus";
        let probe = async |address: &String| {
            let server = Server::connect_listed(&self.pool, topology, address).await.ok()?;
            let status: VolumeServerStatus = server.unary(call, Empty {}, CALL_TIMEOUT).await.ok()?;
            Some((
                address.clone(),
                status
                    .disks
                    .iter()
                    .filter(|disk| disk.all > 0)
                    .map(|disk| (disk.free, disk.all))
                    .min()?,
            ))
        };
        join_all(topology.servers.keys().map(probe))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// The masters that do not answer.
    pub async fn unresponsive_masters(&self) -> BTreeSet<String> {
        let probe = async |master: &String| {
            self.ping(master, MASTER_PING, CALL_TIMEOUT)
                .await
                .is_none()
                .then(|| master.clone())
        };
        join_all(self.masters.iter().map(probe))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Whether a majority of the masters cannot reach a volume server either.
    pub async fn is_unreachable_from_masters(&self, server: &str, topology: &Topology) -> bool {
        let probe = async |master: &String| {
            // A master that is itself unreachable casts no vote.
            let master = self.ping(master, MASTER_PING, PING_TIMEOUT).await?;
            let ping = Ping {
                target: with_grpc(topology, server),
                kind: "volumeServer".to_owned(),
            };
            Some(master.unary::<_, Empty>(MASTER_PING, ping, PING_TIMEOUT).await)
        };
        let answers: Vec<_> = join_all(self.masters.iter().map(probe))
            .await
            .into_iter()
            .flatten()
            .collect();
        // Newer masters ping only the servers that are registered with them, and abstain otherwise. One failed ping is
        // then enough, unless another master reaches the server.
        let abstains = |error: &&Error| ServerErrorKind::UnknownPingTarget.matches(error);
        let (abstained, missed): (Vec<_>, Vec<_>) =
            answers.iter().filter_map(|it| it.as_ref().err()).partition(abstains);
        let is_unopposed = !abstained.is_empty() && !missed.is_empty() && answers.iter().all(Result::is_err);
        is_unopposed || missed.len() * 2 > self.masters.len()
    }

    /// Pings a server, and returns the connection if it replies. An error reply also proves that it is alive.
    /// `address`: `host:port` or `host:port.grpcport`.
    pub(crate) async fn ping(&self, address: &str, call: &'static str, limit: Duration) -> Option<Server> {
        let dialling = Server::connect(&self.pool, grpc_address(address).ok()?);
        let server = tokio::time::timeout(limit, dialling).await.ok()?.ok()?;
        let answer = server.unary::<_, Empty>(call, Ping::default(), limit).await;
        matches!(answer, Ok(_) | Err(Error::Refused { .. })).then_some(server)
    }

    /// Stops the masters from assigning writes to the volumes in `to_fence`, each given with a server that has it, and
    /// resumes writes to those in `to_unfence`. It does so by marking them read-only at the leading master.
    ///
    /// The call must be repeated: some versions lift a mark on a server's heartbeat, and a new leader knows no marks.
    /// 4.18 never lifts one (docs/decisions/seaweedfs-hangs.md).
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn fence(
        &self,
        to_fence: &BTreeMap<VolumeId, String>,
        to_unfence: &BTreeSet<VolumeId>,
    ) -> Result<(), Error> {
        let leader = self.leader().await?;
        let list: VolumeList = leader
            .unary("/master_pb.Seaweed/VolumeList", Empty {}, CALL_TIMEOUT)
            .await?;
        let centers = list.topology.into_iter().flat_map(|topology| topology.centers);
        let nodes = centers.flat_map(|center| center.racks).flat_map(|rack| rack.nodes);
        let mut marks = Vec::new();
        for node in nodes {
            let address = node.address();
            let Some((host, port)) = address.rsplit_once(':') else {
                continue;
            };
            let own = node.disks.values().flat_map(|disk| &disk.volumes);
            for volume in own {
                let read_only = to_fence.get(&volume.id) == Some(address);
                if !read_only && !to_unfence.contains(&volume.id) {
                    continue;
                }
                marks.push(MarkReadOnly {
                    ip: host.to_owned(),
                    port: port.parse().unwrap_or_default(),
                    volume: volume.id,
                    collection: volume.collection.clone(),
                    replica_placement: volume.replica_placement,
                    version: volume.version,
                    ttl: volume.ttl,
                    disk_type: volume.disk_type.clone(),
                    read_only,
                });
            }
        }
        let call = "/master_pb.Seaweed/VolumeMarkReadonly";
        // Set marks before lifting any, because writes stall until they are set.
        marks.sort_by_key(|mark| !mark.read_only);
        let marked = stream::iter(marks)
            .map(|mark| leader.unary(call, mark, CALL_TIMEOUT))
            .buffer_unordered(MARKED_AT_ONCE);
        marked.try_for_each(|Empty {}| ready(Ok(()))).await
    }
}
