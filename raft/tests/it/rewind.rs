//! A supervisor is restored from an old copy of its disk.

use std::fs;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use quorate_raft::{Formation, RaftId, is_rejoin_pending};

use crate::lab::Lab;

fn id(lab: &Lab, host: usize) -> RaftId {
    lab.node(host).identity().unwrap().node_id
}

fn formation(lab: &Lab, host: usize) -> Formation {
    lab.node(host).formation().borrow().clone()
}

/// Stops a follower, copies its disk, and lets it run on. Returns the follower and the copy.
fn copy_a_follower(lab: &mut Lab) -> (usize, PathBuf) {
    lab.write("one");
    let host = (lab.leader() + 1) % 3;
    lab.stop(host);
    let copy = lab.spare_dir("copy");
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(&lab.hosts[host].data_dir).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    lab.start(host);
    (host, copy)
}

/// Commits an entry, and stops `host` once the leader has recorded that it holds the entry.
fn acknowledge_and_stop(lab: &mut Lab, host: usize) {
    let written = lab.write("two");
    lab.until("the entry is acknowledged", |lab| {
        let (leader, id) = (lab.leader(), id(lab, host));
        let matched = lab.node(leader).metrics().unwrap().matched;
        if leader == host {
            drop(lab.on(host, lab.node(host).step_down()));
        }
        leader != host && matched.get(&id).is_some_and(|it| *it >= Some(written))
    });
    lab.stop(host);
}

fn restore(lab: &mut Lab, host: usize, copy: PathBuf) {
    lab.wipe(host);
    fs::rename(copy, &lab.hosts[host].data_dir).unwrap();
    lab.start(host);
}

/// Scenario: A follower returns from a VM snapshot, and then the leader is lost.
#[test]
fn a_rewound_follower_rejoins_under_a_new_id() {
    let mut lab = Lab::formed_with(quorate_raft::Profile::Tolerant);
    let (host, copy) = copy_a_follower(&mut lab);
    let old_id = id(&lab, host);
    acknowledge_and_stop(&mut lab, host);
    restore(&mut lab, host, copy);
    lab.until("it stops to rejoin", |lab| {
        formation(lab, host) == Formation::RejoinPending
    });
    assert!(is_rejoin_pending(&lab.hosts[host].data_dir));

    lab.stop(host);
    lab.start(host);
    lab.until("it is a member again", |lab| formation(lab, host) == Formation::Member);
    assert!(id(&lab, host) > old_id);
    assert!(lab.hosts[host].data_dir.join("rewound-1/log").exists());
    lab.until("three vote", |lab| lab.voters() == ["s1", "s2", "s3"]);
    lab.write("three");
    lab.crash((host + 2) % 3);
    let last = lab.write("four");
    lab.until_applied(host, last);
    assert_eq!(lab.keys(host), ["one", "two", "three", "four"]);
}

/// Scenario: Only the leader and the rewound follower have stored an entry, and the leader is lost.
#[test]
fn a_rewound_follower_keeps_its_log_without_a_quorum_and_elects_no_stale_leader() {
    let mut lab = Lab::formed_with(quorate_raft::Profile::Tolerant);
    let (host, copy) = copy_a_follower(&mut lab);
    let old_id = id(&lab, host);
    let (leader, stale) = ((host + 2) % 3, (host + 1) % 3);
    lab.stop(stale);
    acknowledge_and_stop(&mut lab, host);
    restore(&mut lab, host, copy);
    lab.until("both know that it is rewound", |lab| {
        matches!(formation(lab, host), Formation::Rewound { .. })
            && lab.node(leader).metrics().unwrap().rewound.contains(&old_id)
    });
    assert!(!is_rejoin_pending(&lab.hosts[host].data_dir));

    lab.crash(leader);
    lab.start(stale);
    sleep(Duration::from_secs(5));
    for host in [host, stale] {
        assert_eq!(lab.node(host).quorum_acked_age(), None, "a leader that lacks `two`");
    }

    // The entry's only holder gets the rewound follower's vote, and sends it the log in its new term.
    lab.stop(stale);
    lab.start(leader);
    let last = lab.write("three");
    lab.until_applied(host, last);
    assert_eq!(lab.keys(host), ["one", "two", "three"]);
}

/// Scenario: A follower crashes and falls behind again and again, and leaders change, which causes log conflicts.
#[test]
fn a_follower_that_restarts_or_lags_keeps_its_id() {
    let mut lab = Lab::formed();
    lab.snapshot_every = 16;
    for round in 0..6 {
        let host = round % 3;
        lab.crash(host);
        for at in 0..round * 4 {
            lab.write(&format!("{round}.{at}"));
        }
        let leader = lab.leader();
        drop(lab.on(leader, lab.node(leader).step_down()));
        lab.start(host);
        let written = lab.write(&format!("{round}"));
        lab.until_applied(host, written);
        sleep(Duration::from_millis(300));
    }
    for (host, first_id) in (0..3).zip(1..) {
        assert_eq!((id(&lab, host), formation(&lab, host)), (first_id, Formation::Member));
        assert!(lab.node(host).metrics().unwrap().rewound.is_empty());
    }
}
