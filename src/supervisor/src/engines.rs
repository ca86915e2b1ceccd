//! The Redis and SeaweedFS clusters and the backup schedule of this supervisor's configuration.
//!
//! Each runs on its own thread, in a `Runner`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use quorate_api::clock::Clock;
use quorate_api::link::{Declarations, ToSupervisor};
use quorate_api::tls::{PeerName, Role};
use quorate_model::redis::{PublishedMaps, Step};
use quorate_model::seaweedfs::FenceProposal;
use quorate_model::{Tier, backup};
use tokio::sync::watch;

use crate::backup::{BackupController, BackupDriver};
use crate::clients::ClientReports;
use crate::clocks::Clocks;
use crate::config::{Config, RedisConfig};
use crate::metric;
use crate::network::Network;
use crate::records::{RecordStore, save_periodically};
use crate::redis::{self, RedisController};
use crate::runner::{Controller, Environment, Event, Handle, Runner, Settings, Votes, spawn};
use crate::seaweedfs::{self, SeaweedfsController};

/// The running clusters by name, and the channels for their votes and Redis maps.
#[derive(Debug, Default)]
pub(crate) struct Engines {
    pub(crate) redis: BTreeMap<String, Handle<RedisController>>,
    pub(crate) seaweedfs: BTreeMap<String, Handle<SeaweedfsController>>,
    pub(crate) backup: Option<Handle<BackupController>>,
    pub(crate) redis_config: BTreeMap<String, RedisConfig>,
    pub(crate) declarations: Declarations,
    pub(crate) redis_votes: watch::Sender<Votes<Step>>,
    pub(crate) seaweedfs_votes: watch::Sender<Votes<FenceProposal>>,
    pub(crate) redis_maps: watch::Sender<PublishedMaps>,
    /// The hosts in maintenance mode that have a Triton server.
    pub(crate) in_maintenance: watch::Sender<BTreeSet<String>>,
    pub(crate) clients: Arc<ClientReports>,
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) network: Network,
    pub(crate) records: Arc<RecordStore>,
}

impl Engines {
    /// Starts a thread for each cluster.
    pub(crate) fn start(config: &Config, settings: &Settings, environment: &Environment) -> io::Result<Self> {
        let mut engines = Self {
            redis_config: config.redis.clone(),
            records: Arc::new(RecordStore::load(&config.data_dir)),
            ..Self::default()
        };
        let (records, stop) = (engines.records.clone(), environment.stop.clone());
        (environment.tasks).spawn(save_periodically(records, config.data_dir.clone(), stop));
        engines.declarations.voter = config.me();
        for (name, cluster) in &config.redis {
            let (spec, controller, driver) =
                redis::build(name, cluster, config, engines.clocks.clone(), engines.clients.clone());
            engines.declarations.redis.insert(name.clone(), Clone::clone(&spec));
            let runner = Runner::new(settings.clone(), name, spec, controller, Clock.now());
            let handle = spawn(runner, driver, engines.redis_votes.clone(), environment.clone())?;
            engines.redis.insert(name.clone(), handle);
        }
        for (name, cluster) in &config.seaweedfs {
            let (spec, controller, driver) = seaweedfs::build(name, cluster, config);
            engines.declarations.seaweedfs.insert(name.clone(), spec);
            let runner = Runner::new(settings.clone(), name, spec, controller, Clock.now());
            let handle = spawn(runner, driver, engines.seaweedfs_votes.clone(), environment.clone())?;
            engines.seaweedfs.insert(name.clone(), handle);
        }
        if let Some(section) = &config.backup {
            engines.declarations.backup = Some(section.spec());
            let runner = Runner::new(
                settings.clone(),
                backup::NAME,
                section.spec(),
                BackupController::new(config),
                Clock.now(),
            );
            engines.backup = Some(spawn(
                runner,
                BackupDriver,
                watch::Sender::default(),
                environment.clone(),
            )?);
        }
        Ok(engines)
    }

