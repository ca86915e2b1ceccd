//! Derives the overall state from a status. Clients use it too, for supervisors that do not report one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_model::FindingCode;
use quorate_model::redis::SLOTS;

use super::{
    ClusterStatus, ClusterSummary, EngineView, Health, NodeRoleView, NodeStateView, Overview, PhaseView, RedisStatus,
    SeaweedfsStatus, SeverityView, StatusView, SupervisorStatus, TroubleView,
};

/// Causes named in the overall summary; the rest are counted.
const CAUSES_MAX: usize = 4;

impl StatusView {
    /// The supervisors. Those older than 0.2.0 list them only within MariaDB clusters.
    #[must_use]
    pub fn supervisors(&self) -> &[SupervisorStatus] {
        match (&self.overview, self.clusters.first()) {
            (Some(overview), _) => &overview.supervisors,
            (None, Some(cluster)) => &cluster.supervisors,
            (None, None) => &[],
        }
    }

    /// Whether the supervisors have a quorum.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.overview.as_ref().is_none_or(|it| it.quorum) && self.clusters.iter().all(|it| it.quorum)
    }

    /// The reported overview, or one derived from the rest of the status.
    #[must_use]
    pub fn summarize(&self) -> Overview {
        self.overview.clone().unwrap_or_else(|| {
            let clusters = (self.clusters.iter().map(ClusterSummary::from))
                .chain(self.redis.iter().map(ClusterSummary::from))
                .chain(self.seaweedfs.iter().map(ClusterSummary::from));
            Overview::new(self.has_quorum(), self.supervisors().to_vec(), clusters.collect())
        })
    }
}

impl Overview {
    /// Takes the worst state of the supervisors and the clusters.
    #[must_use]
    pub fn new(quorum: bool, supervisors: Vec<SupervisorStatus>, clusters: Vec<ClusterSummary>) -> Self {
        let mut causes = Vec::new();
        if quorum {
            let problems = supervisors.iter().filter_map(SupervisorStatus::problem);
            causes.extend(problems.map(|problem| (Health::Degraded, problem)));
        } else {
            causes.push((Health::Critical, "the supervisors have no quorum".to_owned()));
        }
        let unhealthy = clusters.iter().filter(|it| it.state != Health::Healthy);
        causes.extend(unhealthy.map(|it| (it.state, format!("{}: {}", it.engine.title(&it.name), it.summary))));
        causes.sort_by_key(|(state, _)| Reverse(*state));
        let named: Vec<&str> = causes.iter().take(CAUSES_MAX).map(|(_, text)| text.as_str()).collect();
        let summary = match causes.len() {
            0 if clusters.is_empty() => "the supervisors have a quorum".to_owned(),
            0 => "all clusters are serving, and the supervisors have a quorum".to_owned(),
            1..=CAUSES_MAX => named.join("; "),
            count => format!("{}; and {} more", named.join("; "), count - CAUSES_MAX),
        };
        Self {
            state: causes.first().map_or(Health::Healthy, |(state, _)| *state),
            summary,
            quorum,
            supervisors,
            clusters,
        }
    }

    /// Adds a cause that belongs to no cluster.
    pub fn add_cause(&mut self, state: Health, cause: &str) {
        self.summary = match (self.state, state) {
            (_, Health::Healthy) => return,
            (Health::Healthy, _) => cause.to_owned(),
            (before, _) if state > before => format!("{cause}; {}", self.summary),
            _ => format!("{}; {cause}", self.summary),
        };
        self.state = self.state.max(state);
    }
}

impl ClusterSummary {
    /// A healthy cluster.
    #[must_use]
    pub fn new(engine: EngineView, name: &str, summary: String) -> Self {
        Self {
            engine,
            name: name.to_owned(),
            state: Health::Healthy,
            summary,
            paused: None,
            maintenance: BTreeMap::new(),
        }
    }

