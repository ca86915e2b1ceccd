//! Decides which unit restarts next, and when. No IO.
//!
//! Inputs: the status, and the generated units. Rule: a unit restarts only if its service would continue without the
//! whole host. The exception is a member of a Raft group while a removed host is down: the group cannot admit the
//! replacement before its members have restarted.

use std::collections::BTreeMap;
use std::fmt;

use quorate_api::rest::{HostState, HostView, HostedRole, NodeStateView, Outcome, ServerRole, Service, StatusView};
use serde::Serialize;

/// The generated units by host.
pub(super) type Units = BTreeMap<String, Vec<String>>;

/// The start of a unit's name, its service, and the role that restarts last. Supervisors come first because they are
/// compatible with older components, and SeaweedFS requires its order.
const ORDER: [(&str, Service, Option<HostedRole>); 8] = [
    ("quorate-supervisor", Service::Supervision, Some(HostedRole::Leader)),
    ("quorate-router", Service::Applications, None),
    ("quorate-agent", Service::Sql, Some(HostedRole::Primary)),
    ("quorate-redis", Service::Redis, None),
    (MASTER, Service::S3, None),
    ("quorate-seaweedfs-volume", Service::S3, None),
    ("quorate-seaweedfs-filer", Service::S3, None),
    ("quorate-backup", Service::Backups, None),
];
pub(super) const MASTER: &str = "quorate-seaweedfs-master";

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Restart {
    pub(super) host: String,
    pub(super) unit: String,
    #[serde(skip)]
    service: Service,
}

impl Restart {
    pub(super) const fn precedes_seaweedfs(&self) -> bool {
        !matches!(self.service, Service::S3 | Service::Backups)
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.unit.trim_end_matches(".service"), self.host)
    }
}

fn hosts(status: &StatusView) -> impl Iterator<Item = &HostView> {
    status.site.iter().flat_map(|site| &site.hosts)
}

fn host<'a>(status: &'a StatusView, name: &str) -> Option<&'a HostView> {
    status.site.as_ref()?.host(name)
}

/// The first outdated unit. A name that was not generated is ignored, because it goes into a command.
pub(super) fn next(status: &StatusView, units: &Units) -> Option<Restart> {
    let pending = status.site.iter().flat_map(|site| &site.pending_restarts);
    let ranked = pending.filter_map(|it| {
        let (name, unit) = it.host.as_ref().zip(it.unit.as_ref())?;
        units.get(name)?.iter().find(|it| *it == unit)?;
        let position = ORDER.iter().position(|(prefix, ..)| unit.starts_with(prefix))?;
        let (_, service, last) = ORDER[position];
        let is_last = host(status, name).is_some_and(|host| host.servers.iter().any(|it| Some(it.role) == last));
        let (host, unit) = (name.clone(), unit.clone());
        Some(((position, is_last), Restart { host, unit, service }))
    });
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, restart)| restart)
}

/// Why the status cannot list the outdated processes, if it cannot.
pub(super) fn blind_spot(status: &StatusView) -> Option<String> {
    let why = "the supervisors list no hosts; restart those of a release before 0.4.0 by hand";
    status.site.is_none().then(|| why.to_owned())
}

/// Why the unit must not restart now.
pub(super) fn obstacle(status: &StatusView, units: &Units, next: &Restart) -> Option<String> {
    let is_replacing = hosts(status).any(|it| it.state == HostState::Down && !units.contains_key(&it.name));
    if is_replacing && (next.service == Service::Supervision || next.unit.starts_with(MASTER)) {
        return None;
    }
    if next.unit.starts_with(MASTER) {
        // A new filer cannot join before the masters have restarted, so the forecast for the whole host would not do.
        let masters = hosts(status).flat_map(|host| host.servers.iter().map(move |it| (&host.name, it)));
        let masters =
            Vec::from_iter(masters.filter(|(_, it)| (it.service, it.role) == (Service::S3, HostedRole::Master)));
        let left = masters
            .iter()
            .filter(|(host, it)| **host != next.host && it.state == NodeStateView::Healthy);
        return (left.count() * 2 <= masters.len()).then(|| format!("the other masters need {next} for a majority"));
    }
    let mut forecast = host(status, &next.host)?.forecast.iter();
    let stopped =
        forecast.find(|it| it.service == next.service && matches!(it.outcome, Outcome::Stops | Outcome::Unknown));
    stopped.map(|it| format!("{} needs {next}: {}", it.service, it.note))
}

