//! Polls the cluster. Each kind of poll has its own loop, so a call that hangs delays no other.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Topology, VolumeServer};
use quorate_planner::seaweedfs::FilerReadError;
use quorate_seaweedfs::{Client, Error, StatusClient};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::repairs::TOPOLOGY_LAG;
use super::{Frontends, Observation, PollTargets, Survey};

const PING_EVERY: Duration = Duration::from_millis(150);
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The interval of extra topology polls while a server misses pings.
const TOPOLOGY_EVERY: Duration = Duration::from_millis(500);
const FILER_EVERY: Duration = Duration::from_secs(2);
const FILER_TIMEOUT: Duration = Duration::from_secs(2);

/// A master without a leader does not answer for its status.
const MASTER_STATUS_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Observer<'a> {
    client: &'a Client,
    masters: &'a [String],
    poll: watch::Receiver<PollTargets>,
    observations: mpsc::Sender<Observation>,
    topology: RefCell<Arc<Topology>>,
    missed: watch::Sender<BTreeSet<String>>,
}

impl<'a> Observer<'a> {
    pub(super) fn new(
        client: &'a Client,
        masters: &'a [String],
        poll: watch::Receiver<PollTargets>,
        observations: mpsc::Sender<Observation>,
    ) -> Self {
        Self {
            client,
            masters,
            poll,
            observations,
            topology: RefCell::default(),
            missed: watch::Sender::default(),
        }
    }

    pub(super) async fn run(&self) -> ! {
        tokio::select! {
            never = Box::pin(self.ping()) => never,
            never = Box::pin(self.refresh_topology()) => never,
            never = Box::pin(self.poll_volumes()) => never,
            never = Box::pin(self.poll_frontends()) => never,
            never = Box::pin(self.poll_filer()) => never,
        }
    }

    async fn send(&self, observation: Observation) {
        if self.observations.send(observation).await.is_err() {
            pending::<()>().await;
        }
    }

    async fn topology(&self) -> Result<Arc<Topology>, Error> {
        let topology = Arc::new(self.client.poll_topology().await?);
        self.topology.replace(topology.clone());
        Ok(topology)
    }

