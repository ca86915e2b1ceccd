//! Parses `INFO` and `CLUSTER INFO`, which have one field per line.

use quorate_model::redis::Replication;

use crate::bar::awaited_bytes;

/// The fields of a reply. Few of them are ever read, so searching a list costs less than building a map.
#[derive(Debug)]
pub(crate) struct Info<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Info<'a> {
    pub(crate) fn of(text: &'a str) -> Self {
        let fields = text.lines().filter_map(|line| line.trim_end().split_once(':'));
        Self(fields.collect())
    }

    pub(crate) fn text(&self, field: &str) -> Option<&'a str> {
        self.0.iter().rfind(|(name, _)| *name == field).map(|(_, value)| *value)
    }

    /// The names of all fields.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().map(|(name, _)| *name)
    }

    pub(crate) fn number(&self, field: &str) -> Option<u64> {
        self.text(field)?.parse().ok()
    }
}

/// Parses `INFO replication`. A replica that was never in sync reports a link downtime of -1, which becomes `None`.
pub(crate) fn replication(info: &Info<'_>) -> Replication {
    let master = info.text("role") == Some("master");
    let source = info.text("master_host").zip(info.text("master_port"));
    let offset = if master {
        "master_repl_offset"
    } else {
        "slave_repl_offset"
    };
    let offset = info.number(offset).unwrap_or(0);
    // Quorate stores a replica's bar from promotion in `replica-priority`, with the offset that it must reach.
    let bar = info
        .number("slave_priority")
        .and_then(|priority| awaited_bytes(priority, offset));
    let down_s = info.number("master_link_down_since_seconds");
    Replication {
        source: source.map(|(host, port)| format!("{host}:{port}")),
        link_up: info.text("master_link_status") == Some("up"),
        down_ms: down_s.map(|seconds| seconds.saturating_mul(1000)),
        syncing: info.number("master_sync_in_progress") == Some(1),
        offset,
        replication_id: info.text("master_replid").unwrap_or_default().to_owned(),
        behind_ms: None,
        behind_bytes: None,
        unacknowledged_s: online(info)
            .filter_map(|line| Some((address(line)?, field(line, "lag")?.parse().ok()?)))
            .collect(),
        barred: bar.is_some(),
        excluded: None,
        lacks_replicas: master && info.number("min_slaves_good_slaves") == Some(0),
        awaited_bytes: bar.unwrap_or(0),
        // The first offset of the new history, or -1.
        previous_history: info
            .text("master_replid2")
            .map(str::to_owned)
            .zip(info.number("second_repl_offset").map(|first| first.saturating_sub(1))),
    }
}

/// Addresses of the replicas that a master knows.
pub(crate) fn replica_addresses(info: &Info<'_>) -> Vec<String> {
    replicas(info).filter_map(address).collect()
}

/// The address of a replica. Tools that replicate without being a server have none.
fn address(replica: &str) -> Option<String> {
    let port = field(replica, "port").filter(|port| *port != "0")?;
    Some(format!("{}:{port}", field(replica, "ip")?))
}

fn online<'a>(info: &Info<'a>) -> impl Iterator<Item = &'a str> {
    replicas(info).filter(|line| field(line, "state") == Some("online"))
}

/// Whether a replica of this master is online and has sent an acknowledgement within the last second or two.
pub(crate) fn has_timely_replica(info: &Info<'_>) -> bool {
    let is_timely = |line| field(line, "state") == Some("online") && matches!(field(line, "lag"), Some("0" | "1"));
    // After a long command, the server enforces its outdated count of good replicas for up to a second.
    info.number("min_slaves_good_slaves") != Some(0) && replicas(info).any(is_timely)
}

/// The offset that each online replica of a master has acknowledged.
pub(crate) fn acknowledged(info: &Info<'_>) -> Vec<u64> {
    online(info)
        .filter_map(|line| field(line, "offset")?.parse().ok())
        .collect()
}

/// The lag in seconds of each online replica that has acknowledged nothing yet.
pub(crate) fn loading_replicas(info: &Info<'_>) -> Vec<u64> {
    let loading = online(info).filter(|line| field(line, "offset") == Some("0") && address(line).is_some());
    loading.filter_map(|line| field(line, "lag")?.parse().ok()).collect()
}

