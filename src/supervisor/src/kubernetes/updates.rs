//! Computes the labels, readiness changes and events to publish to Kubernetes. It does no I/O. The events come from a
//! cluster's journal, its list of committed decisions.
//!
//! Two kinds of entries yield no event: `RoutersAdmitted`, a change of the routers that agents accept, and
//! `FormatRaised`, a change of the Raft log's format.

use std::collections::BTreeMap;

use quorate_kubernetes::{Event, PodView, SERVING};
use quorate_model::mariadb::{EventKind, EventLogEntry};

/// Label with the role of a database pod.
pub(super) const ROLE_LABEL: &str = "quorate.io/role";
/// The event reasons that are not the entry's kind in `CamelCase`.
const EPOCH_REASONS: [(EventKind, &str); 3] = [
    (EventKind::Begin, "EpochBegan"),
    (EventKind::Elect, "PrimaryElected"),
    (EventKind::Open, "PrimaryOpened"),
];

/// The database pods whose label is wrong, with the right one.
pub(super) fn roles(pods: &[&PodView], primary: &str) -> BTreeMap<String, &'static str> {
    let role = |pod: &PodView| {
        if pod.object.name == primary {
            "primary"
        } else {
            "replica"
        }
    };
    pods.iter()
        .filter(|pod| pod.labels.get(ROLE_LABEL).is_none_or(|label| label != role(pod)))
        .map(|pod| (pod.object.name.clone(), role(pod)))
        .collect()
}

/// The routers to remove from a Service, given whether each ready one reports. If none reports, none is removed: the
/// fault may be this supervisor's, and a Service without endpoints is useless.
pub(super) fn silent(routers: &BTreeMap<String, bool>) -> impl Iterator<Item = &String> {
    let any_reports = routers.values().any(|reports| *reports);
    let silent = routers.iter().filter(move |(_, reports)| any_reports && !**reports);
    silent.map(|(pod, _)| pod)
}

/// The node-local routers whose label [`SERVING`] is wrong, with the right one, those to add first.
///
/// A router is added once it is ready, and stays when its kubelet stops. It is removed only when it is being deleted and
/// another one serves its node.
pub(super) fn serving(routers: &[&PodView]) -> Vec<(String, &'static str)> {
    let is_local = |pod: &&PodView| pod.owner.as_ref().is_some_and(|it| it.kind == "DaemonSet");
    let serves = |pod: &PodView| pod.labels.get(SERVING).is_some_and(|it| it == "true");
    let local = || routers.iter().copied().filter(is_local);
    let has_successor = |pod: &PodView| local().any(|it| it.machine == pod.machine && it.ready);
    let added = local().filter(|pod| pod.ready && !serves(pod));
    let removed = local().filter(|pod| pod.deleted && serves(pod) && has_successor(pod));
    let added = added.map(|pod| (pod.object.name.clone(), "true"));
    added
        .chain(removed.map(|pod| (pod.object.name.clone(), "false")))
        .collect()
}

/// The Kubernetes events for a journal entry: one on the pods' owner, and one on each pod that it concerns.
pub(super) fn events(pods: &[&PodView], entry: &EventLogEntry) -> Vec<Event> {
    let Some((reason, warning)) = reason(entry) else {
        return Vec::new();
    };
    let named = pods
        .iter()
        .map(|pod| &pod.object)
        .filter(|pod| entry.concerns(&pod.name));
    let owner = pods.iter().find_map(|pod| pod.owner.as_ref());
    owner
        .into_iter()
        .chain(named)
        .map(|about| Event {
            involved_object: about.clone(),
            index: entry.index,
            at_unix_ms: entry.at.0,
            reason: reason.clone(),
            message: entry.what.clone(),
            warning,
        })
        .collect()
}

