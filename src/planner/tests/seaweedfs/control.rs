//! `plan`, `audit`, and the commits of the inventory.

use quorate_model::cluster::Engine as _;
use quorate_model::seaweedfs::{Change, Damage, Disk, RuleChanges, Seaweedfs, State};
use quorate_model::{FindingCode, UnixMillis};
use quorate_planner::seaweedfs::{
    DELTA_BYTES_MAX, PlanInput, PlannerState, RepairLimits, Restrictions, Violation, VolumeFacts, VolumeInventory,
    WaitReason, audit, audit_rules, deltas, drain_steps, plan,
};

use super::*;

#[derive(Default)]
struct Inputs {
    topology: Topology,
    disks: BTreeMap<String, Disk>,
    policies: Policies,
    restrictions: Restrictions,
    running: BTreeMap<VolumeId, Step>,
    unverified: BTreeSet<VolumeId>,
}

impl Inputs {
    fn of(topology: Topology) -> Self {
        Self {
            topology,
            ..Self::default()
        }
    }

    fn situation(&self) -> PlanInput<'_> {
        PlanInput {
            topology: &self.topology,
            disks: &self.disks,
            policies: &self.policies,
            limits: RepairLimits::new(0, 0),
            restrictions: &self.restrictions,
            running: &self.running,
            unverified: &self.unverified,
            is_stable: true,
            is_forced: false,
            now: Moment::ZERO,
        }
    }

    fn damage(&mut self, id: VolumeId, at: &str, damage: Damage) {
        if let Some(copy) = self.topology.servers.get_mut(at).and_then(|it| it.volumes.get_mut(&id)) {
            copy.damage = Some(damage);
        }
    }
}

/// Plans a round for each pair of sizes of volume 1's copies, where 0 is a server that is away. Returns the last round's
/// state, inputs and [`comparison`].
fn after_sizes(rounds: &[[u64; 2]]) -> (PlannerState, Inputs, (bool, bool)) {
    let (mut state, mut inputs, mut result) = (PlannerState::default(), Inputs::default(), (false, false));
    for sizes in rounds {
        inputs.topology = servers(&[1, 2, 3], 5);
        put(&mut inputs.topology, 1, 10, &["1", "2"]);
        for (address, size) in ["1", "2"].into_iter().zip(*sizes) {
            let server = inputs.topology.servers.get_mut(address).unwrap();
            server.volumes.get_mut(&1).unwrap().size = size;
            inputs.topology.servers.retain(|it, _| size > 0 || it != address);
        }
        result = comparison(&mut state, &inputs);
    }
    (state, inputs, result)
}

/// Whether a round compares copies, and whether it reports that they may differ.
fn comparison(state: &mut PlannerState, inputs: &Inputs) -> (bool, bool) {
    let plan = plan(state, &inputs.situation());
    let is_due = plan.due.iter().any(|(step, _)| matches!(step, Step::Reconcile { .. }));
    let mut findings = plan.report.findings.iter();
    (is_due, findings.any(|it| it.code == FindingCode::VolumesDiffer))
}

#[test]
fn a_copy_from_an_old_snapshot_is_reported_and_compared_at_once() {
    let after_an_absence = [[900, 900], [900, 0], [900, 500]].as_slice();
    let between_two_surveys = [[900, 900], [900, 500]].as_slice();
    let newer_than_its_last_report = [[500, 500], [900, 0], [900, 700]].as_slice();
    let under_a_new_leader = [[900, 0], [900, 500]].as_slice();
    for rounds in [
        after_an_absence,
        between_two_surveys,
        newer_than_its_last_report,
        under_a_new_leader,
    ] {
        let (mut state, inputs, result) = after_sizes(rounds);
        assert_eq!(result, (true, true), "{rounds:?}");
        let holders = vec!["1".to_owned(), "2".to_owned()];
        state.record_success(&Step::Reconcile { volume: 1, holders }, &inputs.topology, Moment::ZERO);
        assert_eq!(comparison(&mut state, &inputs), (false, false), "{rounds:?}");
    }
}

#[test]
fn a_copy_that_returns_from_the_same_snapshot_again_is_compared_again() {
    let (mut state, mut inputs, _) = after_sizes(&[[900, 900], [900, 500]]);
    let holders = vec!["1".to_owned(), "2".to_owned()];
    state.record_success(&Step::Reconcile { volume: 1, holders }, &inputs.topology, Moment::ZERO);
    for (size, expected) in [(900, (false, false)), (500, (true, true))] {
        let server = inputs.topology.servers.get_mut("2").unwrap();
        server.volumes.get_mut(&1).unwrap().size = size;
        assert_eq!(comparison(&mut state, &inputs), expected, "{size}");
    }
}

#[test]
fn writes_and_clean_restarts_cause_no_comparison() {
    let heartbeats_at_different_times = [[500, 500], [900, 500], [900, 950]].as_slice();
    let restart = [[900, 900], [900, 0], [900, 900], [950, 900]].as_slice();
    let late_heartbeat = [[500, 500], [500, 0], [500, 900], [900, 900]].as_slice();
    for rounds in [heartbeats_at_different_times, restart, late_heartbeat] {
        assert_eq!(after_sizes(rounds).2, (false, false), "{rounds:?}");
    }
}

fn copy(volume: VolumeId, from: &str, to: &str) -> Step {
    Step::Copy {
        volume,
        from: from.to_owned(),
        to: to.to_owned(),
        size: 1000,
    }
}

