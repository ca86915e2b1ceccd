//! Tests of the format negotiation.

use quorate_model::FORMAT;
use quorate_model::mariadb::{ClusterSpec, Policy, State};

use super::*;
use crate::runner::ProposalOutcome;

struct Rig {
    machine: TierMachine,
    tier: Tier,
    now: Moment,
}

impl Rig {
    /// The leader of three supervisors, with a rollback window of ten seconds.
    fn leading(tier: Tier) -> Self {
        let now = Moment::from_micros(1_000_000);
        let settings = Settings {
            me: "s1".into(),
            supervisors: 3,
            nonce: 1,
            authority: Duration::from_millis(600),
        };
        let mut machine = TierMachine::new(settings, Duration::from_secs(10), now);
        machine.applied(Arc::new(tier.clone()));
        machine.handle(now, Event::Leadership { leading: true, term: 1 });
        Self { machine, tier, now }
    }

    /// The tier's format after the peers have supported these formats for so long.
    fn run(&mut self, supported: &[u32], seconds: u64) -> u32 {
        for _ in 0..seconds {
            self.now = self.now.after(Duration::from_secs(1));
            for (voter, &max_format) in ["s2", "s3"].into_iter().zip(supported) {
                let view = VoterView {
                    voter: voter.into(),
                    max_format,
                    ..self.machine.own_view(self.now)
                };
                self.machine.handle(self.now, Event::VoterView(view));
            }
            for effect in self
                .machine
                .handle(self.now, Event::QuorumAcked { age: Duration::ZERO })
            {
                if let Effect::Propose(command) = effect {
                    let outcome = ProposalOutcome::Replied(self.tier.apply(self.tier.index + 1, &command));
                    self.machine.applied(Arc::new(self.tier.clone()));
                    self.machine.handle(
                        self.now,
                        Event::ProposalDone {
                            key: command.key,
                            outcome,
                        },
                    );
                }
            }
        }
        self.tier.format
    }
}

fn with_mariadb() -> Tier {
    let spec = ClusterSpec {
        cluster: "main".into(),
        name: "main".to_owned(),
        nodes: BTreeMap::new(),
        policy: Policy::default(),
    };
    Tier::from_single_cluster(State {
        spec: Some(spec),
        ..State::default()
    })
}

#[test]
fn an_upgraded_tier_keeps_its_rollback_window() {
    let mut rig = Rig::leading(with_mariadb());
    assert!(!rig.machine.is_bootstrapping(rig.now));
    assert_eq!(rig.run(&[2, FORMAT], 20), 0, "s2 is not upgraded");
    assert_eq!(rig.tier.mariadb(&"main".into()).unwrap().format, 2);
    assert_eq!(rig.run(&[FORMAT, FORMAT], 8), 0);
    assert_eq!(rig.run(&[FORMAT, 2], 1), 0, "s3 was rolled back");
    assert_eq!(rig.run(&[FORMAT, FORMAT], 8), 0, "the window restarts");
    assert_eq!(rig.run(&[FORMAT, FORMAT], 4), FORMAT);
}

#[test]
fn a_new_tier_starts_at_the_newest_format() {
    let mut rig = Rig::leading(Tier::default());
    assert!(rig.machine.is_bootstrapping(rig.now));
    assert_eq!(rig.run(&[FORMAT, FORMAT], 1), FORMAT);
    assert!(!rig.machine.is_bootstrapping(rig.now));
}

#[test]
fn a_late_supervisor_delays_neither_the_clusters_nor_the_format() {
    let mut rig = Rig::leading(Tier::default());
    assert_eq!(rig.run(&[FORMAT], 3), 0);
    assert!(!rig.machine.is_bootstrapping(rig.now));
    rig.tier = with_mariadb();
    rig.machine.applied(Arc::new(rig.tier.clone()));
    assert_eq!(rig.run(&[FORMAT, FORMAT], 1), FORMAT);
}

#[test]
fn a_tier_created_with_an_older_supervisor_has_a_rollback_window() {
    let mut rig = Rig::leading(Tier::default());
    assert_eq!(rig.run(&[FORMAT, 2], 1), 0);
    assert!(!rig.machine.is_bootstrapping(rig.now));
    assert_eq!(rig.run(&[FORMAT, FORMAT], 8), 0);
}
