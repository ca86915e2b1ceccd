//! The SeaweedFS controller without IO: what it commits, and what a leader with an empty disk recovers from that.

mod harness;
mod probes;

use std::collections::BTreeMap;

use quorate_api::rest::NodeStateView;
use quorate_model::cluster::{JobState, RecordChange};
use quorate_model::seaweedfs::{
    AgentReport, DataDisk, FailureDomain, Goal, LastSeen, Policy, PolicyEdit, ServerRole, Spec, Step, Task,
};
use quorate_model::{DiskSpace, Moment};
use quorate_supervisor::runner::{Agent, Controller as _, Denied};
use quorate_supervisor::seaweedfs::{LocalState, Request, SeaweedfsController};

use harness::Harness;

fn automatic() -> Harness {
    Harness::new(Spec::default())
}

fn manual() -> Harness {
    Harness::new(Spec {
        manual: true,
        grace_s: 3600,
        ..Spec::default()
    })
}

fn edit(bucket: &str, copies: usize) -> PolicyEdit {
    let policy = Some(Policy {
        copies,
        minimum: 2,
        failure_domain: FailureDomain::Servers,
        grace_s: None,
        rate_mib: None,
    });
    PolicyEdit::Bucket {
        collection: bucket.to_owned(),
        policy,
    }
}

fn job(goal: Goal) -> Request {
    Request::Start(Task {
        scrub_from: (goal == Goal::Scrub).then_some(0),
        goal,
        rate_mib: None,
    })
}

#[test]
fn lost_volumes_and_the_highest_id_survive_an_empty_leader() {
    let mut it = automatic();
    it.cluster
        .topology
        .servers
        .retain(|_, server| server.volumes.is_empty());
    it.replace_leader();
    it.run(3);
    assert!(it.finds("volumes.lost") && it.finds("servers.gone"));
    assert_eq!(it.cluster.skipped_past, Some(1));
}

#[test]
fn local_files_are_merged_into_the_record() {
    let mut it = automatic();
    let lost = LastSeen {
        is_lost: true,
        ..it.quorum.record.state.volumes[&1].clone()
    };
    it.replace_leader();
    it.controller = SeaweedfsController::new(LocalState {
        highest_id: 9,
        volumes: [(7, lost)].into_iter().collect(),
        ..LocalState::default()
    });
    it.run(2);
    let state = &it.quorum.record.state;
    assert!(state.highest_id == 9 && state.volumes[&7].is_lost && !state.volumes[&1].is_lost);
}

#[test]
fn the_fence_of_a_repaired_volume_survives_the_leader_even_before_its_commit() {
    for is_stalled in [false, true] {
        let mut it = automatic();
        it.quorum.is_stalled = is_stalled;
        it.cluster.topology.servers.remove("a");
        it.run(5);
        it.quorum.is_stalled = false;
        it.replace_leader();
        for _ in 0..600 {
            it.run(1);
            assert_eq!(it.cluster.fenced, [1].into());
        }
        it.run(20);
        assert!(it.cluster.fenced.is_empty() && it.quorum.record.state.fences.is_empty());
    }
}

#[test]
fn a_former_leaders_copy_that_appears_late_is_fenced() {
    let mut it = manual();
    it.cluster.topology.servers.remove("a");
    it.replace_leader();
    it.run(3);
    it.cluster.put(1, &["c"]);
    it.run(3);
    assert_eq!(it.cluster.fenced, [1].into());
}

#[test]
fn a_copy_is_unmounted_only_after_the_commit() {
    let mut it = automatic();
    it.quorum.is_stalled = true;
    it.cluster.put(1, &["c"]);
    it.run(5);
    assert_eq!(it.cluster.steps, []);
    it.quorum.is_stalled = false;
    it.run(5);
    assert!(matches!(it.cluster.steps[..], [Step::Quarantine { .. }]));
    assert!(it.events("repair_approved") == 1 && it.quorum.record.state.approved_removals.is_empty());
}

#[test]
fn known_corruption_is_repaired_before_the_next_leader_unmounts_a_copy() {
    let mut it = manual();
    it.cluster.corrupt.insert((1, "b".to_owned()));
    it.request(&job(Goal::Scrub));
    it.run(4);
    it.replace_leader();
    it.quorum.record.spec.manual = false;
    it.cluster.put(1, &["c"]);
    it.run(8);
    assert!(
        matches!(it.cluster.steps[..], [Step::Restore { .. }, Step::Quarantine { .. }]),
        "{:?}",
        it.cluster.steps
    );
}