/// A server of the host that was healthy before a restart, and is not yet again.
pub(super) fn not_back(before: &StatusView, now: &StatusView, name: &str) -> Option<String> {
    let healthy = |status| {
        let servers = host(status, name).into_iter().flat_map(|it| &it.servers);
        servers.filter(|it| it.state == NodeStateView::Healthy)
    };
    let missing =
        healthy(before).find(|old| !healthy(now).any(|it| (it.service, &it.name) == (old.service, &old.name)));
    missing.map(|it| format!("{} on {name} is not healthy", it.name))
}

/// The addresses of the SeaweedFS servers with this role that are down and no longer `declared`.
pub(super) fn removed_servers<'a>(status: &'a StatusView, role: ServerRole, declared: &[String]) -> Vec<&'a str> {
    let members = status.seaweedfs.iter().flat_map(|it| &it.members);
    let down = members.filter(|it| it.role == role && matches!(it.state, NodeStateView::Down | NodeStateView::Silent));
    let removed = down.filter(|it| !declared.contains(&it.address));
    removed.map(|it| it.address.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const AGENT: &str = "quorate-agent.service";
    const SUPERVISOR: &str = "quorate-supervisor.service";

    fn machine(name: &str, state: &str, role: &str, outcome: &str) -> Value {
        let health = if state == "down" { "silent" } else { "healthy" };
        let forecast = ["supervision", "sql"].map(
            |service| json!({"service": service, "cluster": "", "outcome": outcome, "successors": [], "note": "why"}),
        );
        json!({
            "name": name, "state": state, "forecast": forecast,
            "servers": [{"service": "sql", "cluster": "", "name": name, "role": role, "state": health, "maintenance": false}],
        })
    }

    fn status(hosts: &[Value], pending: &[(&str, &str)]) -> StatusView {
        let pending = Vec::from_iter(
            pending
                .iter()
                .map(|(host, unit)| json!({"host": host, "unit": unit, "name": ""})),
        );
        let site = json!({"hosts": hosts, "survival": "", "single_points": [], "consequences": [], "pending_restarts": pending});
        serde_json::from_value(json!({"answered_by": "s1", "from_leader": true, "clusters": [], "site": site})).unwrap()
    }

    fn units() -> Units {
        Units::from(["db1", "db2"].map(|host| (host.to_owned(), vec![AGENT.to_owned(), SUPERVISOR.to_owned()])))
    }

    #[test]
    fn supervisors_come_first_and_the_primary_last() {
        let hosts =
            [("db1", "primary"), ("db2", "replica")].map(|(name, role)| machine(name, "healthy", role, "continues"));
        let mut pending = vec![
            ("db1", AGENT),
            ("db2", AGENT),
            ("db2", SUPERVISOR),
            ("db1", "quorate-agent; reboot"),
        ];
        let mut order = Vec::new();
        while let Some(restart) = next(&status(&hosts, &pending), &units()) {
            pending.retain(|it| *it != (&restart.host, &restart.unit));
            order.push(restart.to_string());
        }
        assert_eq!(
            order,
            [
                "quorate-supervisor on db2",
                "quorate-agent on db2",
                "quorate-agent on db1"
            ]
        );
    }

    #[test]
    fn a_needed_unit_waits_unless_it_must_admit_a_replacement() {
        let waits = |dead: &str, unit: &str| {
            let hosts = [
                machine("db1", "healthy", "primary", "stops"),
                machine(dead, "down", "replica", "continues"),
            ];
            let status = status(&hosts, &[("db1", unit)]);
            obstacle(&status, &units(), &next(&status, &units()).unwrap()).is_some()
        };
        assert!(waits("db2", AGENT) && waits("db2", SUPERVISOR) && waits("removed", AGENT));
        assert!(!waits("removed", SUPERVISOR));
    }

    #[test]
    fn only_servers_that_worked_before_must_return() {
        let [up, down] = ["healthy", "down"].map(|state| status(&[machine("db1", state, "replica", "continues")], &[]));
        assert!(not_back(&up, &down, "db1").is_some());
        assert_eq!([not_back(&up, &up, "db1"), not_back(&down, &down, "db1")], [None, None]);
    }
}
