//! Finds Redis and SeaweedFS failovers in successive statuses. Agents and the servers themselves perform most of them, so the log has no start time.

use std::collections::BTreeMap;

use quorate_api::rest::{NodeStateView, RedisStatus, SeaweedfsStatus, ServerRole};
use quorate_model::UnixMillis;

use super::span::Span;

#[derive(Debug, Default)]
pub(super) struct RedisFailovers {
    /// For each replica's address: its master, and the last poll in which that master served.
    masters: BTreeMap<String, (String, UnixMillis)>,
}

impl RedisFailovers {
    /// A failover ends with the first poll in which a replica serves instead of its master.
    pub(super) fn observe(&mut self, status: &RedisStatus) -> Vec<Span> {
        let now = UnixMillis(status.at_unix_ms);
        let serving = status.shards.iter().filter(|shard| shard.serves);
        let serving: BTreeMap<_, _> = serving
            .filter_map(|shard| Some((shard.master.as_ref()?, shard)))
            .collect();
        let mut spans = Vec::new();
        for (&master, shard) in &serving {
            if let Some((former, served)) = self.masters.remove(master)
                && !serving.contains_key(&former)
            {
                spans.push(Span {
                    from: Some(former),
                    to: Some(master.clone()),
                    description: Some(format!("slots {}", shard.slots)),
                    ..Span::new("failover", "redis", &status.name, served, now)
                });
            }
            for replica in &shard.replicas {
                self.masters.insert(replica.clone(), (master.clone(), now));
            }
        }
        self.masters
            .retain(|replica, _| status.members.iter().any(|it| it.address == *replica));
        spans
    }
}

#[derive(Debug, Default)]
pub(super) struct SeaweedfsFailovers {
    /// The last poll in which each server was healthy.
    healthy: BTreeMap<(ServerRole, String), UnixMillis>,
}

impl SeaweedfsFailovers {
    /// A failover ends with the first poll in which the cluster is writable without the failed server.
    pub(super) fn observe(&mut self, status: &SeaweedfsStatus) -> Vec<Span> {
        let now = UnixMillis(status.at_unix_ms);
        let before = std::mem::take(&mut self.healthy);
        let mut spans = Vec::new();
        for server in status.members.iter().filter(|it| !it.maintenance) {
            let key = (server.role, server.address.clone());
            let healthy = match (server.state, before.get(&key)) {
                (NodeStateView::Healthy, _) => Some(now),
                (NodeStateView::Down | NodeStateView::Stuck, Some(&since)) if !status.vitals.writes_blocked => {
                    spans.push(Span {
                        from: Some(server.name.clone()),
                        description: Some(format!("{} does not respond", server.address)),
                        ..Span::new("failover", "seaweedfs", &status.name, since, now)
                    });
                    None
                }
                (_, since) => since.copied(),
            };
            self.healthy.extend(healthy.map(|at| (key, at)));
        }
        spans
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::rest::{ServerView, VitalsView};

    use super::*;

    #[test]
    fn a_seaweedfs_failover_lasts_until_writes_resume_and_is_reported_once() {
        let mut failovers = SeaweedfsFailovers::default();
        let mut poll = |at_unix_ms, state, writes_blocked| {
            let server = ServerView {
                name: "v1".to_owned(),
                id: None,
                address: "v1:8080".to_owned(),
                host: "v1".to_owned(),
                role: ServerRole::Volume,
                state,
                detail: String::new(),
                maintenance: false,
                requests: None,
            };
            let spans = failovers.observe(&SeaweedfsStatus {
                members: vec![server],
                vitals: VitalsView {
                    writes_blocked,
                    ..VitalsView::default()
                },
                at_unix_ms,
                ..SeaweedfsStatus::default()
            });
            spans.first().map(|it| (it.start.0, it.end.0))
        };
        assert_eq!(poll(1, NodeStateView::Down, false), None);
        assert_eq!(poll(2, NodeStateView::Healthy, false), None);
        assert_eq!(poll(3, NodeStateView::Unknown, false), None);
        assert_eq!(poll(4, NodeStateView::Down, true), None);
        assert_eq!(poll(5, NodeStateView::Down, false), Some((2, 5)));
        assert_eq!(poll(6, NodeStateView::Down, false), None);
    }
}