#[test]
fn committed_and_foreign_edits_are_merged_and_a_deleted_file_is_restored() {
    let mut it = manual();
    it.request(&Request::Policy(edit("ours", 2)));
    it.run(1);
    it.cluster.filer.file.get_or_insert_default().apply(&edit("theirs", 2));
    it.run(1);
    it.request(&Request::Policy(edit("ours", 3)));
    // The first edit reaches the file, and the leader dies before it can commit that.
    it.quorum.is_stalled = true;
    it.run(1);
    it.replace_leader();
    it.quorum.is_stalled = false;
    it.run(4);
    let policies = it.quorum.record.state.policies.clone();
    assert_eq!(
        (policies.buckets["ours"].copies, policies.buckets["theirs"].copies),
        (3, 2)
    );
    assert_eq!(it.cluster.filer.rule("ours").unwrap().copies(), 3);
    assert_eq!(it.cluster.filer.file.take().as_ref(), Some(&*policies));
    it.run(3);
    assert_eq!(it.cluster.filer.file.as_ref(), Some(&*policies));
    assert_eq!((it.events("policy_changed"), it.events("policy_imported")), (2, 1));
}

#[test]
fn a_policy_that_the_audit_refuses_is_reported_until_it_is_corrected() {
    let mut it = automatic();
    it.request(&Request::Policy(edit("models", 3)));
    it.run(3);
    let rules = it.cluster.filer.rules.clone();
    let file = it.cluster.filer.file.as_mut().unwrap();
    let policy = file.buckets.get_mut("models").unwrap();
    // No replication has so many copies.
    (policy.copies, policy.minimum) = (40, 40);
    it.run(5);
    assert!(it.finds("repairs.refused"));
    assert_eq!(it.cluster.filer.rules, rules);
    it.request(&Request::Policy(edit("models", 2)));
    it.run(5);
    assert!(!it.finds("repairs.refused"));
}

#[test]
fn a_new_leader_lists_policies_before_it_has_read_a_filer() {
    let mut it = automatic();
    it.request(&Request::Policy(edit("models", 3)));
    it.run(3);
    it.cluster.is_filer_silent = true;
    it.replace_leader();
    it.run(2);
    let status = it.controller.status(&it.quorum.context()).unwrap();
    assert_eq!((status.policies[0].bucket.as_str(), status.policy_index), ("models", 0));
}

#[test]
fn a_pause_stops_all_repairs_and_maintenance_those_of_one_server() {
    let mut it = automatic();
    let maintenance = |on| RecordChange::Maintenance {
        node: "a".to_owned(),
        on,
        until: None,
    };
    it.cluster.put(2, &["b", "c"]);
    it.commit(&RecordChange::Paused { until: None });
    it.run(2);
    it.cluster.topology.servers.retain(|name, _| name != "a" && name != "c");
    it.run(5);
    assert_eq!(it.cluster.steps, []);
    it.commit(&maintenance(true));
    it.commit(&RecordChange::Resumed);
    it.replace_leader();
    it.run(30);
    assert!(matches!(it.cluster.steps[..], [Step::Copy { volume: 2, .. }]));
    it.commit(&maintenance(false));
    it.run(3);
    assert_eq!(it.cluster.topology.holders(1), ["b", "d"]);
}

#[test]
fn a_reported_minimum_free_space_outlasts_the_agents_link() {
    let mut it = automatic();
    let disk = DataDisk {
        dir: ".".to_owned(),
        space: DiskSpace {
            size: 100_000,
            free: 50_000,
        },
        min_free_bytes: 49_950,
    };
    let report = AgentReport {
        address: "c".to_owned(),
        disks: vec![disk],
        ..AgentReport::default()
    };
    it.quorum.agents.insert(
        "v3".to_owned(),
        Agent {
            report,
            at: Moment::ZERO,
            connected: true,
        },
    );
    it.run(1);
    it.quorum.agents.clear();
    it.replace_leader();
    it.cluster.topology.servers.remove("a");
    it.run(3);
    assert!(it.finds("servers.disk"));
    assert_eq!(it.cluster.topology.holders(1), ["b", "d"]);
}