    /// Takes `state` and its cause if it is worse than the current state.
    pub fn worsen(&mut self, state: Health, cause: impl Into<String>) {
        if state > self.state {
            (self.state, self.summary) = (state, cause.into());
        }
    }

    fn with_findings(mut self, worst_first: &[TroubleView], writes_blocked: bool) -> Self {
        if writes_blocked {
            let cause = worst_first.first().filter(|it| it.severity > SeverityView::Notice);
            let cause = cause.map_or("writes are blocked", |it| it.problem.as_str());
            self.worsen(Health::Unavailable, cause);
        }
        for finding in worst_first {
            self.worsen(finding.severity.into(), with_cause(finding, worst_first));
        }
        self
    }
}

/// The finding's problem. Missing copies are a consequence, so the finding that names the server follows them.
fn with_cause(finding: &TroubleView, all: &[TroubleView]) -> String {
    use FindingCode::{DiskRefuses, DiskStalled, NetworkLoss, ServersGone, ServersHang, VolumesCopies};
    let names_server = |it: &&TroubleView| {
        matches!(
            it.code,
            DiskRefuses | DiskStalled | NetworkLoss | ServersGone | ServersHang
        )
    };
    match all.iter().find(names_server).filter(|_| finding.code == VolumesCopies) {
        Some(cause) => format!("{}; {}", finding.problem, cause.problem),
        None => finding.problem.clone(),
    }
}

impl From<SeverityView> for Health {
    fn from(severity: SeverityView) -> Self {
        match severity {
            SeverityView::Notice => Self::Healthy,
            SeverityView::Warning => Self::Degraded,
            SeverityView::Critical => Self::Critical,
        }
    }
}

impl From<&ClusterStatus> for ClusterSummary {
    fn from(status: &ClusterStatus) -> Self {
        let mut summary = Self::new(EngineView::Mariadb, &status.name, "open for writes".to_owned());
        match status.phase {
            PhaseView::Open => {}
            PhaseView::Forming => summary.worsen(Health::Unavailable, "waiting for the first primary"),
            PhaseView::Revoking | PhaseView::Elected => summary.worsen(Health::Unavailable, "the primary is changing"),
            PhaseView::Blocked => summary.worsen(Health::Unavailable, "writes are blocked"),
            PhaseView::Unknown => summary.worsen(Health::Critical, "its state is unknown"),
        }
        for node in &status.nodes {
            let state = match node.role {
                _ if node.state == NodeStateView::Healthy => Health::Healthy,
                NodeRoleView::Primary => Health::Critical,
                _ if node.maintenance.is_some() => Health::Healthy,
                NodeRoleView::Replica | NodeRoleView::None => Health::Degraded,
            };
            summary.worsen(state, format!("node {} is not healthy", node.id));
            let maintenance = node.maintenance.clone();
            summary.maintenance.extend(maintenance.map(|it| (node.id.clone(), it)));
        }
        if !status.quorum {
            summary.worsen(Health::Critical, "failover needs a quorum");
        }
        if let Some(alarm) = status.alarms.first() {
            summary.worsen(Health::Critical, alarm);
        }
        summary.paused.clone_from(&status.paused);
        if status.paused.is_some() {
            summary.worsen(Health::Degraded, "automatic actions are paused");
        }
        // A cluster of fewer than three nodes never has a successor.
        if status.forecast.successor.is_none() && status.nodes.len() >= 3 {
            summary.worsen(Health::Degraded, "no replica could be promoted");
        }
        summary
    }
}

impl From<&RedisStatus> for ClusterSummary {
    fn from(status: &RedisStatus) -> Self {
        let mut summary = Self::new(EngineView::Redis, &status.name, "all slots are served".to_owned());
        if let Some(missing @ 1..) = u32::from(SLOTS).checked_sub(status.served) {
            let cause = format!("{missing} of {SLOTS} slots are unavailable");
            summary.worsen(Health::Unavailable, cause);
        }
        summary.with_findings(&status.findings, status.vitals.writes_blocked)
    }
}

