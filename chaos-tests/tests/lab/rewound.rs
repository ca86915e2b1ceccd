//! A node that returns from an old snapshot does not vouch for the writes that it has lost.

use std::fs;
use std::path::Path;
use std::process::Command;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::ClusterStatus;
use quorate_chaos::nemesis;

use super::RECOVERY;
use super::rebuild::under_load;

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").arg(from).arg(to).status().unwrap();
    assert!(status.success(), "copying {}", from.display());
}

fn sequence_number(gtid: &str) -> u64 {
    gtid.rsplit('-').next().unwrap().parse().unwrap()
}

/// Scenario: The primary and the only ack set member are lost, and the member returns from an old snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_from_an_old_snapshot_is_promoted_only_with_accepted_loss() {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    let ([member, away], Some(primary)) = (&before.ack_set[..], &before.primary) else {
        panic!("{before:?}")
    };
    nemesis::freeze(lab, away).unwrap();
    let only = |status: &ClusterStatus| status.ack_set == [member.clone()];
    lab.wait("one to acknowledge", RECOVERY, only).unwrap();

    let (home, snapshot) = (lab.dir().join("data").join(member), lab.dir().join("snapshot"));
    nemesis::freeze(lab, member).unwrap();
    copy(&home, &snapshot);
    nemesis::thaw(lab, member).unwrap();
    workload.wait_for(200, RECOVERY).await.unwrap();
    // These writes can take less time than one report, and only what a supervisor has seen is protected.
    let mut session = Conn::new(alone.options()).await.unwrap();
    let written: Option<String> = session.query_first("SELECT @@gtid_current_pos").await.unwrap();
    let written = sequence_number(&written.unwrap());
    drop(session);
    let has_reported = |status: &ClusterStatus| {
        let mut nodes = status.nodes.iter();
        nodes.any(|node| node.id == *member && sequence_number(&node.gtid) >= written)
    };
    lab.wait("the member to report them", RECOVERY, has_reported).unwrap();

    nemesis::freeze(lab, member).unwrap();
    nemesis::freeze(lab, primary).unwrap();
    // What waits in its sockets goes with it.
    nemesis::kill_agent(lab, away).unwrap();
    lab.await_output(&["doctor"], "--accept-loss", RECOVERY).unwrap();
    fs::rename(&home, lab.dir().join("lost")).unwrap();
    fs::rename(&snapshot, &home).unwrap();
    nemesis::kill_agent(lab, member).unwrap();

    let is_decided = |status: &ClusterStatus| {
        let explanation = lab.run(&["explain"]).unwrap().stdout;
        let is_explained = String::from_utf8_lossy(&explanation).contains(&format!("{member} had 0-"));
        is_explained || (status.epoch > before.epoch && status.phase == "open")
    };
    let status = lab.wait("the member's return", RECOVERY, is_decided).unwrap();
    assert_ne!(status.phase, "open", "acknowledged writes are lost: {status:?}");
    lab.await_output(&["doctor"], "node.rewound", RECOVERY).unwrap();

    for node in [member, primary] {
        lab.must(&["rebuild", node, "--accept-loss", "--why", "only the snapshot is left"])
            .unwrap();
    }
    workload.wait_for(50, RECOVERY).await.unwrap();
    let both = |status: &ClusterStatus| status.phase == "open" && status.ack_set.len() == 1;
    let after = lab.wait("a replica to acknowledge", RECOVERY, both).unwrap();
    assert_ne!(after.primary, before.primary);
    workload.finish().await.unwrap();
}
