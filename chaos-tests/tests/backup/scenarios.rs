//! Whole backup and restore procedures under write load.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use mysql_async::Opts;
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::wait::until;
use quorate_chaos::workloads::{History, SetWorkload};
use quorate_chaos::{nemesis, s3};
use rusty_s3::Credentials;
use serde_json::Value;

use crate::harness::{RECOVERY, Tier, failed, now, quorate, succeeded, text};

const WRITE_PAUSE: Duration = Duration::from_millis(20);

fn options(tier: &Tier) -> Opts {
    let info = tier.lab.info().unwrap();
    SetWorkload::options(&info, &info.routers[0].rw).unwrap()
}

async fn load(tier: &Tier, run: u64) -> SetWorkload {
    SetWorkload::prepare(&options(tier)).await.unwrap();
    let workload = SetWorkload::paced(&options(tier), 2, run, WRITE_PAUSE);
    workload.wait_for(20, RECOVERY).await.unwrap();
    workload
}

async fn finish(workload: SetWorkload) -> History {
    workload.wait_for(20, RECOVERY).await.unwrap();
    workload.finish().await.unwrap()
}

async fn assert_nothing_lost(tier: &Tier, history: &History) {
    let loss = lost_writes(history, &stored_ids(&options(tier)).await.unwrap());
    assert!(
        loss.acknowledged > 0 && loss.lost.is_empty() && loss.phantoms.is_empty(),
        "{loss:?}"
    );
}

fn checksum(tier: &Tier, table: &str) -> u64 {
    let row = tier.sql(&format!("CHECKSUM TABLE {table}"));
    row.rsplit('\t').next().unwrap().parse().unwrap()
}

fn bucket(tier: &Tier) -> s3::Client {
    let info = tier.lab.info().unwrap();
    let credentials = Credentials::new("app", info.accounts["app"].password.clone());
    s3::Client::new(info.routers[0].s3.as_ref().unwrap(), "photos", credentials).unwrap()
}

fn base_backups(tier: &Tier) -> Vec<Value> {
    let listing: Value = serde_json::from_str(&succeeded(&tier.offline(&["--json", "backup", "list"]))).unwrap();
    let all = listing["backups"].as_array().unwrap().iter();
    all.filter(|it| it["kind"] == "mariadb").cloned().collect()
}

/// Scenario: Under write load, a backup is taken and the primary crashes twice. A table is then dropped by mistake. `backup find` shows
/// the DROP, and the table is restored with an equal checksum while other writes are kept.
#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_is_restored_after_two_failovers() {
    let tier = Tier::up(&[]);
    let workload = load(&tier, 1).await;
    tier.ok(&["backup", "create"]);
    for _ in 0..2 {
        workload.wait_for(20, RECOVERY).await.unwrap();
        tier.fail_over();
    }
    let mut history = finish(workload).await;
    let expected = checksum(&tier, "app.set_writes");
    tier.sql("DROP TABLE app.set_writes");
    let later = load(&tier, 2).await;

    let found = tier.json(&["backup", "find"]);
    let dropped = found["changes"].as_array().unwrap().last().unwrap();
    assert!(dropped["statement"].as_str().unwrap().contains("set_writes"), "{found}");
    let restore = [
        "restore",
        "--table",
        "app.set_writes",
        "--to-gtid",
        dropped["before"].as_str().unwrap(),
    ];
    let refusal = tier.fails(&restore);
    assert!(refusal.contains("--overwrite"), "{refusal}");
    tier.ok(&[&restore[..], &["--as", "app.restored"]].concat());
    assert_eq!(checksum(&tier, "app.restored"), expected);

    history.append(finish(later).await);
    tier.sql("INSERT INTO app.set_writes SELECT * FROM app.restored");
    assert_nothing_lost(&tier, &history).await;
    tier.ok(&["backup", "verify"]);
    assert_eq!(tier.json(&["backup", "list"])["windows"].as_array().unwrap().len(), 1);
}

/// Scenario: The Raft leader and the source node are killed during a backup, and the worker during the next one. Both jobs finish.
/// While the repository is missing, writes continue; afterwards the archive has no gap.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_survives_the_loss_of_leader_source_worker_and_repository() {
    let tier = Tier::up(&[]);
    let workload = load(&tier, 1).await;
    // Freezing the worker holds the job in its copy, however fast the machine is.
    let copying = || {
        let job = tier.json(&["backup", "create", "--no-wait"])["job"]["id"].to_string();
        let mut source = None;
        let started = until("mariadb-backup runs", || {
            source = tier
                .lab
                .info()?
                .mariadb
                .into_iter()
                .find(|node| node.agent_pid.is_some_and(runs_backup));
            Ok(source.is_some())
        });
        started.unwrap();
        tier.ok(&["lab", "freeze", "b1"]);
        (job, source.unwrap().id)
    };
    let before = tier.lab.status().unwrap();
    let (job, source) = copying();
    assert_ne!(before.primary.as_ref(), Some(&source));
    tier.ok(&["lab", "kill", &source, "--all"]);
    nemesis::kill_supervisor(&tier.lab, before.leader().unwrap()).unwrap();
    tier.ok(&["lab", "thaw", "b1"]);
    tier.ok(&["job", "wait", &job, "--timeout", "90s"]);
    let bases = base_backups(&tier);
    assert!(bases.len() == 2 && bases[1]["source"] != source.as_str(), "{bases:?}");

    tier.lab.wait_healthy(RECOVERY).unwrap();
    let (job, _) = copying();
    tier.ok(&["lab", "kill", "b1"]);
    tier.ok(&["job", "wait", &job, "--timeout", "90s"]);
    assert_eq!(base_backups(&tier).len(), 3);

    let moved = tier.repository().with_file_name("unmounted");
    fs::rename(tier.repository(), &moved).unwrap();
    tier.fails(&["backup", "create"]);
    tier.lab.await_output(&["doctor"], "repository", RECOVERY).unwrap();
    finish(workload).await;
    fs::rename(&moved, tier.repository()).unwrap();
    tier.wait_archived();
    succeeded(&tier.offline(&["backup", "verify"]));
    tier.ok(&["restore", "--table", "app.set_writes", "--as", "restored"]);
    assert_eq!(checksum(&tier, "app.restored"), checksum(&tier, "app.set_writes"));
}

