//! Runs Raft on its own thread and runtime. A busy runtime would delay heartbeats, which looks like a lost leader.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use quorate_api::preauth_limit::{PreAuthLimiter, PreAuthLimits};
use quorate_api::tls::{Role, Tls};
use quorate_raft::{HandshakeLimit, Member, Node, Revocations};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::config::Config;
use crate::error::Error;

/// A leadership transfer takes milliseconds; without a successor there is nothing to wait for.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for closing the log.
const STOP_TIMEOUT: Duration = Duration::from_secs(12);
/// Entries between snapshots. Commands are rare: this is months of quiet operation, or an hour at the highest rate.
const SNAPSHOT_EVERY: u64 = 2048;

/// The limit on unauthenticated connections to Raft's listener. The two peers open only a few.
const PRE_AUTH_LIMITS: PreAuthLimits = PreAuthLimits {
    total: 128,
    per_address: 64,
};

/// The running node and its thread.
#[derive(Debug)]
pub(super) struct Raft {
    node: Node,
    stop: CancellationToken,
    ended: oneshot::Receiver<()>,
}

impl Raft {
    pub(super) async fn start(config: &Config, tls: &Arc<Tls>) -> Result<Self, Error> {
        let raft = settings(config);
        let certificates = certificates(tls);
        let stop = CancellationToken::new();
        let (started, starting) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let stopping = stop.clone();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(Error::Thread)?;
        let body = move || {
            runtime.block_on(async move {
                match Node::start(raft, certificates).await {
                    Ok(node) => {
                        // Cannot fail while `start` is waiting for the result.
                        let _ = started.send(Ok(node.clone()));
                        stopping.cancelled().await;
                        stop_node(&node).await;
                    }
                    Err(error) => drop(started.send(Err(error))),
                }
            });
            drop(end);
        };
        thread::Builder::new()
            .name("raft".to_owned())
            .spawn(body)
            .map_err(Error::Thread)?;
        let node = starting.await.map_err(|_| Error::RaftStopped)??;
        Ok(Self { node, stop, ended })
    }

    pub(super) const fn node(&self) -> &Node {
        &self.node
    }

    /// Transfers leadership, stops the node and waits for its files to be closed.
    pub(super) async fn stop(self) {
        self.stop.cancel();
        // The sender is dropped when the thread ends. After the timeout, shutdown continues anyway.
        let _ = timeout(STOP_TIMEOUT, self.ended).await;
    }
}

async fn stop_node(node: &Node) {
    match timeout(TRANSFER_TIMEOUT, node.step_down()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => info!(%error, "the leadership transfer failed"),
        Err(_) => info!("the leadership transfer timed out"),
    }
    node.shutdown().await;
}

/// Converts the TLS configuration for Raft.
pub(super) fn certificates(tls: &Arc<Tls>) -> quorate_raft::Tls {
    let verifier = tls.clone();
    let pre_auth = PreAuthLimiter::new(PRE_AUTH_LIMITS);
    quorate_raft::Tls {
        client: tls.client(),
        server: tls.server_mutual(),
        revocations: Revocations::new(move |chain| {
            let verifier = verifier.clone();
            async move { verifier.revoked(&chain).await }
        }),
        handshakes: HandshakeLimit::new(move |from| {
            let permit = pre_auth.admit(from);
            async move {
                if let Some(permit) = permit {
                    permit.evicted().await;
                }
            }
        }),
    }
}

fn settings(config: &Config) -> quorate_raft::Config {
    let peers = config.peers.iter().map(|peer| Member {
        name: peer.id.clone(),
        raft_addr: peer.raft.clone(),
        api_addr: peer.api.clone(),
    });
    quorate_raft::Config {
        name: config.id.clone(),
        data_dir: config.data_dir.clone(),
        listen: config.listen.raft,
        peers: peers.collect(),
        tls_server_name: Role::Supervisor.dns_suffix().to_owned(),
        // The preset of heartbeat and election timeouts.
        profile: config.raft_profile.into(),
        snapshot_every: SNAPSHOT_EVERY,
        max_command_version: quorate_raft::COMMAND_VERSION,
    }
}
