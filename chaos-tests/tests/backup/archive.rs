//! The binlog archive on a running tier: unacknowledged commits, binlog retention and gaps.

use std::process::{Command, Stdio};

use quorate_chaos::lab::ClusterStatus;
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;

use crate::harness::{RECOVERY, Tier, succeeded};

/// A client on a server's own socket, which the agent does not hold back.
fn client(tier: &Tier, node: &str, sql: &str) -> Command {
    let info = tier.lab.info().unwrap();
    let mut client = Command::new("mariadb");
    client
        .args(["--no-defaults", "--skip-ssl", "-NB", "-uadmin", "-e", sql, "-S"])
        .arg(&info.node(node).unwrap().socket);
    client.env("MYSQL_PWD", &info.accounts["admin"].password);
    client
}

fn query(tier: &Tier, node: &str, sql: &str) -> String {
    succeeded(&client(tier, node, sql).output().unwrap())
}

fn restored_rows(tier: &Tier) -> String {
    tier.ok(&["restore", "--table", "app.t", "--as", "app.restored"]);
    tier.sql("SELECT GROUP_CONCAT(id ORDER BY id) FROM app.restored")
}

/// Scenario: Both replicas are frozen, and a cancelled DELETE becomes visible on the primary. It is not archived, and after a
/// failover the archive continues without it.
#[test]
fn a_cancelled_commit_is_never_archived() {
    let tier = Tier::up(&[]);
    let lab = &tier.lab;
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1), (2), (3); DELETE FROM app.t WHERE id = 3");
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let primary = before.primary.unwrap();
    for replica in &before.ack_set {
        nemesis::freeze(lab, replica).unwrap();
    }
    let mut delete = client(&tier, &primary, "DELETE FROM app.t WHERE id = 1")
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let waiting = "SELECT id FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%'";
    let visible = until("the cancelled DELETE is visible", || {
        for id in query(&tier, &primary, waiting).lines() {
            client(&tier, &primary, &format!("KILL QUERY {id}")).output()?;
        }
        Ok(query(&tier, &primary, "SELECT COUNT(*) FROM app.t") == "1")
    });
    delete.kill().unwrap();
    delete.wait().unwrap();
    visible.unwrap();
    // `find` first archives all that the primary releases.
    let found = tier.ok(&["backup", "find", "--min-rows", "1"]);
    assert_eq!(found.matches("DELETE FROM `app`.`t`").count(), 1, "{found}");

    nemesis::freeze(lab, &primary).unwrap();
    for replica in &before.ack_set {
        nemesis::kill_agent(lab, replica).unwrap();
    }
    let replaced = |status: &ClusterStatus| status.phase == "open" && status.primary.as_ref() != Some(&primary);
    lab.wait("another primary", RECOVERY, replaced).unwrap();
    tier.sql("INSERT INTO app.t VALUES (4)");
    assert_eq!(restored_rows(&tier), "1,2,4");
    tier.ok(&["backup", "verify"]);
}

/// Scenario: The backup worker is frozen. A restarted replica keeps expired binlogs that are not archived. After an operator purges
/// them on the primary, the tier takes a new base backup, and refuses restores into the gap.
#[test]
fn unarchived_binlogs_outlive_their_expiry_and_a_purge_starts_a_new_base() {
    let tier = Tier::up(&[]);
    let replica = tier.lab.wait_healthy(RECOVERY).unwrap().ack_set.remove(0);
    let datadir = std::path::PathBuf::from(query(&tier, &replica, "SELECT @@datadir"));
    until("the replica knows the archive's end", || {
        Ok(datadir.with_file_name("quorate-archived.json").exists())
    })
    .unwrap();
    tier.ok(&["lab", "freeze", "b1"]);
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)");
    let in_gap = tier.gtid();
    assert_eq!(
        query(
            &tier,
            &replica,
            &format!("SELECT MASTER_GTID_WAIT('{in_gap}', 60); FLUSH BINARY LOGS")
        ),
        "0"
    );
    let logs = query(&tier, &replica, "SHOW BINARY LOGS");
    let closed: Vec<_> = logs
        .lines()
        .rev()
        .skip(1)
        .map(|line| datadir.join(line.split('\t').next().unwrap()))
        .collect();
    succeeded(
        &Command::new("touch")
            .args(["-d", "9 days ago"])
            .args(&closed)
            .output()
            .unwrap(),
    );
    nemesis::kill_server(&tier.lab, &replica).unwrap();
    let extended = "SELECT @@binlog_expire_logs_seconds > 8 * 86400";
    until("the expiry is extended", || {
        Ok(client(&tier, &replica, extended).output()?.stdout == b"1\n")
    })
    .unwrap();
    assert!(closed[0].exists());

    tier.sql("INSERT INTO app.t VALUES (2); FLUSH BINARY LOGS");
    let applied = format!("SELECT MASTER_GTID_WAIT('{}', 60)", tier.gtid());
    assert_eq!(query(&tier, &replica, &applied), "0");
    let purge = "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS";
    until("the purge", || Ok(tier.sql(purge).lines().count() == 1)).unwrap();
    tier.ok(&["lab", "thaw", "b1"]);
    tier.wait_archived();
    tier.sql("INSERT INTO app.t VALUES (3)");
    assert_eq!(restored_rows(&tier), "1,2,3");
    let refusal = tier.fails(&["restore", "--table", "app.t", "--as", "app.early", "--to-gtid", &in_gap]);
    assert!(refusal.contains("outside the restorable window"), "{refusal}");
}