    async fn ping(&self) -> ! {
        let (mut missed_by_masters, mut hung_servers) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let (interval, topology) = (sleep(PING_EVERY), self.topology.borrow().clone());
            let suspects = &*self.missed.borrow() - &missed_by_masters;
            let probe = async |server: String| {
                self.client
                    .is_unreachable_from_masters(&server, &topology)
                    .await
                    .then_some(server)
            };
            let (missed, confirmed) = tokio::join!(
                self.client.unresponsive_servers(&topology),
                join_all(suspects.into_iter().map(probe))
            );
            missed_by_masters.extend(confirmed.into_iter().flatten());
            missed_by_masters.retain(|server| missed.contains(server));
            self.missed.send_replace(missed.clone());
            self.send(Observation::Pinged {
                missed,
                missed_by_masters: missed_by_masters.clone(),
            })
            .await;
            if self.poll.borrow().hung_servers != hung_servers {
                hung_servers.clone_from(&self.poll.borrow().hung_servers);
                self.client.set_hung_servers(hung_servers.clone());
            }
            interval.await;
        }
    }

    async fn refresh_topology(&self) -> ! {
        let mut missed = self.missed.subscribe();
        loop {
            drop(missed.wait_for(|servers| !servers.is_empty()).await);
            let started = Clock.now();
            if let Ok(topology) = self.topology().await {
                self.send(Observation::Topology(started, topology)).await;
            }
            sleep(TOPOLOGY_EVERY).await;
        }
    }

    async fn poll_volumes(&self) -> ! {
        let mut poll = self.poll.clone();
        loop {
            let refresh = poll.borrow().refresh;
            let survey = self.survey().await.map_err(|error| chain(&error));
            self.send(Observation::Survey(survey)).await;
            drop(
                timeout(
                    POLL_EVERY.saturating_sub(TOPOLOGY_LAG),
                    poll.wait_for(|it| it.refresh != refresh),
                )
                .await,
            );
            sleep(TOPOLOGY_LAG).await;
        }
    }

    async fn survey(&self) -> Result<Survey, Error> {
        let started = Clock.now();
        let topology = self.topology().await?;
        let mut responsive = Topology::clone(&topology);
        responsive
            .servers
            .retain(|server, _| !self.missed.borrow().contains(server));
        let disks = self.client.disks(&responsive).await;
        let known = self.poll.borrow().servers.clone();
        let unlisted = known
            .into_iter()
            .filter(|(address, _)| !topology.servers.contains_key(address));
        let servers = unlisted
            .map(|(address, grpc)| {
                (
                    address,
                    VolumeServer {
                        grpc,
                        ..VolumeServer::default()
                    },
                )
            })
            .collect();
        let unlisted = Topology {
            servers,
            ..Topology::default()
        };
        let silent = self.client.unresponsive_servers(&unlisted).await;
        Ok(Survey {
            started,
            topology,
            disks,
            is_warming_up: !unlisted.servers.is_empty() && self.client.is_warming_up().await,
            unlisted: unlisted
                .servers
                .keys()
                .map(|server| (server.clone(), !silent.contains(server)))
                .collect(),
        })
    }

    /// Polls the servers other than volume servers: masters, filers and gateways.
    async fn poll_frontends(&self) -> ! {
        let (client, http) = (self.client, StatusClient::new(MASTER_STATUS_TIMEOUT).ok());
        loop {
            let (silent, former, filers, gateways, scripts, version) = tokio::join!(
                client.unresponsive_masters(),
                async { http.as_ref()?.former_master(self.masters).await },
                client.probe_filers(),
                self.gateways(),
                client.scripts(),
                client.oldest_gateway_version()
            );
            let frontends = Frontends {
                masters: self
                    .masters
                    .iter()
                    .map(|master| (master.clone(), !silent.contains(master)))
                    .chain(former.map(|master| (master, false)))
                    .collect(),
                filers: filers.ok(),
                gateways: gateways.ok(),
                scripts: scripts.ok(),
                gateway_version: version.ok().flatten(),
            };
            self.send(Observation::Frontends(frontends)).await;
            sleep(POLL_EVERY).await;
        }
    }

    /// Probes the listed and the known gateways. A gateway stays connected to a hung master and keeps serving, so the
    /// next master does not list it.
    async fn gateways(&self) -> Result<BTreeMap<String, bool>, Error> {
        let mut answers = self.client.probe_gateways().await?;
        let known = self.poll.borrow().gateways.clone();
        let unlisted = known.into_iter().filter(|gateway| !answers.contains_key(gateway));
        let probe = async |gateway: String| self.client.probe_gateway(&gateway).await.then_some((gateway, true));
        let running = join_all(unlisted.map(probe)).await;
        answers.extend(running.into_iter().flatten());
        Ok(answers)
    }

    async fn poll_filer(&self) -> ! {
        loop {
            let started = Clock.now();
            let config = match timeout(FILER_TIMEOUT, self.client.filer_config()).await {
                Ok(Ok(config)) => Some(Ok(config)),
                // The survey reports this.
                Ok(Err(Error::NoLeader(_))) => None,
                Ok(Err(error)) if error.is_settings_error() => Some(Err(FilerReadError::SettingsFile(chain(&error)))),
                Ok(Err(error)) => Some(Err(FilerReadError::MetadataStore(chain(&error)))),
                Err(_) => Some(Err(FilerReadError::MetadataStore(format!(
                    "no answer within {} s",
                    FILER_TIMEOUT.as_secs()
                )))),
            };
            let interval = if matches!(config, Some(Ok(_))) {
                FILER_EVERY
            } else {
                POLL_EVERY
            };
            if let Some(config) = config {
                self.send(Observation::Filer(started, config)).await;
            }
            sleep(interval).await;
        }
    }
}
