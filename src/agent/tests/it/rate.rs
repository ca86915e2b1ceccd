//! How quickly a data directory is copied, beside the same programs with nothing in between. A benchmark:
//! `TMPDIR=/var/tmp QUORATE_COPY_MIB=1024 cargo test --release -p quorate-agent --test it rate -- --ignored --nocapture`
//! Without `TMPDIR` it measures tmpfs instead of a disk.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_model::mariadb::{GtidSet, RebuildStep, Task};
use tokio::time::Instant;

use crate::support::{Cluster, observation};

const ROW_BYTES: u64 = 400;
const POLL: Duration = Duration::from_millis(5);
const LIMIT: Duration = Duration::from_secs(900);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a benchmark, and needs room for three copies"]
async fn the_cost_of_a_copy_between_agents() {
    let cluster = filled().await;
    let (plain, packed) = (alone(&cluster, false), alone(&cluster, true));
    let task = Task::Rebuild {
        operation: "op".into(),
        source: "m1".into(),
        source_door: cluster.proxy_address("m1"),
    };
    // A node leaves the ack set before it is rebuilt: commits would wait for it, and the backup for them.
    let serve = Task::Serve {
        ack_set: BTreeSet::new(),
        routers: ["r1".into()].into(),
    };
    cluster
        .supervisor
        .order_as("m1", 1, serve, |order| order.unprotected = true)
        .await;
    cluster.supervisor.order("m2", 1, task).await;
    let at = async |step: RebuildStep| {
        until(&cluster, "m2", |report| {
            report.rebuild.as_ref().is_some_and(|rebuild| rebuild.step >= step)
        })
        .await;
        Instant::now()
    };
    let began = at(RebuildStep::Copying).await;
    let copied = at(RebuildStep::Preparing).await;
    let bytes = cluster.supervisor.last("m2").unwrap().rebuild.unwrap().copied;
    let prepared = at(RebuildStep::Installing).await;
    until(&cluster, "m2", |report| report.rebuild.is_none() && report.vouch).await;
    let placed = Instant::now();
    cluster.follow("m2", 1, "m1").await;
    let position = observation(&cluster.supervisor.last("m1").unwrap()).unwrap().binlog_pos;
    until(&cluster, "m2", |report| {
        observation(report).is_some_and(|observed| observed.applied.covers(&position))
    })
    .await;
    let rate = |took: Duration| bytes as f64 / took.as_secs_f64() / 1048576.0;
    println!(
        "{{\"mib\": {}, \"alone_mib_s\": {:.0}, \"alone_lz4_mib_s\": {:.0}, \"agents_mib_s\": {:.0}, \"share\": {:.2}, \
         \"share_of_lz4\": {:.2}, \"prepare_s\": {:.1}, \"place_s\": {:.1}, \"catch_up_s\": {:.1}}}",
        bytes / 1048576,
        rate(plain),
        rate(packed),
        rate(copied - began),
        plain.as_secs_f64() / (copied - began).as_secs_f64(),
        packed.as_secs_f64() / (copied - began).as_secs_f64(),
        (prepared - copied).as_secs_f64(),
        (placed - prepared).as_secs_f64(),
        placed.elapsed().as_secs_f64(),
    );
}

/// `mariabackup | mbstream`, with the same compression in between or none.
fn alone(cluster: &Cluster, packed: bool) -> Duration {
    let home = cluster.home.path();
    let socket = cluster.agents["m1"].config.server.home.join("mariadbd.sock");
    let options = home.join("backup.cnf");
    let text = format!(
        "[mariabackup]\nuser=quorate_agent\npassword=agent-secret\nsocket={}\n",
        socket.display()
    );
    std::fs::write(&options, text).unwrap();
    let script = format!(
        "set -e -o pipefail; cd {}; rm -rf alone; mkdir -p alone/to alone/tmp; \
         mariabackup --defaults-file={} --backup --stream=mbstream --log-copy-interval=10 --target-dir=alone/tmp 2>/dev/null \
         {} | mbstream -x -C alone/to; rm -rf alone",
        home.display(),
        options.display(),
        if packed { "| lz4 -1 -c | lz4 -d -c" } else { "" }
    );
    let start = Instant::now();
    assert!(Command::new("bash").args(["-c", &script]).status().unwrap().success());
    start.elapsed()
}

async fn until(cluster: &Cluster, node: &str, holds: impl Fn(&quorate_model::mariadb::AgentReport) -> bool) {
    let waiting = async {
        loop {
            let report = cluster.supervisor.last(node);
            let failure = report
                .as_ref()
                .and_then(|report| report.rebuild.as_ref()?.error.clone());
            assert_eq!(failure, None, "the copy began again");
            if report.is_some_and(|report| holds(&report)) {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::time::timeout(LIMIT, waiting).await.unwrap();
}

/// A primary with `QUORATE_COPY_MIB` of data, and a replica.
async fn filled() -> Cluster {
    let mib: u64 = std::env::var("QUORATE_COPY_MIB").map_or(200, |text| text.parse().unwrap());
    let mut cluster = Cluster::gated(&[]).await;
    for (id, node) in [(1, "m1"), (2, "m2")] {
        let mut config = cluster.config(node, id);
        config.rebuild.bandwidth_mib = 0;
        config.server.sizes.binlog_mib = Some(1024);
        cluster.start(config);
    }
    for node in ["m1", "m2"] {
        until(&cluster, node, |report| report.vouch).await;
    }
    cluster.promote("m1", 1, &["m2"], &GtidSet::new()).await;
    cluster.follow("m2", 1, "m1").await;
    until(&cluster, "m2", |report| {
        observation(report).is_some_and(|observed| observed.applier_running)
    })
    .await;
    cluster.open_under("m1", 1, &["m2"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    for statement in [
        "CREATE DATABASE app",
        "USE app",
        "CREATE TABLE big (id INT PRIMARY KEY, a VARCHAR(400))",
    ] {
        app.query_drop(statement).await.unwrap();
    }
    let (rows, step) = (mib * 1024 * 1024 / ROW_BYTES, 50_000);
    for from in (1..=rows).step_by(usize::try_from(step).unwrap()) {
        let to = from + step - 1;
        let text = "CONCAT(SHA2(seq, 512), REPEAT(' some words that repeat', 10), MD5(seq))";
        let insert = format!("INSERT INTO big SELECT seq, {text} FROM seq_{from}_to_{to}");
        app.query_drop(insert).await.unwrap();
    }
    cluster
}
