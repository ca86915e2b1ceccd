//! Merges the journals of all clusters, their bounded lists of committed events, into one list in log order.

use std::collections::VecDeque;

use quorate_api::rest::{EngineView, EventPage, EventView};
use quorate_model::Tier;
use quorate_model::mariadb::{EVENT_LOG_MAX, EventLogEntry};

use crate::rest::cluster_ref::ClusterRef;

/// A cluster's journal, or the supervisors' own.
struct Journal<'a> {
    cluster: Option<&'a ClusterRef>,
    entries: &'a VecDeque<EventLogEntry>,
}

/// The journals that a request reads.
#[derive(Debug)]
pub(in crate::rest) struct EventSources {
    pub(in crate::rest) clusters: Vec<ClusterRef>,
    /// Include the events that belong to no cluster.
    pub(in crate::rest) tier: bool,
}

impl EventSources {
    /// The first events after a log index, or else the newest ones.
    pub(in crate::rest) fn page(&self, tier: &Tier, after: Option<u64>, limit: usize) -> EventPage {
        let journals = self.clusters.iter().filter_map(|cluster| {
            let entries: &VecDeque<EventLogEntry> = match cluster.engine {
                EngineView::Mariadb => &tier.mariadb(&cluster.id)?.event_log,
                EngineView::Redis => &tier.redis_records.get(&cluster.id)?.events,
                EngineView::Seaweedfs => &tier.seaweedfs_records.get(&cluster.id)?.events,
                EngineView::Backup => &tier.backup_records.get(&cluster.id)?.events,
            };
            let cluster = Some(cluster);
            Some(Journal { cluster, entries })
        });
        let own = Journal {
            cluster: None,
            entries: &tier.events,
        };
        merge(
            &journals.chain(self.tier.then_some(own)).collect::<Vec<_>>(),
            after,
            limit,
        )
    }
}

fn merge(journals: &[Journal<'_>], after: Option<u64>, limit: usize) -> EventPage {
    let mut merged = Vec::new();
    let mut gap = false;
    for Journal { cluster, entries } in journals {
        let from = match after {
            Some(after) => entries.partition_point(|entry| entry.index <= after),
            None => entries.len().saturating_sub(limit),
        };
        let oldest = entries.front().filter(|_| entries.len() >= EVENT_LOG_MAX);
        gap |= oldest
            .zip(after)
            .is_some_and(|(oldest, after)| oldest.index > after + 1);
        merged.extend(entries.range(from..).take(limit).map(|entry| (entry, *cluster)));
    }
    merged.sort_by_key(|(entry, _)| entry.index);
    if after.is_none() {
        merged.drain(..merged.len().saturating_sub(limit));
    } else if let Some(last) = merged.get(limit.saturating_sub(1)).map(|(entry, _)| entry.index) {
        // One log entry can be an event in several clusters. The next page starts after it, so this one has them all.
        merged.retain(|(entry, _)| entry.index <= last);
    }
    let clusters = journals.iter().filter_map(|journal| journal.cluster);
    EventPage {
        next: merged
            .last()
            .map(|(entry, _)| entry.index)
            .or(after)
            .unwrap_or_default(),
        gap,
        clusters: clusters.map(|it| format!("{}/{}", it.engine.key(), it.name)).collect(),
        events: merged
            .into_iter()
            .map(|(entry, cluster)| event(entry, cluster))
            .collect(),
    }
}

fn event(entry: &EventLogEntry, cluster: Option<&ClusterRef>) -> EventView {
    // Inference events belong to no cluster, but the log stores them with the first MariaDB cluster.
    let cluster = cluster.filter(|_| entry.by != crate::inference::AUTHOR);
    EventView {
        index: entry.index,
        at_unix_ms: entry.at.0,
        by: entry.by.clone(),
        operation: entry.key.to_string(),
        epoch: entry.epoch.0,
        kind: entry.kind.clone(),
        what: entry.what.clone(),
        engine: cluster.map(|it| it.engine),
        cluster: cluster.map(|it| it.name.clone()),
        node: entry.node().map(|node| node.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn page(journals: &[Vec<u64>], after: Option<u64>, limit: usize) -> EventPage {
        let entry = |index: &u64| {
            let entry = json!({"index": index, "at": 0, "by": "", "key": "", "epoch": 0, "kind": "", "what": ""});
            serde_json::from_value::<EventLogEntry>(entry).unwrap()
        };
        let all: Vec<VecDeque<_>> = journals.iter().map(|it| it.iter().map(entry).collect()).collect();
        let journals: Vec<_> = all.iter().map(|entries| Journal { cluster: None, entries }).collect();
        merge(&journals, after, limit)
    }

    #[test]
    fn paging_returns_every_event_once_in_log_order() {
        let journals = [vec![1, 4, 5, 9], vec![2, 4, 10], vec![3, 4, 6, 7]];
        let expected = [1, 2, 3, 4, 4, 4, 5, 6, 7, 9, 10];
        for limit in 1..=expected.len() {
            let (mut after, mut seen) = (0, Vec::new());
            for _ in expected {
                let page = page(&journals, Some(after), limit);
                seen.extend(page.events.iter().map(|event| event.index));
                after = page.next;
            }
            assert_eq!(seen, expected, "limit {limit}");
            let newest: Vec<u64> = page(&journals, None, limit).events.iter().map(|it| it.index).collect();
            assert_eq!(newest, expected[expected.len() - limit..]);
        }
    }

    #[test]
    fn dropped_events_of_any_cluster_are_a_gap() {
        let journals = [vec![1, 2], (50..).take(EVENT_LOG_MAX).collect()];
        assert!(page(&journals, Some(1), 10).gap);
        assert!(!page(&journals, Some(49), 10).gap);
    }
}
