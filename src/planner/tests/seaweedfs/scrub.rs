//! Which copies are read before all others.

use quorate_planner::seaweedfs::{CheckDepth, ScrubState};

use super::*;

#[test]
fn copies_that_stay_when_another_is_quarantined_are_scrubbed_first_and_once() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2", "3"]);
    put(&mut topology, 2, 10, &["1", "2"]);
    let mut scrub = ScrubState::default();
    let read = |scrub: &mut ScrubState| {
        let due = scrub.due(&topology, CheckDepth::Objects, Moment::ZERO);
        let urgent = due.iter().filter(|check| check.is_urgent);
        let urgent: Vec<_> = urgent
            .map(|check| format!("{} at {}", check.volume, check.at))
            .collect();
        due.into_iter()
            .for_each(|check| scrub.record(check, None, Moment::ZERO));
        urgent
    };
    let quarantine = |gone: &[&str]| Step::Quarantine {
        volume: 1,
        holders: topology.holders(1),
        candidate_servers: gone.iter().map(ToString::to_string).collect(),
        protected: Vec::new(),
    };
    assert!(read(&mut scrub).is_empty());
    scrub.record_repair(&quarantine(&[]));
    assert!(read(&mut scrub).is_empty());
    scrub.record_repair(&quarantine(&["2"]));
    assert_eq!(read(&mut scrub), ["1 at 1", "1 at 3"]);
    assert!(scrub.due(&topology, CheckDepth::Objects, Moment::ZERO).is_empty());
}
