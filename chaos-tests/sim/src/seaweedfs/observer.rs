//! One supervisor's polls, at the intervals of the real observer.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_model::seaweedfs::Topology;
use quorate_supervisor::seaweedfs::{Frontends, Observation, PollTargets, Survey};

use super::Tier;
use super::model::server;
use super::servers::Servers;
use crate::kernel::clock::Micros;
use crate::tier::{CLIENT, MS, SECOND};

const PING_EVERY: Micros = 150 * MS;
/// The delay before a survey that is requested early, which lets the master's topology settle.
const SETTLING: Micros = 300 * MS;

#[derive(Debug, Default)]
pub(super) struct Observer {
    process_id: Option<u64>,
    topology: Arc<Topology>,
    refresh: u64,
    ping_at: Micros,
    topology_at: Micros,
    survey_at: Micros,
    filer_at: Micros,
}

/// Whether a periodic task is due, and if so schedules it again.
fn is_due(next: &mut Micros, now: Micros, interval: Micros) -> bool {
    let is_due = now >= *next;
    if is_due {
        *next = now + interval;
    }
    is_due
}

impl Observer {
    pub(super) fn step(&mut self, tier: &mut Tier, servers: &Servers, at: usize) {
        let Some(poll) = tier.poll(at) else { return };
        if self.process_id != tier.process_id(at) {
            *self = Self {
                process_id: tier.process_id(at),
                ..Self::default()
            };
        }
        let (now, started, reaches_master) = (tier.now, tier.moment(at), tier.network.connected(at, CLIENT));
        if std::mem::replace(&mut self.refresh, poll.refresh) != poll.refresh {
            self.survey_at = self.survey_at.min(now + SETTLING);
        }
        let mut observations = Vec::new();
        if is_due(&mut self.survey_at, now, SECOND) {
            let survey = reaches_master.then(|| self.survey(tier, servers, at, poll));
            observations.push(Observation::Survey(
                survey.ok_or_else(|| "no master answers".to_owned()),
            ));
        }
        if is_due(&mut self.ping_at, now, PING_EVERY) {
            let misses = |from: usize, address: &str| !servers.answers(tier, from, server(address));
            let missed: BTreeSet<String> = self
                .topology
                .servers
                .keys()
                .filter(|it| misses(at, it))
                .cloned()
                .collect();
            let missed_by_masters = missed
                .iter()
                .filter(|it| reaches_master && misses(CLIENT, it))
                .cloned()
                .collect();
            if reaches_master && !missed.is_empty() && is_due(&mut self.topology_at, now, 500 * MS) {
                self.topology = servers.master.topology.clone();
                observations.push(Observation::Topology(started, self.topology.clone()));
            }
            observations.push(Observation::Pinged {
                missed,
                missed_by_masters,
            });
        }
        if reaches_master && is_due(&mut self.filer_at, now, 2 * SECOND) {
            let masters = [("k:9333".to_owned(), true)].into();
            observations.push(Observation::Frontends(Frontends {
                masters,
                ..Frontends::default()
            }));
            observations.push(Observation::Filer(started, Ok(servers.filer.clone())));
        }
        for observation in observations {
            let latency = tier.network.delay(&mut tier.rng);
            tier.observe(at, latency, observation);
        }
    }

    fn survey(&mut self, tier: &Tier, servers: &Servers, at: usize, poll: &PollTargets) -> Survey {
        self.topology = servers.master.topology.clone();
        let unlisted = poll
            .servers
            .keys()
            .filter(|it| !self.topology.servers.contains_key(*it));
        Survey {
            started: tier.moment(at),
            topology: self.topology.clone(),
            disks: self
                .topology
                .servers
                .keys()
                .map(|it| (it.clone(), (1 << 42, 1 << 43)))
                .collect(),
            unlisted: unlisted
                .map(|it| (it.clone(), servers.answers(tier, at, server(it))))
                .collect(),
            is_warming_up: tier.now < servers.master.warm_at,
        }
    }
}
