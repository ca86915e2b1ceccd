//! Supervisors of different versions.

use std::time::Duration;

use quorate_model::{Change, FORMAT, VoterView};

use super::rig::{Rig, proposed};
use crate::machine::Event;

/// The last supervisor is upgraded, and a few seconds later somebody finds a fault in the new version and goes back.
#[test]
fn what_is_new_is_written_once_all_have_understood_it_for_a_while() {
    let mut rig = Rig::restarted_with(|settings| {
        settings.supervisors = 3;
        settings.upgrade_patience = Duration::from_secs(10);
    });
    rig.feed(Event::Leadership { leading: true, term: 5 });
    let mut is_raised = |understood: [u32; 2], seconds: u64| {
        let mut effects = Vec::new();
        for _ in 0..seconds {
            for (voter, understands) in ["s2", "s3"].into_iter().zip(understood) {
                effects.extend(rig.feed(Event::VoterView(VoterView {
                    voter: voter.into(),
                    cluster: "lab".into(),
                    silence: [].into(),
                    disconnected: Vec::new(),
                    unheard: [].into(),
                    disk: None,
                    routers: None,
                    disk_hangs: false,
                    hindrance: None,
                    has_quorum: false,
                    lacks_vote: false,
                    stragglers: Vec::new(),
                    outdated: None,
                    understands,
                    declares: None,
                })));
            }
            effects.extend(rig.run(Duration::from_secs(1), &["m1", "m2", "m3"]));
        }
        let proposed = proposed(&effects);
        proposed
            .iter()
            .any(|it| it.change == Change::FormatRaised { format: FORMAT })
    };
    assert!(!is_raised([0, FORMAT], 20), "s2 is not upgraded");
    assert!(!is_raised([FORMAT, FORMAT], 8));
    assert!(!is_raised([FORMAT, 0], 1), "s3 went back");
    assert!(!is_raised([FORMAT, FORMAT], 8), "the time counts anew");
    assert!(is_raised([FORMAT, FORMAT], 4));
}
