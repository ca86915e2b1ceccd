//! Tests which supervisors count as reachable, and how a missing quorum is explained.

use std::collections::BTreeMap;

use quorate_model::mariadb::{ClusterSpec, Policy, VoterView};
use quorate_model::{DiskSpace, UnixMillis};

use super::*;
use crate::mariadb::machine::{Effect, Event, RaftStatus, Settings};

const START: Moment = Moment::from_micros(1_000_000_000);

fn machine() -> Machine {
    let spec = ClusterSpec {
        cluster: "lab".into(),
        name: "lab".to_owned(),
        nodes: BTreeMap::new(),
        policy: Policy::default(),
    };
    let settings = Settings {
        me: "s1".into(),
        spec,
        spec_digest: Some(String::new()),
        supervisors: 1,
        nonce: 7,
        authority: Duration::from_millis(700),
    };
    Machine::new(settings, START)
}

fn receive_view(machine: &mut Machine, now: Moment, voter: &str) {
    receive_view_with_disk(machine, now, voter, None);
}

fn receive_view_with_disk(machine: &mut Machine, now: Moment, voter: &str, disk: Option<DiskSpace>) {
    let view = VoterView {
        voter: voter.into(),
        silence: BTreeMap::new(),
        disconnected: Vec::new(),
        never_reported: BTreeMap::new(),
        disk,
        routers: None,
        recent_routers: 0,
        disk_hangs: false,
        failover_blocker: None,
        has_quorum: false,
        lacks_vote: false,
        lagging_voters: Vec::new(),
        undecodable_from: None,
        max_format: 0,
        spec_digest: None,
        cluster: "lab".into(),
    };
    machine.handle(now, Event::VoterView(view));
}

fn group(leaderless: Duration) -> Group {
    let member = |id: &str, role| MemberView {
        id: id.to_owned(),
        role,
        silent_ms: None,
        undeclared: false,
        rewound: false,
        raft: String::new(),
        api: String::new(),
    };
    let view = RaftView {
        answered_by: "s1".to_owned(),
        term: 1,
        leader: None,
        quorum_ms: None,
        quorum: false,
        applied: 1,
        members: vec![
            member("s1", MemberRole::Follower),
            member("s2", MemberRole::Leader),
            member("s3", MemberRole::Follower),
        ],
    };
    Group {
        view,
        leaderless,
        bad_disks: Vec::new(),
        last_reported_bad_disks: Vec::new(),
        only_disks_in_doubt: false,
        voteless: Vec::new(),
        lagging_voters: Vec::new(),
        blocker: None,
        peer_with_quorum: None,
        is_behind: false,
    }
}

/// Dead supervisors must not be shown as `follower`, and the forecast must not name a successor.
#[test]
fn supervisors_that_are_gone_are_unreachable_and_the_last_one_decides_nothing() {
    let mut machine = machine();
    receive_view(&mut machine, START, "s2");
    receive_view(&mut machine, START, "s3");
    let soon = START.after(Duration::from_millis(500));
    let (seen, voters) = group(Duration::ZERO).with_reachability(&machine, soon);
    assert_eq!((voters.reachable, seen.no_quorum_reason()), (3, None));

    let later = START.after(Duration::from_secs(5));
    receive_view(&mut machine, later, "s2");
    let (seen, voters) = group(Duration::ZERO).with_reachability(&machine, later);
    assert_eq!((voters.all, voters.reachable, seen.no_quorum_reason()), (3, 2, None));
    assert_eq!(seen.view.members[2].role, MemberRole::Unreachable);
    assert_eq!(seen.view.members[2].silent_ms, Some(5_000));

    let end = later.after(Duration::from_secs(3));
    let (seen, voters) = group(Duration::ZERO).with_reachability(&machine, end);
    assert_eq!((voters.all, voters.reachable, seen.view.quorum), (3, 1, false));
    assert!(seen.no_quorum_reason().unwrap().contains("missing: s2, s3"));
}

/// Such supervisors exit and restart continually, so the forecast must not name a successor.
#[test]
fn a_supervisor_with_a_full_disk_makes_no_majority() {
    let (mut machine, now) = (machine(), START.after(SILENT_AFTER));
    receive_view(&mut machine, now, "s2");
    machine.handle(now, Event::Disk(DiskSpace { size: 1000, free: 0 }));
    let (seen, _) = group(Duration::ZERO).with_reachability(&machine, now);
    assert!(seen.no_quorum_reason().unwrap().contains("s1 is full") && seen.only_disks_in_doubt);
    receive_view(&mut machine, now, "s3");
    assert_eq!(
        group(Duration::ZERO)
            .with_reachability(&machine, now)
            .0
            .no_quorum_reason(),
        None
    );
}

/// The remedy must not be a restart, after which they would exit again.
#[test]
fn supervisors_that_exited_with_a_full_disk_are_reported() {
    let mut machine = machine();
    receive_view_with_disk(&mut machine, START, "s2", Some(DiskSpace { size: 1000, free: 0 }));
    let (seen, _) = group(Duration::ZERO).with_reachability(&machine, START.after(SILENT_AFTER));
    let why = seen.no_quorum_reason().unwrap();
    assert!(why.contains("missing: s2, s3") && why.contains("s2 is full"), "{why}");
}

