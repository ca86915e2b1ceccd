//! `support-bundle` on hosts. The Kubernetes suite `platform` tests it in a cluster.

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use crate::lab::{Lab, is_healthy};
use crate::{run, text};

/// Lets `admin` write on a replica.
const GRANT_READ_ONLY_ADMIN: &str = "UPDATE mysql.global_priv \
    SET Priv = JSON_SET(Priv, '$.access', JSON_VALUE(Priv, '$.access') | 1 << 33) WHERE User = 'admin'; FLUSH PRIVILEGES";

/// The content of the matching files, as `tar` reads it.
fn unpack(archive: &Path, pattern: &str) -> String {
    let pattern = format!("quorate-support/{pattern}");
    let output = Command::new("tar")
        .args(["-xzOf", text(archive), "--wildcards", &pattern])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_size_limit_keeps_the_end_of_every_log_and_no_file_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (lab, archive) = (dir.path(), dir.path().join("out.tar.gz"));
    let command = [
        "support-bundle",
        "--lab",
        text(lab),
        "--max-mib",
        "1",
        "--output",
        text(&archive),
    ];
    assert_eq!(run(&command).0, 2);
    assert_eq!(fs::read_dir(lab).unwrap().count(), 0);
    ["conf", "log"]
        .iter()
        .for_each(|it| fs::create_dir(lab.join(it)).unwrap());
    fs::write(lab.join("conf/broken.yaml"), "password: [planted").unwrap();
    let log = String::from_iter((0..=3000).map(|line| format!("2027-01-02T10:00:00Z  INFO quorate: {line:>200}\n")));
    ["a", "b"]
        .iter()
        .for_each(|it| fs::write(lab.join(format!("log/{it}.log")), &log).unwrap());

    assert_eq!(run(&command).0, 0);
    let all = unpack(&archive, "*");
    assert!((900_000..1 << 20).contains(&all.len()) && !all.contains("planted"));
    assert_eq!(all.matches(" 3000\n").count(), 2);
    let omitted = unpack(&archive, "omitted.txt");
    assert!(
        omitted.contains("status.json") && omitted.contains("broken.yaml"),
        "{omitted}"
    );
    assert!(run(&command).2.contains("already exists") && unpack(&archive, "*") == all);
}

#[test]
fn a_tier_without_a_quorum_is_described_without_its_secrets_and_rows() {
    let lab = Lab::new();
    let (code, _, error) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{error}");
    let (cluster, inventory, path) = (lab.wait("health", is_healthy), lab.inventory(), lab.path());
    let secret = |name: &str| {
        fs::read_to_string(path.join("secrets").join(name))
            .unwrap()
            .trim()
            .to_owned()
    };
    let node = |is_primary| {
        inventory["mariadb"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| (it["id"] == cluster["primary"]) == is_primary)
            .unwrap()
    };
    let sql = |is_primary, statements: &str| {
        let mut client = Command::new("mariadb");
        client.args([
            "-S",
            node(is_primary)["socket"].as_str().unwrap(),
            "-u",
            "admin",
            "-e",
            statements,
        ]);
        client.env("MYSQL_PWD", secret("admin")).status().unwrap().success()
    };
    // The reason reaches the events and the logs. The pause keeps the replica from being rebuilt.
    let why = format!("pasted {} by mistake", secret("app"));
    assert_eq!(run(&["--lab", text(&path), "pause", "--why", &why]).0, 0);
    assert!(sql(true, GRANT_READ_ONLY_ADMIN));
    let insert = "INSERT INTO d.t VALUES ('O''Planted\nPlanted', 47114711)";
    assert!(sql(
        true,
        "CREATE DATABASE d; CREATE TABLE d.t (name VARCHAR(50) PRIMARY KEY, n INT)"
    ));
    lab.wait("the table on a replica", |_| {
        sql(false, &format!("SET sql_log_bin = 0; {insert}"))
    });
    assert!(sql(true, insert));
    lab.wait("a replication error that quotes the row", |it| {
        it.to_string().contains("Planted")
    });

    let archives = ["with", "without"].map(|it| path.with_file_name(it));
    let collect = |archive: &Path| run(&["--lab", text(&path), "support-bundle", "--output", text(archive)]);
    assert!(
        !collect(&archives[0]).2.contains("omitted"),
        "{}",
        unpack(&archives[0], "omitted.txt")
    );
    signal_two_supervisors(&lab, Signal::STOP);
    lab.wait("the loss of the quorum", |_| {
        run(&["--lab", text(&path), "status"]).0 == 6
    });
    let (code, _, error) = collect(&archives[1]);
    signal_two_supervisors(&lab, Signal::CONT);
    assert_eq!(code, 0, "{error}");
    assert!(unpack(&archives[1], "findings.json").contains("supervisors.no_quorum"));
    for archive in &archives {
        assert_complete_and_clean(
            archive,
            &["app", "admin", "agent", "replication", "router", "token"].map(secret),
        );
    }
}

fn assert_complete_and_clean(archive: &Path, secrets: &[String]) {
    for (file, expected) in [
        ("versions/mariadb.txt", "MariaDB"),
        ("status.json", "m3"),
        ("events.json", "pasted [removed] by mistake"),
        ("config/m1.yaml", "server_id: 11"),
        ("logs/*.mariadbd.log", "Duplicate entry"),
        ("logs/s1.log", "quorate_supervisor"),
        ("metrics/s1.txt", "quorate_"),
        ("metrics/r1.txt", "quorate_router"),
    ] {
        assert!(unpack(archive, file).contains(expected), "{file} lacks {expected}");
    }
    let all = unpack(archive, "*");
    for private in secrets
        .iter()
        .map(String::as_str)
        .chain(["Planted", "47114711", "PRIVATE KEY"])
    {
        assert_eq!(all.lines().find(|it| it.contains(private)), None);
    }
}

fn signal_two_supervisors(lab: &Lab, signal: Signal) {
    for supervisor in &lab.inventory()["supervisors"].as_array().unwrap()[1..] {
        kill_process(
            Pid::from_raw(supervisor["pid"].as_i64().unwrap() as i32).unwrap(),
            signal,
        )
        .unwrap();
    }
}