impl From<&SeaweedfsStatus> for ClusterSummary {
    fn from(status: &SeaweedfsStatus) -> Self {
        let mut summary = Self::new(EngineView::Seaweedfs, &status.name, "open for writes".to_owned());
        if status.volumes.is_none() {
            summary.worsen(Health::Unavailable, "the masters have no reachable leader");
        }
        summary.with_findings(&status.findings, status.vitals.writes_blocked)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A healthy tier, as release 419b4bb8 reports it.
    fn status() -> Value {
        let node = |id, role| json!({"id": id, "role": role, "state": "healthy", "gtid": "", "note": "", "door": ""});
        json!({
            "answered_by": "s1", "from_leader": true,
            "clusters": [{
                "name": "main", "cluster": "main", "epoch": 1, "phase": "open", "phase_ms": 1, "quorum": true,
                "nodes": [node("m1", "primary"), node("m2", "replica")], "ack_set": [], "routers": [], "held_back": [],
                "supervisors": [{"id": "s1", "role": "leader", "term": 1, "api": ""}],
                "forecast": {"backlog": 0, "note": ""}, "alarms": [],
            }],
            "redis": [{"name": "cache", "served": 16384, "shards": [], "troubles": [], "automatic": true, "repairs": [], "at_unix_ms": 1}],
            "seaweedfs": [{"name": "store", "servers": 3, "volumes": [2, 2], "troubles": [], "automatic": true, "repairs": [], "at_unix_ms": 1}],
        })
    }

    fn overview(status: &Value) -> Overview {
        serde_json::from_value::<StatusView>(status.clone())
            .unwrap()
            .summarize()
    }

    #[test]
    fn missing_copies_are_followed_by_their_cause() {
        let finding = |code, severity| json!({"code": code, "severity": severity, "problem": code, "repair": ""});
        let mut status = status();
        for (worst, expected) in [
            ("volumes.copies", "volumes.copies; disk.refuses"),
            ("filers.none", "filers.none"),
        ] {
            status["seaweedfs"][0]["troubles"] = json!([
                finding(worst, "critical"),
                finding("servers.room", "warning"),
                finding("disk.refuses", "warning")
            ]);
            assert_eq!(overview(&status).summary, format!("SeaweedFS store: {expected}"));
        }
    }

    #[test]
    fn the_worst_state_of_any_engine_or_the_quorum_comes_first() {
        let finding = |severity| json!([{"code": "x", "severity": severity, "problem": "gateways", "repair": ""}]);
        let mut status = status();
        for (field, value, state, first) in [
            ("/seaweedfs/0/troubles", finding("notice"), Health::Healthy, "all"),
            ("/clusters/0/nodes/1/state", json!("down"), Health::Degraded, "MariaDB"),
            (
                "/seaweedfs/0/troubles",
                finding("critical"),
                Health::Critical,
                "Seaweed",
            ),
            ("/clusters/0/quorum", json!(false), Health::Critical, "the supervisors"),
            (
                "/redis/0/served",
                json!(10923),
                Health::Unavailable,
                "Redis cache: 5461",
            ),
        ] {
            *status.pointer_mut(field).unwrap() = value;
            let found = overview(&status);
            assert!(found.state == state && found.summary.starts_with(first), "{found:?}");
        }
    }

    #[test]
    fn maintenance_tolerates_a_stopped_replica_but_not_a_stopped_primary() {
        let mut status = status();
        for (index, state) in [(1, Health::Healthy), (0, Health::Critical)] {
            let node = &mut status["clusters"][0]["nodes"][index];
            node["state"] = json!("down");
            node["maintenance"] = json!({"by": "ops", "why": "disk", "at_unix_ms": 1});
            assert_eq!(overview(&status).state, state);
        }
    }
}