    /// Sets the gauges that all engines share.
    pub(crate) fn export(&self) {
        for (name, handle) in &self.redis {
            metric::paused(name, handle.snapshot().record.paused.is_some());
        }
        for (name, handle) in &self.seaweedfs {
            metric::paused(name, handle.snapshot().record.paused.is_some());
        }
    }

    /// Publishes the committed Redis maps that have changed.
    pub(crate) fn publish_maps(&self, tier: &Tier) {
        for name in self.redis.keys() {
            let published = self.redis_maps.borrow().get(name).map_or(0, |map| map.generation);
            if let Some(map) = tier
                .redis_map(&name.as_str().into())
                .filter(|map| map.generation != published)
            {
                self.redis_maps
                    .send_modify(|maps| drop(maps.insert(name.clone(), map.published())));
            }
        }
    }

    /// Passes a frame to the runners that it concerns, and returns it if the main event loop (`Core`) needs it.
    /// `cluster` is an agent's cluster.
    pub(crate) fn deliver(&self, cluster: &str, peer: &PeerName, frame: ToSupervisor) -> Option<ToSupervisor> {
        match frame {
            ToSupervisor::Redis(vote) => self.redis.get(&vote.cluster)?.deliver(Event::Vote(vote)),
            ToSupervisor::Seaweedfs(vote) => self.seaweedfs.get(&vote.cluster)?.deliver(Event::Vote(vote)),
            ToSupervisor::RedisAgent(report) => self.redis.get(cluster)?.deliver(reported(peer, *report)),
            ToSupervisor::SeaweedfsAgent(report) => self.seaweedfs.get(cluster)?.deliver(reported(peer, *report)),
            ToSupervisor::Backup(report) => self.backup.as_ref()?.deliver(reported(peer, *report)),
            ToSupervisor::Clients(report) => self.clients.receive(Clock.now(), cluster, report),
            ToSupervisor::Records(records) => self.records.receive(records),
            ToSupervisor::Declarations(theirs) => {
                let Declarations {
                    voter,
                    mut redis,
                    mut seaweedfs,
                    backup,
                } = theirs.clone();
                for (name, handle) in &self.redis {
                    handle.deliver(Event::Declared {
                        voter: voter.clone(),
                        spec: redis.remove(name),
                    });
                }
                for (name, handle) in &self.seaweedfs {
                    handle.deliver(Event::Declared {
                        voter: voter.clone(),
                        spec: seaweedfs.remove(name),
                    });
                }
                if let Some(handle) = &self.backup {
                    handle.deliver(Event::Declared { voter, spec: backup });
                }
                return Some(ToSupervisor::Declarations(theirs));
            }
            ToSupervisor::Agent(_)
            | ToSupervisor::Router(_)
            | ToSupervisor::Voter(_)
            | ToSupervisor::Tier(_)
            | ToSupervisor::Inference(_)
            | ToSupervisor::Restart(_)
            | ToSupervisor::S3(_) => {
                return Some(frame);
            }
        }
        None
    }

    /// The link of a Redis or SeaweedFS agent, or of the backup worker, has closed.
    pub(crate) fn disconnected(&self, cluster: &str, peer: PeerName) {
        match (peer.role, self.redis.get(cluster), self.seaweedfs.get(cluster)) {
            (Role::Redis, Some(handle), _) => handle.deliver(Event::AgentDisconnected { node: peer.name }),
            (Role::Seaweedfs, _, Some(handle)) => handle.deliver(Event::AgentDisconnected { node: peer.name }),
            (Role::Backup, ..) => {
                if let Some(handle) = &self.backup {
                    handle.deliver(Event::AgentDisconnected { node: peer.name });
                }
            }
            _ => {}
        }
    }
}

fn reported<C: Controller>(peer: &PeerName, report: C::Report) -> Event<C> {
    Event::Report {
        node: peer.name.clone(),
        report,
    }
}
