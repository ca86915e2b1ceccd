//! A supervisor is replaced by one with a new name.

use quorate_raft::{Formation, RemovalError};

use crate::lab::Lab;
use crate::pki::SUPERVISOR;

const S3: usize = 2;

/// Starts or restarts a host with s4 in place of s3 among its peers.
fn start_without_s3(lab: &mut Lab, host: usize) {
    lab.stop(host);
    let mut config = lab.config(host);
    config.peers.remove(S3);
    let tls = lab.authority.tls(SUPERVISOR);
    lab.start_with(host, &config, &tls).unwrap();
}

/// Transfers the leadership to s1.
fn lead_with_s1(lab: &Lab) {
    lab.until("s1 leads", |lab| {
        let leader = lab.leader();
        leader == 0 || lab.on(leader, lab.node(leader).transfer_leadership(1)).is_ok()
    });
}

/// Scenario: A dead supervisor is replaced under a new name, while one survivor still has the old configuration.
#[test]
fn a_new_name_takes_the_place_of_a_dead_voter_once_all_peers_agree() {
    let mut lab = Lab::formed();
    lab.write("one");
    lab.crash(S3);
    let s4 = lab.add_host("s4");
    start_without_s3(&mut lab, 0);
    start_without_s3(&mut lab, s4);
    lab.until("the admission waits for s2", |lab| {
        lead_with_s1(lab);
        let refusal = RemovalError::PeersDiffer("s2".to_owned()).to_string();
        matches!(&*lab.node(s4).formation().borrow(), Formation::Joining { detail, .. } if detail.contains(&refusal))
    });
    assert_eq!(lab.voters(), ["s1", "s2", "s3"]);

    start_without_s3(&mut lab, 1);
    lab.until("s4 has replaced s3", |lab| {
        *lab.node(s4).formation().borrow() == Formation::Member && lab.voters() == ["s1", "s2", "s4"]
    });
    lab.write("two");
    lab.crash(0);
    let last = lab.write("three");
    lab.until_applied(s4, last);
    assert_eq!(lab.keys(s4), ["one", "two", "three"]);
}

/// Scenario: A supervisor is deleted from the others' configuration, and keeps running while its successor joins.
#[test]
fn a_running_voter_is_not_removed() {
    let mut lab = Lab::formed();
    lab.write("one");
    let s4 = lab.add_host("s4");
    for host in [0, 1, s4] {
        start_without_s3(&mut lab, host);
    }
    lab.until("four vote", |lab| {
        lead_with_s1(lab);
        lab.voters() == ["s1", "s2", "s3", "s4"]
    });
    lab.until("the removal is refused", |lab| {
        lead_with_s1(lab);
        lab.on(0, lab.node(0).check_removal("s3")) == Err(RemovalError::Alive("s3".to_owned()))
    });
}