fn runs_backup(agent: i32) -> bool {
    let threads = fs::read_dir(format!("/proc/{agent}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let children: String = threads
        .filter_map(|it| fs::read_to_string(it.path().join("children")).ok())
        .collect();
    let mut programs = children
        .split_whitespace()
        .filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/comm")).ok());
    programs.any(|name| name.contains("backup"))
}

/// Scenario: Every disk of a tier with MariaDB, Redis and SeaweedFS is destroyed. A new tier with another number of Redis shards is
/// restored from the repository and the key alone.
#[tokio::test(flavor = "multi_thread")]
async fn all_three_engines_are_restored_after_every_disk_is_lost() {
    let tier = Tier::up(&["--mariadb", "2", "--redis", "6", "--seaweedfs", "3"]);
    let workload = load(&tier, 1).await;
    let keys = Vec::from_iter((0..200).map(|number| format!("key:{number}")));
    let keys = Vec::from_iter(keys.iter().map(String::as_str));
    let pairs = keys.iter().flat_map(|key| [*key, *key]);
    tier.redis(&Vec::from_iter(["MSET"].into_iter().chain(pairs)));
    let content = Vec::from_iter((0..300_000_u32).flat_map(u32::to_le_bytes));
    assert!(bucket(&tier).create_bucket().await.unwrap().is_success());
    bucket(&tier).put("saved", content.clone()).await.unwrap();
    tier.ok(&["backup", "create"]);
    bucket(&tier).put("too-late", vec![1; 5000]).await.unwrap();
    let history = finish(workload).await;
    let expected = checksum(&tier, "app.set_writes");
    let password = tier.lab.info().unwrap().accounts["app"].password.clone();
    tier.wait_archived();

    let tier = tier.destroy_and_restore(&["--mariadb", "2", "--redis", "8", "--redis-shards", "4"]);
    assert_eq!(tier.lab.info().unwrap().accounts["app"].password, password);
    assert_eq!(checksum(&tier, "app.set_writes"), expected);
    assert_nothing_lost(&tier, &history).await;
    assert_eq!(tier.redis(&[&["MGET"][..], &keys].concat()), keys.join("\n"));
    assert_eq!(bucket(&tier).get("saved").await.unwrap(), content);
    // Its metadata is in the binlog archive, but its content is lost. It must not exist by name alone.
    assert_eq!(
        bucket(&tier)
            .send(reqwest::Method::HEAD, "too-late")
            .await
            .unwrap()
            .status(),
        404
    );
    tier.ok(&["backup", "drill"]);
}

/// Scenario: A tier is restored to a time before a mistake, takes new writes, fails over and is lost again. The second restore
/// follows the new history. A wrong key is refused before anything is created.
#[test]
fn a_second_restore_follows_the_restored_history() {
    let tier = Tier::up(&["--mariadb", "2"]);
    tier.sql("CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); INSERT INTO app.t VALUES (1)");
    tier.wait_archived();
    let good = now();
    tier.sql("UPDATE app.t SET id = 666");
    tier.wait_archived();
    let refusal = tier.fails(&["restore", "--new-tier", "--finish"]);
    assert!(refusal.contains("new"), "{refusal}");

    let [other_key, lab, files] = ["other-key", "lab", "files"].map(|name| tier.key().with_file_name(name));
    succeeded(&quorate(&["backup", "keygen", text(&other_key)]));
    failed(&quorate(&["backup", "keygen", text(&tier.key())]));
    let repository = tier.repository();
    let up = [
        "lab",
        "up",
        "--detach",
        "--dir",
        text(&lab),
        "--restore",
        text(&repository),
    ];
    for key in [&[][..], &["--backup-key", text(&other_key)]] {
        let refusal = failed(&quorate(&[&up[..], key].concat()));
        assert!(refusal.contains("key") && !lab.exists(), "{refusal}");
    }
    succeeded(&tier.offline(&["restore", "--new-tier", "--files-to", text(&files)]));
    let [saved, original] = [files.as_path(), tier.lab.dir()].map(|dir| fs::read(dir.join("pki/ca.key")).unwrap());
    assert!(saved == original);
    let agent = tier.lab.dir().join("conf/m1.yaml");
    let refusal = failed(&tier.offline(&["restore", "--new-tier", "--agent-config", text(&agent)]));
    assert!(refusal.contains("has data"), "{refusal}");

    let tier = tier.destroy_and_restore(&["--restore-to-time", &good]);
    tier.fail_over();
    tier.sql("INSERT INTO app.t VALUES (2)");
    tier.wait_archived();

    let tier = tier.destroy_and_restore(&["--mariadb", "2", "--drill-interval", "3600"]);
    assert_eq!(tier.sql("SELECT id FROM app.t ORDER BY id"), "1\n2");
    assert_eq!(
        BTreeSet::from_iter(base_backups(&tier).iter().map(|it| it["lineage"].to_string())).len(),
        3
    );
    let drill = || tier.json(&["status"])["backup"]["last_drill"].clone();
    until("the scheduled drill has run", || Ok(!drill().is_null())).unwrap();
    assert_eq!(drill()["succeeded"], true, "{}", drill());
}
