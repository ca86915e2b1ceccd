//! Reports packet loss and broken links between the hosts of any cluster.
//!
//! Each cluster has its own [`LinkDetector`], since on Kubernetes its servers have addresses of their own. Faults are
//! described by the machines' names, so one that several clusters detect is reported once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::link::ToSupervisor;
use quorate_api::rest::{FindingView, SeverityView};
use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::{FindingCode, Moment};
use quorate_planner::links::{LinkDetector, LinkFault};

use crate::components::{Component, Components};

/// The minimum interval between two observations of a cluster.
const OBSERVE_EVERY: Duration = Duration::from_millis(250);
/// Agents report every second. One that has not for this long is silent.
const SILENT_AFTER: Duration = Duration::from_secs(2);
/// The number of hosts that a finding names.
const NAMED_MAX: usize = 5;

/// The link probes of all clusters, by engine and cluster.
#[derive(Debug, Default)]
pub(crate) struct Network(Mutex<BTreeMap<ClusterKey, Cluster>>);

type ClusterKey = (&'static str, String);

#[derive(Debug, Default)]
struct Cluster {
    agents: BTreeMap<Component, Probed>,
    detector: LinkDetector,
    observed_at: Moment,
}

/// An agent's latest link probes.
#[derive(Debug)]
struct Probed {
    /// The host part of its server's address.
    host: String,
    probe: HostProbe,
    at: Moment,
}

impl Network {
    /// Reads the link probes in an agent's report. `proxy_address` returns the address of a MariaDB agent.
    pub(crate) fn receive(
        &self,
        (cluster, agent): (&str, &str),
        frame: &ToSupervisor,
        proxy_address: impl FnOnce() -> Option<String>,
        now: Moment,
    ) {
        let names = || (cluster.to_owned(), agent.to_owned());
        let (engine, component, address, links) = match frame {
            ToSupervisor::Agent(report) => {
                let ((cluster, id), address) = (names(), proxy_address().unwrap_or_default());
                (
                    "mariadb",
                    Component::MariadbAgent { cluster, id },
                    address,
                    &report.links[..],
                )
            }
            ToSupervisor::RedisAgent(report) => {
                let ((cluster, id), links) = (names(), links_of(report.host_probe.as_ref()));
                (
                    "redis",
                    Component::RedisAgent { cluster, id },
                    report.address.clone(),
                    links,
                )
            }
            ToSupervisor::SeaweedfsAgent(report) => {
                let ((cluster, id), links) = (names(), links_of(report.host_probe.as_ref()));
                (
                    "seaweedfs",
                    Component::SeaweedfsAgent { cluster, id },
                    report.address.clone(),
                    links,
                )
            }
            _ => return,
        };
        let probed = Probed {
            host: LinkProbe::host_of(&address).to_owned(),
            probe: HostProbe::of_links(links),
            at: now,
        };
        let mut clusters = self.clusters();
        let cluster = clusters.entry((engine, cluster.to_owned())).or_default();
        cluster.agents.insert(component, probed);
        cluster.observe(now);
    }

    /// A warning for each confirmed fault.
    pub(crate) fn findings(&self, components: &Components, now: Moment) -> Vec<FindingView> {
        let mut problems = BTreeSet::new();
        for cluster in self.clusters().values_mut() {
            cluster.observe(now);
            let faults = cluster.detector.faults();
            problems.extend(
                faults
                    .iter()
                    .map(|it| describe(it, |host| cluster.name(host, components))),
            );
        }
        problems.into_iter().map(finding).collect()
    }

    fn clusters(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, Cluster>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster {
    fn observe(&mut self, now: Moment) {
        if now.since(self.observed_at) < OBSERVE_EVERY {
            return;
        }
        self.observed_at = now;
        let is_reporting = |it: &Probed| now.since(it.at) < SILENT_AFTER;
        let reporting = self.agents.values().filter(|it| is_reporting(it));
        let probed = BTreeSet::from_iter(reporting.flat_map(|it| &it.probe.links).map(|it| it.peer.clone()));
        // A silent agent is kept for the name of its host.
        self.agents
            .retain(|_, it| is_reporting(it) || probed.contains(&it.host));
        let reports = Vec::from_iter(self.agents.values().map(|it| (it.host.as_str(), &it.probe, it.at)));
        self.detector.observe(&reports, now);
    }

    /// The name of the machine with this address, if an agent has reported it.
    fn name(&self, host: &str, components: &Components) -> String {
        let mut agents = self.agents.iter().filter(|(_, it)| it.host == host);
        let name = agents.find_map(|(component, _)| components.host(component));
        name.map_or_else(|| host.to_owned(), |it| it.to_string())
    }
}

fn links_of(probe: Option<&HostProbe>) -> &[LinkProbe] {
    probe.map_or(&[], |it| &it.links)
}

fn describe(fault: &LinkFault, name: impl Fn(&str) -> String) -> String {
    match fault {
        LinkFault::Host(host) => format!("host {} loses packets to its peers", name(host)),
        LinkFault::Pair(a, b) => {
            let mut names = [name(a), name(b)];
            names.sort();
            format!("the link between host {} and host {} loses packets", names[0], names[1])
        }
        LinkFault::Widespread(hosts) => {
            let names = BTreeSet::from_iter(hosts.iter().map(|it| name(it)));
            let more = match names.len().saturating_sub(NAMED_MAX) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let named = Vec::from_iter(names.into_iter().take(NAMED_MAX)).join(", ");
            format!("several links between the hosts {named}{more} lose packets")
        }
    }
}

fn finding(problem: String) -> FindingView {
    FindingView {
        code: FindingCode::NetworkLoss,
        severity: SeverityView::Warning,
        problem,
        lost_guarantee: "availability: requests and replication on these links are slow or fail, and so may a failover"
            .to_owned(),
        remedy: "check the hosts' interfaces (`ip -s link`), cables, switch ports and firewall rules".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::ProcessInfo;
    use quorate_model::redis::AgentReport;

    use super::*;

    const HOSTS: [&str; 3] = ["a", "b", "c"];

    /// Every problem reported in a minute. After 10 s, `lost` of 10 attempts are lost, and `silent` hosts stop reporting.
    fn problems(silent: &[&str], lost: impl Fn(&str, &str) -> u8) -> Vec<String> {
        let (network, mut seen) = (Network::default(), BTreeSet::new());
        let components = Components::new("s1".to_owned(), ProcessInfo::default());
        for second in 0..60 {
            let (now, is_faulty) = (Moment::from_micros(second * 1_000_000), second >= 10);
            for host in HOSTS.into_iter().filter(|it| !is_faulty || !silent.contains(it)) {
                let link = |peer: &str| LinkProbe {
                    peer: peer.to_owned(),
                    sent: 10,
                    lost: if is_faulty { lost(host, peer) } else { 0 },
                };
                let links = Vec::from_iter(HOSTS.into_iter().filter(|it| *it != host).map(link));
                let frame = ToSupervisor::RedisAgent(Box::new(AgentReport {
                    address: format!("{host}:6379"),
                    host_probe: Some(HostProbe::of_links(&links)),
                    ..AgentReport::default()
                }));
                network.receive(("cache", host), &frame, || None, now);
            }
            let findings = network.findings(&components, now.after(OBSERVE_EVERY));
            seen.extend(findings.into_iter().map(|it| it.problem));
        }
        seen.into_iter().collect()
    }

    #[test]
    fn a_lossy_host_is_named() {
        let lost = |from: &str, to: &str| if from == "b" || to == "b" { 2 } else { 0 };
        assert_eq!(problems(&[], lost), ["host b loses packets to its peers"]);
    }

    #[test]
    fn a_broken_link_is_named_even_if_it_hides_the_reports_of_one_end() {
        let lost = |from: &str, to: &str| if (from, to) == ("a", "b") { 10 } else { 0 };
        assert_eq!(
            problems(&["b"], lost),
            ["the link between host a and host b loses packets"]
        );
    }

    #[test]
    fn a_dead_host_and_a_dead_agent_are_no_network_fault() {
        assert_eq!(problems(&["b"], |_, to| if to == "b" { 10 } else { 0 }), [""; 0]);
        assert_eq!(problems(&["b"], |_, _| 0), [""; 0]);
    }
}