/// A leader without links can still commit a failover, so it must not report a lost majority.
#[test]
fn a_leader_without_links_reports_that_and_not_a_lost_majority() {
    let (mut machine, now) = (machine(), START.after(SILENT_AFTER));
    machine.handle(now, Event::Leadership { leading: true, term: 1 });
    machine.handle(now, Event::QuorumAcked { age: Duration::ZERO });
    let mut group = group(Duration::ZERO);
    group.view.leader = Some("s1".to_owned());
    let why = |now| {
        group
            .clone()
            .with_reachability(&machine, now)
            .0
            .no_quorum_reason()
            .unwrap()
    };
    assert!(why(now).contains("no link from s2, s3"), "{}", why(now));
    assert!(why(now.after(SILENT_AFTER)).starts_with("no majority"));
}

#[test]
fn a_majority_without_a_leader_decides_nothing_either() {
    let mut machine = machine();
    receive_view(&mut machine, START, "s2");
    receive_view(&mut machine, START, "s3");
    let (seen, _) = group(Duration::from_secs(3)).with_reachability(&machine, START);
    assert!(seen.no_quorum_reason().unwrap().contains("have no leader"));
    let (seen, _) = group(Duration::from_millis(300)).with_reachability(&machine, START);
    assert_eq!(seen.no_quorum_reason(), None, "an election takes a moment");
}

/// A starved group elects leaders that never commit an entry. Their forecasts must not name a successor.
#[test]
fn a_leader_has_no_quorum_before_its_first_acknowledgement() {
    let mut machine = machine();
    receive_view(&mut machine, START, "s2");
    let mut elected = group(Duration::ZERO);
    elected.view.members[0].role = MemberRole::Leader;
    elected.view.members[1].role = MemberRole::Follower;
    assert!(!elected.clone().with_reachability(&machine, START).0.view.quorum);
    machine.handle(START, Event::Leadership { leading: true, term: 1 });
    // It refuses requests until its first acknowledgement.
    assert!(!elected.clone().with_reachability(&machine, START).0.view.quorum);
    machine.handle(START, Event::QuorumAcked { age: Duration::ZERO });
    assert!(elected.with_reachability(&machine, START).0.view.quorum);
}

/// If the network passes only small packets, the cause must be reported, and the forecast must not name a successor.
#[test]
fn a_leader_that_commits_nothing_reports_it_and_so_do_its_followers() {
    let mut leader = machine();
    leader.handle(START, Event::Leadership { leading: true, term: 1 });
    let mut after = |seconds| {
        let now = START.after(Duration::from_secs(seconds));
        receive_view(&mut leader, now, "s2");
        // It proposes the declaration at once.
        leader.handle(now, Event::QuorumAcked { age: Duration::ZERO });
        let mut follower = machine();
        let view = VoterView {
            voter: "s2".into(),
            ..sent_view(&mut leader, now)
        };
        follower.handle(now, Event::VoterView(view));
        [&leader, &follower].map(|machine| {
            group(Duration::ZERO)
                .with_reachability(machine, now)
                .0
                .no_quorum_reason()
        })
    };
    assert_eq!(after(0), [None, None]);
    for why in after(4) {
        assert!(why.unwrap().contains("has not been committed"));
    }
}

/// A supervisor that is cut off from the leader only must not claim that no failover is possible: the other two can
/// perform one.
#[test]
fn a_supervisor_without_a_leader_trusts_one_that_has_a_quorum() {
    let (mut other, mut apart) = (machine(), machine());
    let raft_status = RaftStatus {
        has_quorum: true,
        has_vote: true,
        lagging_voters: Vec::new(),
    };
    let view = VoterView {
        voter: "s3".into(),
        ..view_among(other.handle(START, Event::RaftStatusChanged(raft_status)))
    };
    apart.handle(START, Event::VoterView(view));
    let why = |now| {
        group(SILENT_AFTER)
            .with_reachability(&apart, now)
            .0
            .no_quorum_reason()
            .unwrap()
    };
    assert!(why(START).contains("but s3 is"), "{}", why(START));
    assert!(why(START.after(SILENT_AFTER)).starts_with("no majority"));
}

/// The view that a supervisor sends to the others at a tick.
fn sent_view(machine: &mut Machine, now: Moment) -> VoterView {
    view_among(machine.handle(now, Event::Tick { unix: UnixMillis(0) }))
}

fn view_among(effects: Vec<Effect>) -> VoterView {
    let view = effects.into_iter().find_map(|effect| match effect {
        Effect::View(view) => Some(view),
        _ => None,
    });
    view.unwrap()
}

/// If it were shown as a `follower` at once, an operator might wipe the next disk and lose the group.
#[test]
fn a_supervisor_that_started_without_its_log_is_a_learner() {
    let (mut wiped, mut survivor) = (machine(), machine());
    let now = START.after(SILENT_AFTER);
    let view = VoterView {
        voter: "s3".into(),
        ..sent_view(&mut wiped, now)
    };
    survivor.handle(now, Event::VoterView(view));
    let (seen, voters) = group(Duration::ZERO).with_reachability(&survivor, now);
    assert_eq!((seen.view.members[2].role, voters.reachable), (MemberRole::Learner, 1));
    let why = seen.no_quorum_reason().unwrap();
    assert!(
        why.contains("s3 started without a log") && why.contains("bring back s2"),
        "{why}"
    );
}

/// A voter must not be shown as a learner after each start.
#[test]
fn a_vote_is_reported_at_once_and_only_once() {
    let mut started = machine();
    assert!(sent_view(&mut started, START).lacks_vote);
    let votes = Event::RaftStatusChanged(RaftStatus {
        has_vote: true,
        ..RaftStatus::default()
    });
    assert!(!view_among(started.handle(START, votes.clone())).lacks_vote);
    assert!(started.handle(START, votes).is_empty());
}