#[test]
fn jobs_continue_under_the_next_leader() {
    let mut it = manual();
    (2..=40).for_each(|id| it.cluster.put(id, &["a", "b"]));
    it.cluster.put(41, &["b"]);
    it.run(1);
    let complete = |it: &mut Harness, goal| {
        let id = it.request(&job(goal));
        it.run(2);
        it.replace_leader();
        it.run(90);
        let job = &it.quorum.record.jobs[&id];
        assert_eq!(job.state, JobState::Succeeded, "{job:?}");
    };
    complete(&mut it, Goal::Scrub);
    assert_eq!(it.cluster.scrubbed.len(), 81, "each copy is read once");
    complete(&mut it, Goal::Drain("a".to_owned()));
    assert!(it.cluster.server("a").volumes.is_empty());
    assert_eq!(
        it.cluster.topology.holders(41),
        ["b"],
        "a drain permits no other repair"
    );
    complete(&mut it, Goal::Repair);
    assert!((1..=41).all(|id| it.cluster.topology.holders(id).len() == 2) && it.cluster.server("a").volumes.is_empty());
}

#[test]
fn a_cancelled_job_starts_no_step_and_a_stuck_one_fails() {
    let mut it = manual();
    let cancelled = it.request(&job(Goal::Drain("a".to_owned())));
    it.commit(&RecordChange::JobCancelRequested { id: cancelled });
    it.run(5);
    let stuck = it.request(&job(Goal::Drain("a".to_owned())));
    it.cluster
        .topology
        .servers
        .retain(|_, server| !server.volumes.is_empty());
    it.run(130);
    assert_eq!(
        [cancelled, stuck].map(|id| it.quorum.record.jobs[&id].state),
        [JobState::Cancelled, JobState::Failed]
    );
    assert_eq!(it.cluster.steps, []);
}

#[test]
fn dead_gateways_stay_listed_and_get_an_event_from_the_next_leader() {
    let mut it = automatic();
    it.cluster.frontends.gateways = Some([("g1:1".to_owned(), true), ("g2:1".to_owned(), true)].into());
    it.run(2);
    it.cluster.frontends.gateways = Some(BTreeMap::new());
    it.replace_leader();
    it.run(3);
    let status = it.controller.status(&it.quorum.context()).unwrap();
    let down = status.members.iter().filter(|it| it.state == NodeStateView::Down);
    assert_eq!(down.map(|it| &it.host).collect::<Vec<_>>(), ["g1", "g2"]);
    assert!(it.finds("gateways.none") && status.vitals.writes_blocked);
    assert_eq!(it.events("incident"), 1);
}

#[test]
fn a_slow_update_is_replaced_when_a_server_is_lost() {
    let mut it = automatic();
    it.is_slow = true;
    it.request(&Request::Policy(edit("wide", 4)));
    it.run(1);
    let listed = it.controller.status(&it.quorum.context()).unwrap().policies;
    assert_eq!(
        listed[0].bucket, "wide",
        "a committed policy is listed before the filers have it"
    );
    it.cluster.topology.servers.remove("d");
    it.run(2);
    it.is_slow = false;
    it.run(1);
    assert_eq!(it.cluster.filer.rule("wide").unwrap().copies(), 3);
    let refusal = it
        .controller
        .request(&it.quorum.context(), &job(Goal::Drain("unknown".to_owned())));
    assert!(matches!(refusal, Err(Denied::PreconditionFailed { .. })));
}

#[test]
fn a_drain_retires_a_volume_server_that_is_gone() {
    let mut it = automatic();
    it.run(1);
    it.cluster.topology.servers.remove("d");
    it.run(3);
    assert!(it.finds("servers.gone"));
    it.request(&job(Goal::Drain("d".to_owned())));
    it.run(3);
    assert!(!it.finds("servers.gone"));
}

#[test]
fn a_gateway_is_shown_with_its_agents_name_and_address() {
    let mut it = automatic();
    let report = AgentReport {
        address: "localhost:8333".to_owned(),
        roles: [ServerRole::Gateway].into(),
        ..AgentReport::default()
    };
    it.quorum.agents.insert(
        "g1".to_owned(),
        Agent {
            report,
            at: Moment::ZERO,
            connected: true,
        },
    );
    it.cluster.frontends.gateways = Some([("machine:18333".to_owned(), true)].into());
    it.run(2);
    let gateway = it
        .controller
        .status(&it.quorum.context())
        .unwrap()
        .members
        .pop()
        .unwrap();
    assert_eq!([gateway.name, gateway.address], ["g1", "localhost:8333"]);
}

#[test]
fn broken_objects_are_found_in_the_background_and_reported_until_the_next_scrub() {
    let mut it = Harness::new(Spec {
        scrub_mib: 8,
        ..Spec::default()
    });
    it.cluster.broken.add("/buckets/data/lost");
    it.run(3610);
    it.cluster.broken.count = 0;
    it.replace_leader();
    it.run(3);
    assert!(it.finds("objects.broken"));
    it.request(&job(Goal::Scrub));
    it.run(8);
    assert!(!it.finds("objects.broken"));
}
