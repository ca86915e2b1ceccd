//! Turns the routers' reports of failing and waiting requests into a finding of the cluster concerned.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_api::clients::LONG_WAIT;
use quorate_api::rest::{ServerView, SeverityView, TroubleView};
use quorate_model::FindingCode;

use crate::clients::Received;
use crate::components::{Component, Components};

/// The number of routers, and of servers, that a finding names.
const NAMED_MAX: usize = 3;

/// Adds `clients.failing` to a cluster's findings, which stay sorted by severity, if any of `reports` calls for it.
pub(super) fn add_finding(
    findings: &mut Vec<TroubleView>,
    reports: &[Arc<Received>],
    members: &[ServerView],
    components: &Components,
) {
    let reports: Vec<_> = reports.iter().filter(|it| it.report.affects_clients()).collect();
    let has_failures = reports.iter().any(|it| it.report.has_failures);
    let has_long_waits = reports.iter().any(|it| it.report.has_long_waits);
    let symptom = match (has_failures, has_long_waits) {
        (false, false) => return,
        (true, false) => "fail".to_owned(),
        (false, true) => format!("wait for over {} s", LONG_WAIT.as_secs()),
        (true, true) => format!("fail or wait for over {} s", LONG_WAIT.as_secs()),
    };
    let routers = list(reports.iter().map(|it| router(it, components)));
    let addresses: BTreeSet<&String> = reports.iter().flat_map(|it| &it.report.failing).collect();
    let servers = match list(addresses.into_iter().map(|address| server(address, members))) {
        servers if servers.is_empty() => servers,
        servers => format!(" to {servers}"),
    };
    let finding = TroubleView {
        code: FindingCode::ClientsFailing,
        severity: SeverityView::Warning,
        problem: format!("requests{servers} {symptom}, through router {routers}"),
        repair: "see the cluster's other findings; if there are none, check the server's load and disk, and the \
                 network between these hosts"
            .to_owned(),
    };
    // Other findings name the cause, so they come first.
    findings.insert(findings.partition_point(|it| it.severity >= finding.severity), finding);
}

fn router(received: &Received, components: &Components) -> String {
    let (cluster, id) = (received.linked_as.clone(), received.router.to_string());
    match components.host(&Component::Router { cluster, id }) {
        Some(host) => format!("{} on host {host}", received.router),
        None => received.router.to_string(),
    }
}

fn server(address: &str, members: &[ServerView]) -> String {
    let member = members.iter().find(|it| it.address == address);
    member.map_or_else(|| address.to_owned(), |it| format!("{} on host {}", it.name, it.host))
}

fn list(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(NAMED_MAX);
    let named = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 {
        named
    } else {
        format!("{named} and {more} more")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_api::ProcessInfo;
    use quorate_api::rest::EngineView;
    use quorate_model::Moment;
    use serde_json::{from_value, json};

    use super::*;
    use crate::clients::ClientReports;

    fn at(seconds: u64) -> Moment {
        Moment::ZERO.after(Duration::from_secs(seconds))
    }

    fn receive(reports: &ClientReports, router: &str, has_failures: bool) {
        let cluster = json!({"engine": "redis", "addresses": [], "has_failures": has_failures, "failing": ["a:1"]});
        let report = from_value(json!({"router": router, "clusters": [cluster]})).unwrap();
        reports.receive(at(10), "lab", report);
    }

    fn problems(reports: &ClientReports, engine: EngineView, now: Moment) -> Vec<String> {
        let member = json!({"name": "c1", "address": "a:1", "host": "db1", "role": "master", "state": "healthy",
            "detail": "", "maintenance": false});
        let (members, mut findings) = ([from_value(member).unwrap()], Vec::new());
        let components = Components::new("s1".to_owned(), ProcessInfo::default());
        let reports = reports.during_fault(engine, now);
        add_finding(&mut findings, &reports, &members, &components);
        findings.into_iter().map(|it| it.problem).collect()
    }

    #[test]
    fn failures_name_the_server_and_its_host_until_the_router_withdraws_them() {
        let reports = ClientReports::default();
        receive(&reports, "r1", true);
        receive(&reports, "r2", false);
        let expected = "requests to c1 on host db1 fail, through router r1";
        assert_eq!(problems(&reports, EngineView::Redis, at(11)), [expected]);
        assert!(problems(&reports, EngineView::Seaweedfs, at(11)).is_empty());
        receive(&reports, "r1", false);
        assert!(problems(&reports, EngineView::Redis, at(11)).is_empty());
    }

    #[test]
    fn a_failure_is_seen_among_thousands_of_routers_and_expires_with_its_router() {
        let reports = ClientReports::default();
        (0..3000).for_each(|number| receive(&reports, &format!("r{number}"), false));
        receive(&reports, "z", true);
        assert_eq!(problems(&reports, EngineView::Redis, at(12)).len(), 1);
        assert!(problems(&reports, EngineView::Redis, at(13)).is_empty());
    }
}