#[test]
fn the_audit_refuses_each_kind_of_unsafe_step() {
    let mut inputs = Inputs::of(servers(&[1, 2, 3, 4, 5], 5));
    (1..=2).for_each(|id| put(&mut inputs.topology, id, 10, &["1", "2"]));
    (3..=5).for_each(|id| put(&mut inputs.topology, id, 10, &["1", "2", "3"]));
    inputs.damage(2, "1", Damage::Torn);
    inputs.damage(3, "2", Damage::Corrupt(vec![7]));
    inputs.unverified.insert(4);
    inputs.topology.servers.get_mut("5").unwrap().shards.insert(5, 1);
    inputs.restrictions.maintenance.insert("4".to_owned());
    inputs.disks.insert("5".to_owned(), Disk::new(5500, 10_000, 50));
    let holders = |volume| inputs.topology.holders(volume);
    let unmount = |volume| Step::Quarantine {
        volume,
        holders: holders(volume),
        candidate_servers: vec!["1".to_owned()],
        protected: Vec::new(),
    };
    let replace = Step::Replace {
        volume: 1,
        server_addr: "1".to_owned(),
        from: "2".to_owned(),
        holders: holders(1),
        size: 1000,
    };
    let cases = [
        (copy(1, "1", "3"), None),
        (copy(1, "1", "2"), Some(Violation::Overwrite)),
        (replace, Some(Violation::Overwrite)),
        (copy(1, "4", "3"), Some(Violation::StaleTopology)),
        (copy(1, "1", "4"), Some(Violation::UnavailableTarget)),
        (copy(1, "1", "5"), Some(Violation::DiskSpace)),
        (copy(2, "1", "3"), Some(Violation::TornSource)),
        (unmount(1), Some(Violation::TooFewCopies)),
        (unmount(3), Some(Violation::LastIntactCopy)),
        (unmount(4), Some(Violation::LastIntactCopy)),
        (unmount(5), Some(Violation::ForeignData)),
    ];
    for (step, expected) in cases {
        assert_eq!(
            audit(&inputs.situation(), &[(step.clone(), 0)]).into_values().next(),
            expected,
            "{step}"
        );
    }
    let single = RuleChanges {
        set: [("b".to_owned(), Some(Placement::default()))].into(),
        ..RuleChanges::default()
    };
    assert_eq!(audit_rules(&policy(3, 2), &single), Err(Violation::BelowMinimum));
}

proptest! {
    #[test]
    fn every_plan_passes_the_audit(topology in any_topology(), damaged in proptest::collection::vec((1..20_u32, 1..8_u8, any::<bool>()), 0..20)) {
        let mut inputs = Inputs { policies: policy(3, 1), unverified: [1, 2].into(), ..Inputs::of(topology) };
        for (id, server, is_torn) in damaged {
            inputs.damage(id, &server.to_string(), if is_torn { Damage::Torn } else { Damage::Corrupt(vec![1]) });
        }
        inputs.restrictions = Restrictions { draining: ["2".to_owned()].into(), maintenance: ["4".to_owned()].into() };
        inputs.disks.insert("3".to_owned(), Disk::new(6500, 10_000, 50));
        let due = plan(&mut PlannerState::default(), &inputs.situation()).due;
        prop_assert_eq!(audit(&inputs.situation(), &due), BTreeMap::new());
    }
}

#[test]
fn planned_and_running_copies_together_stay_above_the_minimum_free_space() {
    let mut inputs = Inputs::of(servers(&[1, 2], 9));
    (1..=3).for_each(|id| put(&mut inputs.topology, id, 10, &["1"]));
    inputs.disks.insert("2".to_owned(), Disk::new(4500, 10_000, 20));
    inputs.running.insert(3, copy(3, "1", "2"));
    let plan = plan(&mut PlannerState::default(), &inputs.situation());
    assert_eq!(plan.due, [(copy(1, "1", "2"), 0)]);
    assert_eq!(plan.waiting, [(copy(2, "1", "2"), WaitReason::Space, None)]);
}

#[test]
fn a_drain_needs_a_server_in_the_right_rack() {
    let drain = |racks| {
        let mut topology = servers(racks, 5);
        put(&mut topology, 1, 10, &["1", "2"]);
        drain_steps(&topology, "1", &Restrictions::default()).ok()
    };
    assert_eq!(drain(&[1, 2, 1]), Some(vec![copy(1, "2", "3")]));
    assert_eq!(drain(&[1, 2, 2]), None);
}

#[test]
fn a_large_inventory_is_committed_in_small_deltas_and_then_not_at_all() {
    let (mut topology, mut memory, mut state) = (servers(&[1, 2], 5), VolumeInventory::default(), State::default());
    (1_000_000..1_012_000).for_each(|id| put(&mut topology, id, 10, &["1", "2"]));
    memory.record(&topology, Moment::ZERO);
    let fences = (1_000_000..1_002_000).map(|id| (id, UnixMillis(1 << 41))).collect();
    let known = VolumeFacts {
        highest_id: 1_012_000,
        fences: &fences,
        corrupt: &[7].into(),
        volumes: memory.volumes(),
    };
    for _ in 0..2 {
        for delta in deltas(&state, &known) {
            let text = serde_json::to_vec(&Change::Inventory(delta)).unwrap();
            assert!(text.len() <= DELTA_BYTES_MAX, "{}", text.len());
            Seaweedfs::apply(&mut state, 1, UnixMillis(0), &serde_json::from_slice(&text).unwrap()).unwrap();
        }
    }
    assert!(state.volumes == *known.volumes && state.fences == fences && state.corrupt == *known.corrupt);
    assert_eq!(deltas(&state, &known), []);
}
