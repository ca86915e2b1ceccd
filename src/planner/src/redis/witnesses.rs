//! Feeds the agents' link probes to a [`LinkDetector`].
//!
//! A supervisor at one end of a broken link receives no reports from the other end, and the detector would take that
//! host for dead. Yet a move needs the vote of that supervisor. Rule: a silent host is present while some agent
//! reaches it without loss.

use std::collections::BTreeMap;

use quorate_model::Moment;
use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::redis::AgentReport;

use crate::links::LinkDetector;

/// Passes each agent's latest report, with the time of its arrival, to `detector`.
pub fn observe_links<'a>(
    detector: &mut LinkDetector,
    agents: impl Iterator<Item = (&'a AgentReport, Moment)>,
    now: Moment,
) {
    let probe =
        |(report, at): (&'a AgentReport, Moment)| Some((host_of(&report.address)?, report.host_probe.as_ref()?, at));
    let mut reports: Vec<(&str, &HostProbe, Moment)> = agents.filter_map(probe).collect();
    let mut witnessed = BTreeMap::<&str, Moment>::new();
    for &(_, probe, at) in &reports {
        for link in probe.links.iter().filter(|it| it.sent > 0 && it.lost == 0) {
            let latest = witnessed.entry(&link.peer).or_insert(at);
            *latest = at.max(*latest);
        }
    }
    // The detector ignores a probe without links, as that of an earlier release.
    let no_attempts = HostProbe {
        links: vec![LinkProbe::default()],
        ..HostProbe::default()
    };
    reports.extend(witnessed.into_iter().map(|(host, at)| (host, &no_attempts, at)));
    detector.observe(&reports, now);
}

/// The host part of `host:port`.
pub(super) fn host_of(address: &str) -> Option<&str> {
    Some(address.rsplit_once(':')?.0)
}