/// Scenario: A row is archived and backed up while one replica is frozen. The other two nodes are lost, and an operator accepts the
/// data loss. Restores then follow the new primary's history, without that row.
#[test]
fn a_failover_with_data_loss_removes_the_lost_transactions() {
    let tier = Tier::up(&[]);
    let lab = &tier.lab;
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)");
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (lost, survivor) = (
        [&before.ack_set[0], before.primary.as_ref().unwrap()],
        &before.ack_set[1],
    );
    let applied = format!("SELECT MASTER_GTID_WAIT('{}', 60)", tier.gtid());
    assert_eq!(query(&tier, survivor, &applied), "0");
    nemesis::freeze(lab, survivor).unwrap();
    tier.sql("INSERT INTO app.t VALUES (2)");
    let discarded = tier.gtid();
    tier.ok(&["backup", "create"]);
    for node in lost {
        nemesis::freeze(lab, node).unwrap();
    }
    // This also drops the events that wait in its socket.
    nemesis::kill_agent(lab, survivor).unwrap();
    for node in lost {
        let give_up = ["rebuild", node.as_str(), "--accept-loss", "--why", "test"];
        until("the node is given up", || lab.must(&give_up).map(|_| true)).unwrap();
    }
    let promoted = |status: &ClusterStatus| status.phase == "open" && status.primary.as_ref() == Some(survivor);
    lab.wait("the last node is the primary", RECOVERY, promoted).unwrap();
    tier.sql("INSERT INTO app.t VALUES (3)");
    assert_eq!(restored_rows(&tier), "1,3");
    let refusal = tier.fails(&[
        "restore",
        "--table",
        "app.t",
        "--as",
        "app.lost",
        "--to-gtid",
        &discarded,
    ]);
    assert!(refusal.contains("discarded"), "{refusal}");
    tier.ok(&["backup", "verify"]);
}

/// Scenario: The newest base backup is truncated. A restore falls back to the previous one, replays the archive and reports it.
#[test]
fn a_restore_falls_back_to_an_intact_base() {
    let tier = Tier::up(&[]);
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)");
    tier.ok(&["backup", "create"]);
    tier.sql("INSERT INTO app.t VALUES (2)");
    let mut find = Command::new("find");
    find.arg(tier.repository()).args(["-name", "*mbstream*"]);
    let bases = succeeded(&find.output().unwrap());
    let modified = |path: &&str| std::fs::metadata(path).unwrap().modified().unwrap();
    let newest = bases.lines().max_by_key(modified).unwrap();
    let content = std::fs::read(newest).unwrap();
    std::fs::write(newest, &content[..content.len() / 2]).unwrap();

    let printed = tier.ok(&["restore", "--table", "app.t", "--as", "app.restored"]);
    assert!(printed.contains("used the older base backup"), "{printed}");
    assert_eq!(tier.sql("SELECT GROUP_CONCAT(id ORDER BY id) FROM app.restored"), "1,2");
}

/// Scenario: The base backup outgrows the worker's scratch space. `doctor` warns, drills and restores are refused beforehand, and
/// archiving continues.
#[test]
fn jobs_that_outgrow_the_scratch_space_are_refused() {
    let tier = Tier::up(&[]);
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)");
    let path = tier.lab.dir().join("conf/b1.yaml");
    let config = std::fs::read_to_string(&path).unwrap();
    let limit = |mib: u32| {
        std::fs::write(&path, format!("{config}work_dir_mib: {mib}\n")).unwrap();
        tier.ok(&["lab", "kill", "b1"]);
        tier.wait_archived();
    };
    // This would hold the base backup, but not the scratch server's redo log.
    limit(100);
    tier.lab.await_output(&["doctor"], "backup.scratch", RECOVERY).unwrap();
    for job in [
        &["backup", "verify", "--drill"][..],
        &["restore", "--table", "app.t", "--as", "app.u"],
    ] {
        let refusal = tier.fails(job);
        assert!(
            refusal.contains("MiB are free; use a larger work directory"),
            "{refusal}"
        );
    }
    tier.sql("INSERT INTO app.t VALUES (2)");
    tier.wait_archived();
    limit(1000);
    assert_eq!(restored_rows(&tier), "1,2");
}
