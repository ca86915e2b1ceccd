//! Assembles the status of all engines and of the supervisors.

use quorate_api::rest::{ClusterSummary, Overview, RouterStatus, StatusView};
use quorate_model::Moment;

use super::status::{cluster, most_relevant, supervisors};
use super::{EngineClusters, millis};
use crate::group::Group;
use crate::mariadb::controllers::ClusterControllers;
use crate::runner::Voter as _;

/// The status of the visible MariaDB clusters, and the supervisors as seen from here.
pub(in crate::rest) fn status(
    controllers: &mut ClusterControllers,
    now: Moment,
    group: &Group,
    visible: impl Fn(&str) -> bool,
) -> (StatusView, Group) {
    let machines = controllers.machines().filter(|it| visible(&it.settings().spec.name));
    let clusters = machines.map(|machine| {
        let (group, _, plan) = group.clone().assess(machine, now);
        cluster(machine, &plan, now, &group)
    });
    let status = StatusView {
        clusters: clusters.collect(),
        redis: Vec::new(),
        seaweedfs: Vec::new(),
        backup: None,
        inference: controllers.tier().inference.status(now),
        routers: routers(controllers, now),
        overview: None,
        site: None,
        answered_by: group.view.answered_by.clone(),
        from_leader: controllers.tier().leads(),
    };
    (status, group.clone().with_reachability(controllers.tier(), now).0)
}

fn routers(controllers: &ClusterControllers, now: Moment) -> Vec<RouterStatus> {
    let all = controllers.tier().routers().iter().map(|(id, seen)| RouterStatus {
        id: id.to_string(),
        confirmed: None,
        connections: None,
        waiting_connections: None,
        silent_ms: Some(millis(now.since(seen.at))),
        build: None,
        host: None,
    });
    most_relevant(all.collect())
}

/// Adds the other engines and the overall state.
pub(in crate::rest) fn with_overview(status: StatusView, engines: EngineClusters, group: &Group) -> StatusView {
    let clusters = status
        .clusters
        .iter()
        .map(ClusterSummary::from)
        .chain(engines.summaries);
    let mut overview = Overview::new(
        group.view.quorum && status.has_quorum(),
        supervisors(group),
        clusters.collect(),
    );
    if let Some(inference) = &status.inference {
        overview.add_cause(inference.state, &format!("inference: {}", inference.summary));
    }
    StatusView {
        overview: Some(overview),
        redis: engines.redis,
        seaweedfs: engines.seaweedfs,
        backup: engines.backup,
        ..status
    }
}
