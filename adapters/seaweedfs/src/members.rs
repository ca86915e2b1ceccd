//! Lists the cluster's volume servers and filers, and probes them for a hung process.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_dns::Freshness;
use quorate_model::seaweedfs::{Member, MemberKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::address::{grpc_address, http_address, port, with_grpc};
use crate::messages::master::{ClusterNodes, ListNodes};
use crate::{Client, Error};

/// The timeout of calls that normally take milliseconds.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// The volume servers and filers that the leading master lists.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn members(&self) -> Result<BTreeSet<Member>, Error> {
        let (topology, filers) = (self.poll_topology().await?, self.list_nodes("filer").await?);
        let volumes = topology
            .servers
            .keys()
            .map(|it| (MemberKind::VolumeServer, with_grpc(&topology, it)));
        let all = volumes.chain(filers.into_iter().map(|it| (MemberKind::Filer, it)));
        Ok(all.map(|(kind, address)| Member { kind, address }).collect())
    }

    /// The masters' gRPC ports, to which members report.
    #[must_use]
    pub fn master_ports(&self) -> BTreeSet<u16> {
        self.masters
            .iter()
            .filter_map(|it| port(&grpc_address(it).ok()?))
            .collect()
    }

    /// The addresses of the servers of a kind that have a connection to the masters.
    pub(crate) async fn list_nodes(&self, kind: &str) -> Result<Vec<String>, Error> {
        let request = ListNodes { kind: kind.to_owned() };
        let call = "/master_pb.Seaweed/ListClusterNodes";
        let known: ClusterNodes = self.leader().await?.unary(call, request, CALL_TIMEOUT).await?;
        Ok(known.nodes.into_iter().map(|node| node.address).collect())
    }
}

/// Probes for a hung process. Returns the member's gRPC and HTTP addresses if its kernel accepts a connection and its
/// process does not react within `limit`.
///
/// The probe closes its half of the connection. A running gRPC server then sends its preface or closes, with or without
/// TLS, and logs nothing. A member that was already hung, at `hung_at`, need not accept the connection, since earlier
/// probes fill its backlog. Nor does its name have to resolve.
pub async fn probe_for_hang(member: &Member, limit: Duration, hung_at: Option<SocketAddr>) -> Option<[SocketAddr; 2]> {
    let address = grpc_address(&member.address).ok()?;
    let found = timeout(limit, quorate_dns::resolve(&address, Freshness::CURRENT)).await;
    let found: Vec<SocketAddr> = match found {
        Ok(Ok(found)) => found,
        _ => vec![hung_at?],
    };
    let grpc = match timeout(limit, TcpStream::connect(found.as_slice())).await {
        Ok(stream) => {
            let mut stream = stream.ok()?;
            stream.shutdown().await.ok()?;
            timeout(limit, stream.read_u8()).await.err()?;
            stream.peer_addr().ok()?
        }
        Err(_) => *found.first().filter(|_| hung_at.is_some())?,
    };
    Some([grpc, (grpc.ip(), port(http_address(&member.address))?).into()])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The name server may be on the machine that hangs.
    #[tokio::test]
    async fn a_member_that_hangs_is_probed_without_its_name() {
        let silent = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let (at, limit) = (silent.local_addr().unwrap(), Duration::from_millis(100));
        let member = Member {
            kind: MemberKind::Filer,
            address: format!("no..name:1.{}", at.port()),
        };
        assert_eq!(probe_for_hang(&member, limit, None).await, None);
        assert_eq!(probe_for_hang(&member, limit, Some(at)).await.unwrap()[0], at);
    }
}
