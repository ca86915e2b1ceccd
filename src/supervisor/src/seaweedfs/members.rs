//! Tracks the known volume servers, and finds those that the leading master does not list.
//!
//! After an election, servers can take a minute to register, and trusting the master's list meanwhile would lower
//! replication needlessly. Inputs: surveys, agent reports and the committed list of known servers. Rule: an unlisted
//! server that still responds is awaited until the list has been stable for a minute. One that does not respond, or is
//! shutting down, is gone. One that keeps running without being listed is reported as refused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::agent::ProcessState;
use quorate_model::seaweedfs::{AgentReport, Disk, KnownAgent, KnownServer, KnownServers, ServerRole};
use quorate_model::{Moment, UnixMillis};

use super::{Context, Survey};

/// A missing server is forgotten after this time.
pub(super) const SERVER_RETENTION: Duration = Duration::from_hours(1);
/// An agent's name and settings are kept longer, because its server may still be reported as missing.
const AGENT_RETENTION: Duration = Duration::from_hours(7 * 24);
const AGENTS_MAX: usize = 1024;
/// A running server that stays unlisted for this long, while the list does not change, has left.
const REGISTERS_WITHIN: Duration = Duration::from_secs(60);
/// Last-seen times are rounded to this, so that they change together and rarely.
const TIME_STEP_MS: u64 = 300_000;

pub(super) const fn rounded(time: UnixMillis) -> UnixMillis {
    UnixMillis(time.0.next_multiple_of(TIME_STEP_MS))
}

pub(super) const fn age(last_seen: UnixMillis, now: UnixMillis) -> Duration {
    Duration::from_millis(now.0.abs_diff(last_seen.0))
}

#[derive(Debug, Default)]
pub(super) struct Members {
    pub(super) known_servers: KnownServers,
    /// The last measurement of each listed server: free and total bytes.
    disks: BTreeMap<String, (u64, u64)>,
    listed: BTreeSet<String>,
    list_changed: Moment,
    master: String,
    /// The last server that was the only one to leave the list. A server that is being stopped unregisters at once, and
    /// runs for up to 40 s more.
    stopping: Option<String>,
    /// Since when agents have reported their volume servers as running, while the master does not list them.
    unlisted_since: BTreeMap<String, Moment>,
}

/// Known servers that the master does not list.
#[derive(Debug, Default)]
pub(super) struct UnlistedServers {
    pub(super) running: BTreeSet<String>,
    /// The servers that are down, except those that operators have taken out of service.
    pub(super) gone: BTreeSet<String>,
    /// The servers that run and should have registered by now, each with its host. They need not be known.
    pub(super) refused: BTreeMap<String, Option<String>>,
}

impl Members {
    pub(super) fn merge(&mut self, committed: &KnownServers) {
        let known_servers = &mut self.known_servers;
        for (address, server) in &committed.volume_servers {
            let own = known_servers.volume_servers.entry(address.clone()).or_insert(*server);
            own.last_seen = own.last_seen.max(server.last_seen);
        }
        known_servers.agents.extend(committed.agents.clone());
        for (own, theirs) in [
            (&mut known_servers.filers, &committed.filers),
            (&mut known_servers.gateways, &committed.gateways),
        ] {
            if theirs.len() > own.len() {
                own.clone_from(theirs);
            }
        }
    }

    /// Records a survey, and returns the missing servers. None if the survey began before a server became known, and so
    /// has not probed it.
    pub(super) fn observe(&mut self, cx: &Context<'_>, survey: &Survey) -> Option<UnlistedServers> {
        let (listed, last_seen) = (&survey.topology.servers, rounded(cx.unix));
        self.observe_agents(cx);
        self.observe_departure(survey);
        if !listed.keys().eq(&self.listed) {
            (self.listed, self.list_changed) = (listed.keys().cloned().collect(), cx.now);
        }
        self.disks.extend(survey.disks.clone());
        self.disks.retain(|server, _| listed.contains_key(server));
        let known = &mut self.known_servers.volume_servers;
        known.extend(listed.iter().map(|(address, server)| {
            (
                address.clone(),
                KnownServer {
                    grpc: server.grpc,
                    last_seen,
                },
            )
        }));
        known.retain(|address, it| {
            age(it.last_seen, cx.unix) < SERVER_RETENTION || cx.record.maintenance.contains_key(address)
        });

        let is_awaited = listed.is_empty() || cx.now.since(self.list_changed) < REGISTERS_WITHIN;
        let mut missing = UnlistedServers::default();
        for address in known.keys().filter(|address| !listed.contains_key(*address)) {
            if *survey.unlisted.get(address)? && self.stopping.as_ref() != Some(address) {
                missing.running.extend(is_awaited.then(|| address.clone()));
            } else if !cx.record.maintenance.contains_key(address) && !cx.record.state.drained.contains(address) {
                missing.gone.insert(address.clone());
            }
        }
        missing.refused = self.refused(cx);
        missing.gone.retain(|address| !missing.refused.contains_key(address));
        Some(missing)
    }

