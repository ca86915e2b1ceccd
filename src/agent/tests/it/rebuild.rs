//! Nodes whose data directory is replaced by a copy of another node's, while clients keep writing.

use std::fs;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};
use quorate_model::mariadb::{AgentReport, GtidSet, RebuildStep, ServerState, Task};
use quorate_testkit::require_root;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::process::Process;
use crate::support::{Cluster, kill, observation, timed};

/// Generous, because the machine is shared.
const REBUILD_MAX: Duration = Duration::from_secs(400);
const POLL: Duration = Duration::from_millis(20);

/// A client that inserts one row after the other.
struct Writer {
    stop: CancellationToken,
    task: JoinHandle<Vec<u64>>,
}

impl Writer {
    async fn start(cluster: &Cluster, primary: &str, epoch: u64, first: u64) -> Self {
        let port = cluster.port(primary, epoch).await;
        let mut client = port.app().await.unwrap();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = TaskTracker::new().spawn(async move {
            let _port = port;
            let mut acknowledged = Vec::new();
            for id in first.. {
                if stopped.is_cancelled()
                    || client
                        .query_drop(format!("INSERT INTO app.t VALUES ({id})"))
                        .await
                        .is_err()
                {
                    break;
                }
                acknowledged.push(id);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            acknowledged
        });
        Self { stop, task }
    }

    /// Returns the acknowledged writes.
    async fn stop(self) -> Vec<u64> {
        self.stop.cancel();
        self.task.await.unwrap()
    }
}

/// Bypasses the proxy, because on a loaded machine the lease could expire during so long a statement. Keys are
/// ascending: in random order each would read and write a page, which takes half a minute per node on a slow disk.
async fn fill(cluster: &Cluster) {
    let mut app = cluster.admin("m1").await;
    for statement in [
        "USE app",
        "CREATE TABLE app.big (id INT PRIMARY KEY, a VARCHAR(200), KEY (a))",
        "INSERT INTO app.big SELECT seq, CONCAT(LPAD(seq, 5, '0'), SHA2(seq, 512), MD5(seq)) FROM seq_1_to_60000",
    ] {
        app.query_drop(statement).await.unwrap();
    }
}

async fn order(cluster: &Cluster, node: &str, epoch: u64, operation: &str, source: &str) {
    let task = Task::Rebuild {
        operation: operation.into(),
        source: source.into(),
        source_door: cluster.proxy_address(source),
    };
    cluster.supervisor.order(node, epoch, task).await;
}

async fn seen<T>(cluster: &Cluster, node: &str, what: &str, holds: impl Fn(&AgentReport) -> Option<T>) -> T {
    let waiting = async {
        loop {
            if let Some(found) = cluster.supervisor.last(node).as_ref().and_then(&holds) {
                return found;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    match tokio::time::timeout(REBUILD_MAX, waiting).await {
        Ok(found) => found,
        Err(_) => panic!(
            "{node}: timed out waiting for: {what}; {:#?}",
            cluster.supervisor.last(node)
        ),
    }
}

/// Whether the copy is running and has received this much.
async fn midway(cluster: &Cluster, node: &str, source: &str) {
    let copying = |report: &AgentReport| {
        let rebuild = report.rebuild.as_ref()?;
        let midway = rebuild.step == RebuildStep::Copying && rebuild.copied > 5_000_000 && rebuild.total > 0;
        (midway && rebuild.source == source.into()).then_some(())
    };
    seen(cluster, node, "copies", copying).await;
}

async fn rebuilt(cluster: &Cluster, node: &str, operation: &str) -> AgentReport {
    let wanted = quorate_model::Incarnation::new(format!("{node}-{operation}"));
    let done = |report: &AgentReport| (report.incarnation == wanted && report.vouch).then(|| report.clone());
    let what = format!("{node}: Rebuild ordered → a new server vouches");
    timed(&what, seen(cluster, node, "is rebuilt", done)).await
}

/// Replicates, and every table is the primary's.
async fn same_data(cluster: &Cluster, primary: &str, node: &str) {
    // Query the server, because the last report is older than the last writes.
    let mut admin = cluster.admin(primary).await;
    let position: Option<String> = admin.query_first("SELECT @@GLOBAL.gtid_binlog_pos").await.unwrap();
    let position: GtidSet = position.unwrap().parse().unwrap();
    let position = position.split_local().0;
    let there = |report: &AgentReport| {
        observation(report)
            .filter(|observed| observed.applied.covers(&position))
            .map(|_| ())
    };
    timed(&format!("{node}: catches up"), seen(cluster, node, "catches up", there)).await;
    let sums = async |node: &str| -> Vec<(String, Option<u64>)> {
        let tables = "CHECKSUM TABLE app.t, app.big, quorate.epoch, mysql.global_priv";
        cluster.admin(node).await.query(tables).await.unwrap()
    };
    let (ours, theirs) = (sums(node).await, sums(primary).await);
    assert!(ours.iter().all(|(_, sum)| sum.is_some()), "{ours:?}");
    assert_eq!(ours, theirs);
}

fn home(cluster: &Cluster, node: &str) -> PathBuf {
    cluster.agents[node].config.server.home.clone()
}

/// The quarantine directory that holds the replaced data.
fn quarantine(cluster: &Cluster, node: &str) -> PathBuf {
    let folder = home(cluster, node).join("quarantine");
    let kept: Vec<_> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    assert_eq!(kept.len(), 1, "{kept:?}");
    kept[0].clone()
}

/// Writes an errant transaction, bypassing the proxy.
async fn diverge(cluster: &Cluster, node: &str) {
    let socket = home(cluster, node).join("mariadbd.sock");
    let opts = OptsBuilder::default()
        .socket(Some(socket.display().to_string()))
        .user(Some("quorate_agent"))
        .pass(Some("agent-secret"));
    let mut agent = Conn::new(opts).await.unwrap();
    agent.query_drop("SET GLOBAL read_only=0").await.unwrap();
    let mut admin = cluster.admin(node).await;
    for statement in [
        "INSERT INTO app.t VALUES (900001), (900002)",
        "CREATE USER errant@localhost IDENTIFIED BY 'errant-secret'",
        "UPDATE app.t SET id=900003 WHERE id=900002",
    ] {
        admin.query_drop(statement).await.unwrap();
    }
    agent.query_drop("SET GLOBAL read_only=1").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_node_rejoins_and_its_lost_transactions_can_be_replayed() {
    let cluster = Cluster::open(&["m1", "m2", "m3"]).await;
    fill(&cluster).await;
    cluster.serve("m1", 1, &["m2"]).await;
    diverge(&cluster, "m3").await;
    let writer = Writer::start(&cluster, "m1", 1, 1).await;
    let before = cluster.supervisor.last("m3").unwrap();

    order(&cluster, "m3", 1, "op", "m2").await;
    let report = rebuilt(&cluster, "m3", "op").await;
    assert_ne!(report.server_id, before.server_id);
    assert!(report.server_id > 3 && !report.pristine, "{report:?}");
    cluster.follow("m3", 1, "m1").await;
    cluster.attached("m3").await;
    cluster.serve("m1", 1, &["m3"]).await;
    let acknowledged = writer.stop().await;
    assert!(acknowledged.len() > 10);
    same_data(&cluster, "m1", "m3").await;

    let kept = quarantine(&cluster, "m3");
    let note = fs::read_to_string(kept.join("note.json")).unwrap();
    assert!(note.contains("\"lost\": 3"), "{note}");
    let sql = kept.join("lost.sql");
    assert_eq!(fs::metadata(&sql).unwrap().permissions().mode() & 0o777, 0o600);
    let text = fs::read_to_string(&sql).unwrap();
    assert!(
        text.contains("### INSERT INTO `app`.`t`") && text.contains("900003"),
        "{text}"
    );
    assert!(
        !text.contains("errant-secret") && !text.contains("gtid_seq_no"),
        "{text}"
    );

    // Replayed on the primary it is a new transaction there, which the others get.
    let socket = home(&cluster, "m1").join("mariadbd.sock");
    let options = cluster.home.path().join("client.cnf");
    let options_text = format!(
        "[client]\nuser=admin\npassword=admin-secret\nsocket={}\n",
        socket.display()
    );
    fs::write(&options, options_text).unwrap();
    let client = std::process::Command::new("mariadb")
        .arg(format!("--defaults-file={}", options.display()))
        .stdin(fs::File::open(&sql).unwrap())
        .output();
    let client = client.unwrap();
    assert!(client.status.success(), "{client:?}");
    let mut wanted = acknowledged;
    wanted.extend([900_001, 900_003]);
    cluster.until_rows("m2", &wanted).await;
    cluster.until_rows("m3", &wanted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_server_cannot_start_is_rebuilt_from_the_primary() {
    let cluster = Cluster::open(&["m1", "m2", "m3"]).await;
    fill(&cluster).await;
    cluster.serve("m1", 1, &["m2"]).await;
    let writer = Writer::start(&cluster, "m1", 1, 1).await;
    let data = home(&cluster, "m3").join("data");
    let mut table_space = fs::OpenOptions::new().write(true).open(data.join("ibdata1")).unwrap();
    kill(cluster.pid("m3"));
    table_space.seek(SeekFrom::Start(0)).unwrap();
    table_space.write_all(&vec![0x5a; 4 * 1024 * 1024]).unwrap();
    let fails = |report: &AgentReport| match &report.server {
        ServerState::Down { exit: Some(exit) } if exit.contains("did not come up") => Some(()),
        _ => None,
    };
    cluster.follow("m3", 1, "m1").await;
    seen(&cluster, "m3", "cannot start", fails).await;

    order(&cluster, "m3", 1, "op", "m1").await;
    rebuilt(&cluster, "m3", "op").await;
    cluster.follow("m3", 1, "m1").await;
    cluster.attached("m3").await;
    assert!(
        writer.stop().await.len() > 10,
        "the primary kept serving while it was copied"
    );
    same_data(&cluster, "m1", "m3").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_donor_that_dies_midway_is_replaced_and_a_failover_meanwhile_changes_nothing() {
    let mut cluster = Cluster::gated(&[]).await;
    for (id, node) in ["m1", "m2", "m3"].into_iter().enumerate() {
        let mut config = cluster.config(node, u32::try_from(id).unwrap() + 1);
        config.rebuild.bandwidth_mib = 1;
        cluster.start(config);
    }
    for node in ["m1", "m2", "m3"] {
        seen(&cluster, node, "vouches", |report| report.vouch.then_some(())).await;
    }
    cluster
        .elect("m1", 1, &["m2", "m3"], &["m2", "m3"], &GtidSet::new())
        .await;
    cluster.open_under("m1", 1, &["m2", "m3"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("CREATE DATABASE app").await.unwrap();
    app.query_drop("CREATE TABLE app.t (id BIGINT UNSIGNED PRIMARY KEY)")
        .await
        .unwrap();
    fill(&cluster).await;
    cluster.serve("m1", 1, &["m2"]).await;
    let writer = Writer::start(&cluster, "m1", 1, 1).await;

    order(&cluster, "m3", 1, "op", "m2").await;
    midway(&cluster, "m3", "m2").await;
    kill(cluster.pid("m2"));
    let failed = |report: &AgentReport| report.rebuild.as_ref()?.error.clone();
    let error = seen(&cluster, "m3", "the donor's death is reported", failed).await;
    println!("error: {error}");
    assert!(
        home(&cluster, "m3").join("data/ibdata1").exists(),
        "the old directory is untouched"
    );

    // m2 comes back, is copied again, and takes over from m1 in the middle of it.
    cluster.follow("m2", 1, "m1").await;
    midway(&cluster, "m3", "m2").await;
    kill(cluster.pid("m1"));
    cluster.supervisor.no_lease();
    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let required = cluster.revoked("m2", 2).await.received;
    order(&cluster, "m3", 2, "op", "m2").await;
    let acknowledged = writer.stop().await;
    cluster.elect("m2", 2, &["m1"], &["m1"], &required).await;
    cluster.open_under("m2", 2, &["m1"]).await;
    let writer = Writer::start(&cluster, "m2", 2, 500_000).await;

    rebuilt(&cluster, "m3", "op").await;
    cluster.follow("m3", 2, "m2").await;
    cluster.attached("m3").await;
    let later = writer.stop().await;
    assert!(!acknowledged.is_empty() && !later.is_empty());
    same_data(&cluster, "m2", "m3").await;
    let rows = cluster.rows("m3").await;
    assert!(acknowledged.iter().chain(&later).all(|id| rows.contains(id)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recipient_killed_at_any_moment_has_one_data_directory_and_resumes() {
    let mut cluster = Cluster::open(&["m1", "m2"]).await;
    fill(&cluster).await;
    let config = cluster.config("m3", 3);
    cluster.adopt(config.clone());
    let mut agent = Process::start(&cluster, &config);
    seen(&cluster, "m3", "vouches", |report| report.vouch.then_some(())).await;
    let writer = Writer::start(&cluster, "m1", 1, 1).await;
    // An empty disk: initialised by itself, then rebuilt like any other.
    for step in [RebuildStep::Copying, RebuildStep::Preparing, RebuildStep::Installing] {
        order(&cluster, "m3", 1, "op", "m2").await;
        let reached = |report: &AgentReport| (report.rebuild.as_ref()?.step == step).then_some(());
        seen(&cluster, "m3", "reaches the step", reached).await;
        kill(agent.pid());
        drop(agent);
        println!("killed while {step:?}");
        assert!(config.server.home.join("data/quorate-identity.json").exists());
        let boot = cluster.supervisor.last("m3").unwrap().boot_nonce;
        agent = Process::start(&cluster, &config);
        let back = |report: &AgentReport| (report.boot_nonce > boot && report.vouch).then_some(());
        seen(&cluster, "m3", "is back", back).await;
    }
    order(&cluster, "m3", 1, "op", "m2").await;
    rebuilt(&cluster, "m3", "op").await;
    cluster.follow("m3", 1, "m1").await;
    cluster.attached("m3").await;
    writer.stop().await;
    same_data(&cluster, "m1", "m3").await;
    quarantine(&cluster, "m3");
    assert!(!config.server.home.join("rebuild").exists());
    drop(agent);
}

/// Scenario: A node is rebuilt while it and its donor each run in a container, with `quorate` as PID 1.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_in_containers_get_the_exit_status_of_their_tools() {
    require_root("create a PID namespace").unwrap();
    let mut cluster = Cluster::gated(&[]).await;
    let mut agents = Vec::new();
    for (node, server_id) in [("m1", 1), ("m2", 2)] {
        let config = cluster.config(node, server_id);
        cluster.adopt(config.clone());
        agents.push(Process::start_as_init(&cluster, &config));
        seen(&cluster, node, "vouches", |report| report.vouch.then_some(())).await;
    }
    order(&cluster, "m2", 1, "op", "m1").await;
    rebuilt(&cluster, "m2", "op").await;
    // A failed attempt is repeated, so only the logs show it.
    for log in ["m1.log", "m2.log"] {
        let log = fs::read_to_string(cluster.home.path().join(log)).unwrap();
        assert!(!log.contains("cannot run"), "{log}");
    }
}