/// The Kubernetes event reason for an entry, and whether it is a warning. None for bookkeeping entries.
fn reason(entry: &EventLogEntry) -> Option<(String, bool)> {
    let capitalize = |word: &str| {
        word.split_at_checked(1)
            .map(|(first, rest)| first.to_uppercase() + rest)
    };
    if entry.is(EventKind::RoutersAdmitted) || entry.is(EventKind::FormatRaised) {
        return None;
    }
    let reason = match EPOCH_REASONS.iter().find(|(kind, _)| entry.is(*kind)) {
        Some((_, reason)) => (*reason).to_owned(),
        None => entry.kind.split('_').filter_map(capitalize).collect(),
    };
    Some((reason, entry.is_warning()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The pods among `db-0` to `db-2` that get an event for this entry.
    fn notified(kind: &str, what: &str, detail: &Value) -> Vec<String> {
        let pods = ["db-0", "db-1", "db-2"].map(|name| {
            let mut pod = PodView::default();
            pod.object.name = name.to_owned();
            pod
        });
        let entry =
            json!({"index": 1, "at": 0, "by": "", "key": "", "epoch": 1, "kind": kind, "what": what, "detail": detail});
        let events = events(&pods.each_ref(), &serde_json::from_value(entry).unwrap());
        events.into_iter().map(|event| event.involved_object.name).collect()
    }

    #[test]
    fn a_pod_named_in_the_reason_does_not_get_another_pods_event() {
        let detail = json!({"node": "db-1", "warning": true});
        assert_eq!(
            notified("rebuild_began", "db-1 is rebuilt: slower than db-2", &detail),
            ["db-1"]
        );
        assert_eq!(notified("elect", "reworded", &detail), ["db-1"]);
    }

    #[test]
    fn an_entry_that_stores_no_node_reaches_the_pods_that_it_names() {
        assert_eq!(notified("elect", "db-2 elected at 0-1-7", &Value::Null), ["db-2"]);
        let detail = json!({"node": null, "warning": false});
        assert_eq!(
            notified("ack_set_changed", "ack set is now {db-0, db-1}", &detail),
            ["db-0", "db-1"]
        );
    }

    #[test]
    fn the_last_router_of_a_service_is_never_taken_out() {
        let out = |reports: [bool; 2]| -> Vec<String> {
            let routers = ["a", "b"].map(str::to_owned).into_iter().zip(reports).collect();
            silent(&routers).cloned().collect()
        };
        assert_eq!(out([true, false]), ["b"]);
        assert_eq!(out([true, true]), [""; 0]);
        assert_eq!(out([false, false]), [""; 0]);
    }

    #[test]
    fn a_node_local_router_serves_until_its_successor_does() {
        let pod = |name: &str, node: &str, (ready, deleted, serves): (bool, bool, bool)| {
            let mut pod = PodView {
                machine: Some(node.to_owned()),
                ready,
                deleted,
                ..PodView::default()
            };
            pod.object.name = name.to_owned();
            pod.owner.get_or_insert_default().kind = "DaemonSet".to_owned();
            pod.labels
                .extend(serves.then(|| (SERVING.to_owned(), "true".to_owned())));
            pod
        };
        let old = pod("old", "n1", (false, true, true));
        let starting = pod("new", "n1", (false, false, false));
        let without_kubelet = pod("a", "n2", (false, false, true));
        let elsewhere = pod("b", "n3", (true, false, true));
        assert_eq!(serving(&[&old, &starting, &without_kubelet, &elsewhere]), []);
        let mut ready = pod("new", "n1", (true, false, false));
        let handover = [("new".to_owned(), "true"), ("old".to_owned(), "false")];
        assert_eq!(serving(&[&old, &ready]), handover);
        ready.owner.get_or_insert_default().kind = "ReplicaSet".to_owned();
        assert_eq!(serving(&[&old, &ready]), []);
    }

    #[test]
    fn only_wrong_and_missing_labels_are_written() {
        let pods = [("db-0", Some("primary")), ("db-1", None), ("db-2", Some("replica"))].map(|(name, role)| {
            let mut pod = PodView::default();
            pod.object.name = name.to_owned();
            pod.labels
                .extend(role.map(|role| (ROLE_LABEL.to_owned(), role.to_owned())));
            pod
        });
        let wanted = [("db-0".to_owned(), "replica"), ("db-1".to_owned(), "primary")];
        assert_eq!(roles(&pods.each_ref(), "db-1"), wanted.into());
    }
}
