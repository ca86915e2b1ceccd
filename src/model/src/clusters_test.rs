//! Tests of how commands reach their clusters, in every log format.

use super::*;
use crate::mariadb::{ClusterSpec, Policy};

fn command(cluster: &str, key: &str, change: Change) -> Command {
    Command {
        key: key.into(),
        cluster: cluster.into(),
        at: UnixMillis(1),
        by: "test".to_owned(),
        change,
    }
}

fn declare(tier: &mut Tier, index: u64, cluster: &str) -> Reply {
    let spec = ClusterSpec {
        cluster: cluster.into(),
        name: cluster.to_owned(),
        nodes: BTreeMap::new(),
        policy: Policy::default(),
    };
    let change = Change::PolicyChanged { spec };
    tier.apply(index, &command(cluster, &format!("declare-{index}"), change))
}

fn note() -> Change {
    Change::Noted {
        what: "something".to_owned(),
        why: "a test".to_owned(),
    }
}

#[test]
fn a_command_changes_its_own_cluster_only() {
    let mut tier = Tier::default();
    declare(&mut tier, 1, "main");
    declare(&mut tier, 2, "billing");
    let before = tier.mariadb(&"main".into()).unwrap().clone();
    assert_eq!(
        tier.apply(3, &command("billing", "k", note())),
        Reply::Applied { index: 3 }
    );
    assert!(Arc::ptr_eq(&before, tier.mariadb(&"main".into()).unwrap()));
    assert!(matches!(
        tier.apply(4, &command("other", "l", note())),
        Reply::Refused {
            why: Refusal::UnknownCluster { .. }
        }
    ));
    tier.record_new_leader(5);
    assert_eq!(tier.mariadb(&"main".into()).unwrap().index, 5);
}

/// An older supervisor stops applying the log at an entry or a field that it does not know.
#[test]
fn maps_are_written_only_once_their_format_is_committed() {
    let (mut tier, name) = (Tier::default(), ClusterId::from("cache"));
    declare(&mut tier, 1, "main");
    tier.apply(2, &command("main", "k", Change::FormatRaised { format: 1 }));
    assert_eq!(tier.redis_map(&name), None);
    assert_eq!(serde_json::to_value(&tier).unwrap().get("redis"), None);

    tier.apply(3, &command("main", "l", Change::FormatRaised { format: 2 }));
    let update = MapUpdate {
        base_index: tier.redis_map(&name).unwrap().index,
        members: Some(BTreeMap::new()),
        incidents: Vec::new(),
    };
    let reply = tier.apply(4, &command("cache", "m", Change::RedisMapped { update }));
    assert_eq!(reply, Reply::Applied { index: 4 });
    let restored: Tier = serde_json::from_value(serde_json::to_value(&tier).unwrap()).unwrap();
    assert_eq!(restored.redis_map(&name).unwrap().generation, 1);
}

#[test]
fn snapshots_gain_no_field_before_format_3_which_reaches_all_clusters() {
    let mut tier = Tier::default();
    declare(&mut tier, 1, "main");
    declare(&mut tier, 2, "billing");
    tier.apply(3, &command("main", "k", Change::FormatRaised { format: 2 }));
    let early = Redis::to_log_change(Box::new(RecordChange::Removed), None);
    assert!(matches!(
        tier.apply(4, &command("cache", "l", early)),
        Reply::Refused { .. }
    ));
    let snapshot = serde_json::to_value(&tier).unwrap();
    let mut fields: Vec<_> = snapshot.as_object().unwrap().keys().collect();
    fields.sort();
    assert_eq!(fields, ["clusters", "index", "removed"]);

    tier.apply(5, &command("main", "m", Change::FormatRaised { format: 3 }));
    declare(&mut tier, 6, "later");
    assert_eq!(
        ["main", "billing", "later"].map(|id| tier.mariadb(&id.into()).unwrap().format),
        [3; 3]
    );
}

/// A supervisor was upgraded: its log and snapshot are from before there were several clusters.
#[test]
fn single_cluster_state_is_migrated_into_a_tier() {
    let mut tier = Tier::default();
    declare(&mut tier, 1, "main");
    let declared = tier.mariadb(&"main".into()).unwrap().clone();
    let mut nameless = command("", "k", note());
    assert_eq!(tier.apply(2, &nameless), Reply::Applied { index: 2 });
    let mut taken_over = Tier::from_single_cluster((*declared).clone());
    assert_eq!(taken_over.apply(3, &nameless), Reply::Applied { index: 3 });
    nameless.change = Change::PolicyChanged {
        spec: declared.spec.clone().unwrap(),
    };
    nameless.key = "l".into();
    assert_eq!(Tier::default().apply(1, &nameless), Reply::Applied { index: 1 });
}

/// A log of a former version is read from its beginning.
#[test]
fn routers_that_came_one_by_one_are_known() {
    let mut tier = Tier::default();
    declare(&mut tier, 1, "main");
    for (index, (kind, router)) in [
        ("router_admitted", "r1"),
        ("router_admitted", "r2"),
        ("router_removed", "r1"),
    ]
    .into_iter()
    .enumerate()
    {
        let change = serde_json::from_value(serde_json::json!({"type": kind, "router": router})).unwrap();
        let index = u64::try_from(index).unwrap() + 2;
        let reply = tier.apply(index, &command("main", &format!("k{index}"), change));
        assert_eq!(reply, Reply::Applied { index });
    }
    assert_eq!(tier.mariadb(&"main".into()).unwrap().routers, ["r2".into()].into());
}

/// Its replicas may still have acknowledged writes of a later epoch than a newly formed cluster would know.
#[test]
fn a_removed_cluster_is_never_formed_again() {
    let mut tier = Tier::default();
    declare(&mut tier, 1, "main");
    let remove = command("main", "r", Change::Removed { why: "sold".to_owned() });
    assert_eq!(tier.apply(2, &remove), Reply::Applied { index: 2 });
    assert_eq!(tier.apply(3, &remove), Reply::Repeated { index: 2 });
    assert!(matches!(
        declare(&mut tier, 4, "main"),
        Reply::Refused {
            why: Refusal::Removed { .. }
        }
    ));
    assert!(tier.clusters.is_empty());
}