fn replicas<'a>(info: &Info<'a>) -> impl Iterator<Item = &'a str> {
    let count = info.number("connected_slaves").unwrap_or(0);
    (0..count).map_while(|nth| info.text(&format!("slave{nth}")))
}

fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = line.split(',').filter_map(|field| field.split_once('='));
    fields.find(|(found, _)| *found == name).map(|(_, value)| value)
}

/// Whether the last write to the AOF failed.
pub(crate) fn aof_write_failed(info: &Info<'_>) -> bool {
    info.text("aof_last_write_status") == Some("err")
}

/// The reason that a serving node refuses writes, as far as its `INFO` shows one.
pub(crate) fn write_refusal(info: &Info<'_>) -> Option<String> {
    let number = |field| info.number(field).unwrap_or(0);
    let (max, used) = (
        number("maxmemory"),
        number("used_memory").saturating_sub(number("mem_not_counted_for_evict")),
    );
    if max > 0 && used > max && info.text("maxmemory_policy") == Some("noeviction") {
        return Some(format!(
            "it uses {} MiB, its `maxmemory` is {} MiB, and `maxmemory-policy` is noeviction",
            used >> 20,
            max >> 20
        ));
    }
    if aof_write_failed(info) {
        return Some("it cannot write its AOF: check its disk".to_owned());
    }
    // This field is present only if `min-replicas-to-write` is set.
    if info.text("role") == Some("master") && info.number("min_slaves_good_slaves") == Some(0) {
        return Some("`min-replicas-to-write` is set, and too few replicas are in sync".to_owned());
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_server_reports_why_it_refuses_writes() {
        let full = "used_memory:3145728\r\nmaxmemory:1048576\r\nmaxmemory_policy:noeviction\r\nmem_not_counted_for_evict:0\r\n";
        let why = write_refusal(&Info::of(full)).unwrap();
        assert!(why.contains("3 MiB") && why.contains("1 MiB"), "{why}");
        assert_eq!(
            write_refusal(&Info::of(&full.replace("noeviction", "allkeys-lru"))),
            None
        );
        assert_eq!(write_refusal(&Info::of(&full.replace(":1048576", ":0"))), None);
        assert!(write_refusal(&Info::of("aof_last_write_status:err\r\n")).is_some());
        assert!(write_refusal(&Info::of("role:master\r\nmin_slaves_good_slaves:0\r\n")).is_some());
        assert_eq!(
            write_refusal(&Info::of("role:master\r\nmin_slaves_good_slaves:1\r\n")),
            None
        );
    }

    #[test]
    fn replicas_are_identified_by_their_listening_address() {
        let text = "role:master\r\nconnected_slaves:3\r\nslave0:ip=10.0.0.4,port=6379,state=online,offset=14,lag=0\r\n\
                    slave1:ip=10.0.0.5,port=7001,state=wait_bgsave,offset=0,lag=0\r\nslave2:ip=10.0.0.6,port=0,state=online,offset=0,lag=0\r\n";
        assert_eq!(replica_addresses(&Info::of(text)), ["10.0.0.4:6379", "10.0.0.5:7001"]);
        assert!(replica_addresses(&Info::of("role:master\r\nconnected_slaves:0\r\n")).is_empty());
    }

    #[test]
    fn a_replica_reports_since_when_its_master_link_is_down() {
        let text = "# Replication\r\nrole:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:27001\r\nmaster_link_status:down\r\n\
                    master_last_io_seconds_ago:-1\r\nmaster_sync_in_progress:0\r\nslave_repl_offset:84\r\n\
                    master_link_down_since_seconds:7\r\nmaster_replid:4d2f\r\n";
        let found = replication(&Info::of(text));
        assert_eq!(found.source.as_deref(), Some("127.0.0.1:27001"));
        assert_eq!((found.link_up, found.syncing), (false, false));
        assert_eq!(
            (found.offset, found.down_ms, found.replication_id.as_str()),
            (84, Some(7000), "4d2f")
        );
        let never = replication(&Info::of("role:slave\r\nmaster_link_down_since_seconds:-1\r\n"));
        assert_eq!(never.down_ms, None);
    }
}
