//! Checks connectivity to the other nodes' proxy ports. Replicas do not normally connect to each other, so a firewall
//! between them would otherwise go unnoticed until a failover.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_dns::Freshness;
use quorate_model::NodeId;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::links::LinkProber;

/// Interval between rounds of checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout of one connection attempt, including DNS resolution.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The other nodes' addresses and the results of connecting to them.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// `host:port` of each node's proxy port, as last sent by a supervisor.
    pub(crate) addresses: watch::Sender<BTreeMap<NodeId, String>>,
    pub(crate) dial_failures: DialFailures,
    pub(crate) link_prober: LinkProber,
}

impl Peers {
    /// Runs checks until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let rounds = async { while stop.run_until_cancelled(self.round()).await.is_some() {} };
        tokio::select! {
            () = rounds => {}
            never = Box::pin(self.link_prober.run()) => never,
        }
    }

    async fn round(&self) {
        sleep(CHECK_INTERVAL).await;
        let addresses = self.addresses.borrow().clone();
        let tries = addresses.into_iter().map(|(node, address)| async move {
            let connected = timeout(CONNECT_TIMEOUT, quorate_dns::connect(&address, Freshness::LastGood)).await;
            let error = connected.map_or_else(|late| Some(io::Error::from(late)), Result::err);
            (node, error.map(|error| format!("{address}: {error}")))
        });
        for (node, failure) in JoinSet::from_iter(tries).join_all().await {
            self.dial_failures.record(&node, failure, Clock.now());
        }
    }
}