    fn refused(&mut self, cx: &Context<'_>) -> BTreeMap<String, Option<String>> {
        let reports = || cx.agents.values().filter(|it| it.connected).map(|it| &it.report);
        let port = |address: &str| address.rsplit_once(':').map(|(_, port)| port.to_owned());
        // Without `-ip`, the master may list a server under another address than its agent reports.
        let reported: BTreeSet<&String> = reports().map(|it| &it.address).collect();
        let without_agent = self.listed.iter().filter(|it| !reported.contains(it));
        let unmatched_ports: BTreeSet<String> = without_agent.filter_map(|it| port(it)).collect();
        let is_unlisted = |report: &&AgentReport| {
            report.server == ProcessState::Running
                && report.roles.contains(&ServerRole::Volume)
                && !self.listed.contains(&report.address)
                && port(&report.address).is_none_or(|it| !unmatched_ports.contains(&it))
        };
        let (before, mut refused) = (std::mem::take(&mut self.unlisted_since), BTreeMap::new());
        for report in reports().filter(is_unlisted) {
            let since = before.get(&report.address).copied().unwrap_or(cx.now);
            self.unlisted_since.insert(report.address.clone(), since);
            if cx.now.since(since) >= REGISTERS_WITHIN {
                refused.insert(
                    report.address.clone(),
                    Some(report.host.clone()).filter(|it| !it.is_empty()),
                );
            }
        }
        refused
    }

    /// Detects a single server that is stopping. If several leave at once, the master is the likelier cause.
    fn observe_departure(&mut self, survey: &Survey) {
        let topology = &survey.topology;
        let is_new_master = std::mem::replace(&mut self.master, topology.leader.clone()) != topology.leader;
        self.stopping
            .take_if(|server| is_new_master || topology.servers.contains_key(server));
        let mut departed = self
            .listed
            .iter()
            .filter(|server| !topology.servers.contains_key(*server));
        if let (Some(server), None) = (departed.next(), departed.next())
            && !is_new_master
            && !topology.servers.is_empty()
            && !survey.is_warming_up
        {
            self.stopping = Some(server.clone());
        }
    }

    fn observe_agents(&mut self, cx: &Context<'_>) {
        let agents = &mut self.known_servers.agents;
        let linked = || {
            cx.agents
                .iter()
                .filter(|(_, agent)| agent.connected && !agent.report.address.is_empty())
        };
        let owners: BTreeMap<&String, &String> = linked().map(|(name, agent)| (&agent.report.address, name)).collect();
        agents.retain(|name, it| {
            age(it.last_seen, cx.unix) < AGENT_RETENTION && owners.get(&it.address).is_none_or(|owner| *owner == name)
        });
        for (name, report) in linked().map(|(name, agent)| (name, &agent.report)) {
            let before = agents.remove(name).and_then(|it| it.min_free_bytes);
            let known = KnownAgent {
                address: report.address.clone(),
                host: report.host.clone(),
                is_gateway: report.roles.contains(&ServerRole::Gateway),
                min_free_bytes: report.disks.iter().map(|disk| disk.min_free_bytes).max().or(before),
                last_seen: rounded(cx.unix),
            };
            if agents.len() < AGENTS_MAX {
                agents.insert(name.clone(), known);
            }
        }
    }

    /// SeaweedFS does not report `-minFreeSpace`, so it comes from the server's agent, or else from the declaration.
    pub(super) fn disks(&self, cx: &Context<'_>) -> BTreeMap<String, Disk> {
        let assumed = |(address, (free, total)): (&String, &(u64, u64))| {
            (
                address.clone(),
                Disk::new(*free, *total, cx.record.spec.min_free_percent),
            )
        };
        let mut disks: BTreeMap<String, Disk> = self.disks.iter().map(assumed).collect();
        for agent in self.known_servers.agents.values() {
            if let Some((disk, reserve)) = disks.get_mut(&agent.address).zip(agent.min_free_bytes) {
                disk.reserve = reserve.max(disk.total / 100);
            }
        }
        disks
    }
}
