//! Judges each service from one status. A service with several clusters is as good as the worst.

use std::collections::BTreeMap;

use quorate_api::rest::{
    ClusterStatus, ClusterSummary, Health, InferenceStatus, NodeStateView, PhaseView, RouterStatus, Service, StatusView,
};

use crate::site::is_reporting;

/// A primary that has not answered for this long makes clients wait.
const SILENCE_MAX_MS: u64 = 1000;

/// What one supervisor sees of a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reading {
    /// It worked `age_ms` ago.
    Works {
        age_ms: u64,
        /// How long it has worked without interruption, if that is known.
        for_ms: Option<u64>,
    },
    /// There is no evidence.
    Unknown,
    /// It does not answer this supervisor, with the symptom.
    Silent(String),
    /// It serves no client, with the symptom.
    Fails(String),
}

/// What the routers report about their clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Complaint {
    Failures,
    LongWaits,
}

/// The reading of each service that the site has. `unix_ms` is the time by the clock that dated the status.
pub(crate) fn readings(status: &StatusView, unix_ms: u64) -> BTreeMap<Service, Reading> {
    let polled = |summary: ClusterSummary, at_unix_ms: u64| match summary.state {
        Health::Unavailable => Reading::Silent(symptom(&summary)),
        Health::Healthy | Health::Degraded | Health::Critical => Reading::Works {
            age_ms: unix_ms.saturating_sub(at_unix_ms),
            for_ms: None,
        },
    };
    let sql = status.clusters.iter().map(sql).max();
    let redis = status.redis.iter().map(|it| polled(it.into(), it.at_unix_ms)).max();
    let s3 = status.seaweedfs.iter().map(|it| polled(it.into(), it.at_unix_ms)).max();
    // The filers keep their entries in MariaDB. With several clusters, only the routers' reports show which.
    let s3 = s3.map(|own| match &sql {
        Some(store @ (Reading::Silent(_) | Reading::Fails(_))) if status.clusters.len() == 1 => own.max(store.clone()),
        _ => own,
    });
    let sql = sql.max(status.clusters.iter().filter_map(held_sql).max());
    let all = [sql, redis, s3, status.inference.as_ref().map(inference)];
    let all = Service::FOR_CLIENTS.into_iter().zip(all);
    all.filter_map(|(service, reading)| Some((service, reading?))).collect()
}

fn symptom(summary: &ClusterSummary) -> String {
    format!("{}: {}", summary.engine.title(&summary.name), summary.summary)
}

fn sql(cluster: &ClusterStatus) -> Reading {
    let described = |symptom: &str| format!("MariaDB {}: {symptom}", cluster.name);
    let routers = || cluster.routers.iter().filter(|it| is_reporting(it));
    let primary = cluster.nodes.iter().find(|it| Some(&it.id) == cluster.primary.as_ref());
    match cluster.phase {
        PhaseView::Forming | PhaseView::Revoking | PhaseView::Elected => {
            return Reading::Fails(described("the primary is changing"));
        }
        PhaseView::Blocked => return Reading::Fails(described("writes are blocked")),
        // Writes continue if only the supervisors are cut off.
        PhaseView::Unknown if routers().next().is_none() => return Reading::Unknown,
        PhaseView::Unknown | PhaseView::Open => {}
    }
    let Some(primary) = primary.filter(|it| it.state != NodeStateView::Unknown) else {
        return Reading::Unknown;
    };
    let Some(age_ms) = primary.age_ms.filter(|ms| *ms <= SILENCE_MAX_MS) else {
        return Reading::Silent(described("the primary does not answer"));
    };
    // This supervisor may be cut off together with the primary, whose commits then wait for a replica.
    let mut members = cluster.nodes.iter().filter(|it| cluster.ack_set.contains(&it.id));
    let hears_a_member = members.any(|it| it.age_ms.is_some_and(|ms| ms <= SILENCE_MAX_MS));
    if !cluster.quorum && !cluster.ack_set.is_empty() && !hears_a_member {
        return Reading::Unknown;
    }
    Reading::Works {
        age_ms,
        for_ms: Some(cluster.phase_ms),
    }
}

/// The reading if a router holds clients although the primary is open. Other routers may serve theirs.
fn held_sql(cluster: &ClusterStatus) -> Option<Reading> {
    let is_held = |it: &RouterStatus| is_reporting(it) && it.waiting_connections > Some(0) && it.silent_ms < Some(1500);
    // Routers report that they hold clients for a moment after each change of primary.
    let is_settled = matches!(sql(cluster), Reading::Works { .. }) && cluster.phase_ms > 3 * SILENCE_MAX_MS;
    (is_settled && cluster.routers.iter().any(is_held))
        .then(|| Reading::Fails(format!("MariaDB {}: clients wait at a router", cluster.name)))
}

fn inference(status: &InferenceStatus) -> Reading {
    match status.state {
        _ if status.routers == 0 => Reading::Unknown,
        Health::Unavailable => Reading::Fails(status.summary.clone()),
        Health::Healthy | Health::Degraded | Health::Critical => Reading::Works {
            age_ms: 0,
            for_ms: None,
        },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn without_a_quorum_the_primarys_answer_counts_only_with_that_of_a_replica() {
        let works = |quorum: bool, ack_set: &[&str], replica_age_ms: u64| {
            let node = |id, role, age_ms| json!({"id": id, "role": role, "state": "healthy", "gtid": "", "note": "", "door": "", "age_ms": age_ms});
            let cluster = json!({
                "name": "main", "cluster": "main", "epoch": 1, "phase": "open", "phase_ms": 1, "quorum": quorum,
                "primary": "m1", "nodes": [node("m1", "primary", 0), node("m2", "replica", replica_age_ms)],
                "ack_set": ack_set, "routers": [], "held_back": [], "supervisors": [],
                "forecast": {"backlog": 0, "note": ""}, "alarms": [],
            });
            matches!(sql(&serde_json::from_value(cluster).unwrap()), Reading::Works { .. })
        };
        assert!(!works(false, &["m2"], 5000));
        assert!(works(false, &["m2"], 100));
        assert!(works(false, &[], 5000));
        assert!(works(true, &["m2"], 5000));
    }
}
