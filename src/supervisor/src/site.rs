//! Regroups a status by host, and predicts the loss of each. No IO.
//!
//! ```text
//!   status ─► placement (hosts and their servers) ─► forecast (each service without each host) ─► headline
//! ```

mod forecast;
mod headline;
mod placement;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::rest::{HostState, HostView, Service, SiteView, StatusView};
use quorate_planner::mariadb::Outlook;

pub(crate) use self::headline::{down_hosts, host_cause};
pub(crate) use self::placement::{hosts, is_reporting};

/// The MariaDB planner's outlook, by cluster name and host.
pub(crate) type SqlOutlooks = BTreeMap<(String, String), Outlook>;

/// Adds the `hosts` with their forecasts to the status, and corrects its overall state and summary.
pub(crate) fn add(status: &mut StatusView, mut hosts: Vec<HostView>, sql: &SqlOutlooks) {
    if hosts.is_empty() {
        return;
    }
    let forecasts = Vec::from_iter(hosts.iter().map(|it| forecast::without(it, &hosts, status, sql)));
    for (host, forecast) in hosts.iter_mut().zip(forecasts) {
        host.forecast = forecast;
    }
    let mut site = SiteView {
        hosts,
        ..SiteView::default()
    };
    headline::describe(&mut site, status);
    status.site = Some(site);
}

/// The hosts in maintenance mode that have a Triton server.
pub(crate) fn tritons_in_maintenance(status: &StatusView) -> BTreeSet<String> {
    let hosts = status.site.iter().flat_map(|site| &site.hosts);
    let has_triton = |host: &&HostView| host.servers.iter().any(|it| it.service == Service::Inference);
    let spared = hosts.filter(|it| it.state == HostState::Maintenance).filter(has_triton);
    spared.map(|it| it.name.clone()).collect()
}
