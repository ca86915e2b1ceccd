//! Derives each node's network fault from the agents' link probes.

use quorate_model::Moment;
use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::mariadb::NetworkFault;
use quorate_planner::links::LinkFault;

use super::Machine;

impl Machine {
    pub(super) fn detect_network_faults(&mut self, now: Moment) {
        let spec = self.state.spec.as_ref().unwrap_or(&self.settings.spec);
        let hosts = || spec.nodes.iter().map(|(node, it)| (node, LinkProbe::host_of(&it.door)));
        let probes = Vec::from_iter(hosts().filter_map(|(node, host)| {
            let report = self.observed.agents.get(node).filter(|it| !it.value.links.is_empty())?;
            Some((host, HostProbe::of_links(&report.value.links), report.at))
        }));
        let reports = Vec::from_iter(probes.iter().map(|(host, probe, at)| (*host, probe, *at)));
        self.link_detector.observe(&reports, now);
        let faults = self.link_detector.faults();
        let fault_of = |host| match faults.iter().find(|it| it.affects(host))? {
            LinkFault::Host(_) => Some(NetworkFault::OwnHost),
            LinkFault::Pair(..) | LinkFault::Widespread(_) => Some(NetworkFault::Shared),
        };
        let affected = hosts().filter_map(|(node, host)| Some((node.clone(), fault_of(host)?)));
        self.observed.network_faults = affected.collect();
    }
}
