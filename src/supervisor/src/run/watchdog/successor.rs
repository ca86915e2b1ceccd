//! Chooses the voter that takes over from a stalled leader.
//!
//! The peers' views arrive through the stalled loop, so each peer is asked at `/readyz`, which its own loop answers.
//! Rule: a voter that is ready comes first, then one that only Raft reaches. If all are stalled, none is chosen.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::tls::{Role, Tls, server_name};
use quorate_dns::Freshness;
use quorate_raft::{Member, Node, RaftId};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Timeout of the connection, and again of the request.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A voter that has not answered Raft for longer is down.
const RAFT_SILENCE_MAX_MS: u64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Readiness {
    /// It accepts the connection, but gives no answer in time or a negative one.
    NotReady,
    /// Its API cannot be reached from here.
    Unknown,
    Ready,
}

/// The id and name of the best other voter. Among equals, that is the one with the longest log.
pub(super) async fn find(node: &Node, tls: &Tls) -> Option<(RaftId, String)> {
    let raft = &node.metrics()?;
    let responds = |id: &RaftId| {
        raft.response_age_ms
            .get(id)
            .is_some_and(|age| *age <= RAFT_SILENCE_MAX_MS)
    };
    let members = node.members().into_iter();
    let voters = members.filter(|(id, _, is_voter)| *is_voter && *id != raft.id && responds(id));
    let probes = voters.map(|(id, member, _)| async move {
        let readiness = probe(&member, tls).await.unwrap_or(Readiness::Unknown);
        (readiness, raft.matched.get(&id), id, member.name)
    });
    let (readiness, _, id, name) = join_all(probes).await.into_iter().max()?;
    (readiness != Readiness::NotReady).then_some((id, name))
}

async fn probe(member: &Member, tls: &Tls) -> Option<Readiness> {
    let address = member.api_addr.strip_prefix("https://")?.trim_end_matches('/');
    let connecting = timeout(PROBE_TIMEOUT, quorate_dns::connect(address, Freshness::LastGood));
    let stream = connecting.await.ok()?.ok()?;
    let answer = timeout(PROBE_TIMEOUT, get_readyz(stream, &member.name, tls)).await;
    answer.unwrap_or(Some(Readiness::NotReady))
}

async fn get_readyz(stream: TcpStream, id: &str, tls: &Tls) -> Option<Readiness> {
    const REQUEST: &[u8] = b"GET /readyz HTTP/1.1\r\nHost: supervisor.quorate\r\nConnection: close\r\n\r\n";
    const OK: &[u8] = b"HTTP/1.1 200";
    let name = server_name(Role::Supervisor, Some(id)).ok()?;
    let mut stream = TlsConnector::from(tls.client()).connect(name, stream).await.ok()?;
    stream.write_all(REQUEST).await.ok()?;
    stream.flush().await.ok()?;
    let mut status = [0; OK.len()];
    stream.read_exact(&mut status).await.ok()?;
    Some(if status == OK {
        Readiness::Ready
    } else {
        Readiness::NotReady
    })
}
