//! The default policy, and the rules in `filer.conf` that override a policy.

use quorate_model::seaweedfs::{DefaultPolicy, FilerConfig, PathRule, PolicyFile, RuleChanges};
use quorate_planner::seaweedfs::{
    RuleAdjustment, audit_rules, default_rule, effective_policies, policy_gaps, rule_changes,
};

use super::*;

fn config(replication: u32, rules: &[(&str, u32, Option<&str>)]) -> FilerConfig {
    let rule = |(prefix, replication, collection): &(&str, u32, Option<&str>)| {
        let rule = PathRule {
            replication: Some(Placement::from_number(*replication)),
            collection: collection.map(str::to_owned),
        };
        ((*prefix).to_owned(), rule)
    };
    FilerConfig {
        buckets_dir: "/buckets/".to_owned(),
        base_replication: Placement::from_number(replication),
        rules: rules.iter().map(rule).collect(),
        ..FilerConfig::default()
    }
}

fn default_policy(config: &FilerConfig, minimum: Option<usize>) -> Policies {
    let default = Some(DefaultPolicy {
        enabled: true,
        minimum,
        ..DefaultPolicy::default()
    });
    effective_policies(
        &PolicyFile {
            default,
            ..PolicyFile::default()
        },
        false,
        Some(config),
        &Topology::default(),
    )
}

fn changes(topology: &Topology, policies: &Policies, config: &FilerConfig, follow: RuleAdjustment) -> RuleChanges {
    let changes = rule_changes(topology, policies, config, &BTreeSet::new(), follow);
    audit_rules(policies, &changes).unwrap();
    changes
}

#[test]
fn it_targets_the_configured_replication_and_keeps_two_copies_without_consent() {
    let cases: [(u32, &[u8], Option<usize>, &str); 10] = [
        (2, &[1, 1, 1], None, "002"),
        (2, &[1, 1], None, "001"),
        (2, &[1], None, "001"),
        (2, &[1], Some(1), "000"),
        (1, &[1, 1, 2], None, "001"),
        (1, &[1, 2], None, "010"),
        (1, &[1], None, "001"),
        (1, &[1], Some(1), "000"),
        (20, &[1, 2], None, "010"),
        (0, &[1, 2], None, "000"),
    ];
    for (configured, racks, minimum, expected) in cases {
        let rule = default_rule(&servers(racks, 5), &default_policy(&config(configured, &[]), minimum));
        assert_eq!(rule.unwrap().to_string(), expected, "{configured} on {racks:?}");
    }
}

#[test]
fn the_root_rule_goes_down_at_once_and_away_when_the_servers_are_stable() {
    let mut config = config(2, &[]);
    let (policies, three, two) = (default_policy(&config, None), servers(&[1; 3], 5), servers(&[1; 2], 5));
    assert!(changes(&three, &policies, &config, RuleAdjustment::AllowRaising).is_empty());
    assert!(changes(&two, &policies, &config, RuleAdjustment::EditsOnly).is_empty());
    config.default_rule = changes(&two, &policies, &config, RuleAdjustment::AllowLowering).set["/"];
    assert_eq!(config.default_rule, Some(Placement::from_number(1)));
    assert!(changes(&three, &policies, &config, RuleAdjustment::AllowLowering).is_empty());
    assert_eq!(
        changes(&three, &policies, &config, RuleAdjustment::AllowRaising).set["/"],
        None
    );
}

#[test]
fn a_lack_of_free_slots_does_not_lower_buckets_that_are_writable() {
    let (mut topology, config) = (servers(&[1; 3], 5), config(2, &[]));
    put(&mut topology, 1, 2, &["1", "2", "3"]);
    for full in ["1", "2", "3"] {
        topology.servers.get_mut(full).unwrap().free = 0;
        assert!(
            changes(
                &topology,
                &default_policy(&config, None),
                &config,
                RuleAdjustment::AllowRaising
            )
            .is_empty()
        );
    }
}

#[test]
fn single_copies_are_raised_early_unless_an_operators_rule_requires_them() {
    let mut topology = servers(&[1; 2], 5);
    put(&mut topology, 1, 0, &["1"]);
    let raises = |config| {
        health_report(&topology, &default_policy(&config, None))
            .findings
            .iter()
            .flat_map(|it| &it.steps)
            .count()
    };
    assert_eq!(raises(config(2, &[])), 1);
    assert_eq!(raises(config(2, &[("/buckets/b/", 0, None)])), 0);
}

#[test]
fn lifecycle_rules_inherit_and_other_overrides_are_findings() {
    let rules = [
        ("/buckets/b/tmp/", 2, Some("b")),
        ("/buckets/b/own/", 2, None),
        ("/buckets/c/", 2, Some("c")),
        ("/buckets/d/", 3, Some("d")),
    ];
    let config = config(2, &rules);
    let policies = Policies {
        by_collection: policy(4, 2).by_collection,
        ..default_policy(&config, None)
    };
    let inherit = changes(&servers(&[1; 4], 5), &policies, &config, RuleAdjustment::AllowLowering).inherit;
    assert_eq!(Vec::from_iter(inherit), ["/buckets/b/tmp/", "/buckets/c/"]);
    let gaps = policy_gaps(&policies, &config);
    assert_eq!(
        gaps.iter().map(|it| it.code.as_str()).collect::<Vec<_>>(),
        ["policy.overridden", "policy.bypassed"]
    );
    assert!(
        gaps[0].problem.contains("under /buckets/b/own/, /buckets/d/:"),
        "{gaps:?}"
    );
    assert_eq!(
        policy_gaps(&Policies::new(), &config)[0].code.as_str(),
        "policy.no_default"
    );
}
