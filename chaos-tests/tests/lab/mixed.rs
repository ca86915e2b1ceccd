//! Two major versions of MariaDB in one tier: this machine's, and the newer one in the folder that `scripts/debian13.sh` makes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::nemesis;
use quorate_chaos::workloads::SetWorkload;

use super::{Alone, RECOVERY};

/// What an operator does: stop the agent, upgrade the packages, start it.
async fn upgrade(alone: &Alone, node: &str) {
    let lab = &alone.lab;
    let program = lab.dir().join("mariadbd-13");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/debian13.sh");
    let text = format!("#!/bin/sh\nexec '{}' exec mariadbd \"$@\"\n", script.display());
    fs::write(&program, text).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let path = lab.dir().join(format!("conf/{node}.yaml"));
    let conf = fs::read_to_string(&path).unwrap();
    let newer = conf.replacen("server:\n", &format!("server:\n  mariadbd: {}\n", program.display()), 1);
    assert_ne!(conf, newer, "{conf}");
    fs::write(&path, newer).unwrap();
    let before = version(alone, node).await.unwrap();
    nemesis::kill_agent(lab, node).unwrap();
    let mut upgraded = false;
    for _ in 0..RECOVERY.as_secs() {
        upgraded = version(alone, node).await.is_some_and(|now| now != before);
        if upgraded {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert!(upgraded, "{node} still runs {before}");
}

async fn version(alone: &Alone, node: &str) -> Option<String> {
    let info = alone.lab.info().unwrap();
    let admin = &info.accounts["admin"];
    let options = OptsBuilder::default()
        .socket(info.node(node).unwrap().socket.to_str())
        .user(Some(&admin.user))
        .pass(Some(&admin.password));
    let mut conn = Conn::new(options).await.ok()?;
    conn.query_first("SELECT VERSION()").await.ok()?
}

/// Scenario: A tier is upgraded from one major version of MariaDB to the next, node by node, and the primary crashes meanwhile.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the folder that scripts/debian13.sh makes: `make debian13` runs it"]
async fn a_tier_is_upgraded_node_by_node_under_load_and_loses_nothing() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let workload = SetWorkload::start(&alone.options(), 2, 1);
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let first = before.ack_set.first().unwrap().clone();

    upgrade(&alone, &first).await;
    lab.wait_healthy(RECOVERY).unwrap();
    nemesis::kill_server(lab, before.primary.as_ref().unwrap()).unwrap();
    let older_leads = |status: &quorate_chaos::lab::ClusterStatus| {
        status.epoch > before.epoch && status.is_whole() && status.primary.as_ref() != Some(&first)
    };
    let status = lab
        .wait("one of the older servers as primary", RECOVERY, older_leads)
        .unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();

    let second = status.ack_set.iter().find(|node| **node != first).unwrap();
    upgrade(&alone, second).await;
    lab.wait_healthy(RECOVERY).unwrap();
    lab.must(&["switchover", "--why", "upgrade"]).unwrap();
    let last = status.primary.as_ref().unwrap();
    lab.await_output(&["status", "--verbose"], &format!("upgrade {last}"), RECOVERY)
        .unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    upgrade(&alone, last).await;
    lab.wait_healthy(RECOVERY).unwrap();

    workload.wait_for(50, RECOVERY).await.unwrap();
    let history = workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&alone.options()).await.unwrap());
    assert!(loss.lost.is_empty() && loss.phantoms.is_empty(), "{loss:?}");
}
