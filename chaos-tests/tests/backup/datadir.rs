//! `adopt --datadir`.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use quorate_chaos::lab::{ClusterStatus, Lab, binary};
use quorate_chaos::nemesis;
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::until;
use quorate_testkit::Mariadb;
use serde_json::json;

use crate::harness::{RECOVERY, failed, quorate, sql, succeeded, text};

const SCHEMA: &str = "
    CREATE DATABASE shop CHARACTER SET latin1; USE shop;
    CREATE TABLE items (id INT PRIMARY KEY, name VARCHAR(20), stamp INT);
    INSERT INTO items SELECT seq, X'E4F6FC80FF', 0 FROM seq_1_to_1000;
    CREATE TRIGGER stamped BEFORE INSERT ON items FOR EACH ROW SET NEW.stamp = 7;
    CREATE VIEW total AS SELECT COUNT(*) FROM items;
    CREATE TABLE ticks (id SERIAL);
    CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks VALUES ();
    CREATE USER clerk@'%' IDENTIFIED VIA unix_socket OR mysql_native_password USING PASSWORD('old-password');
    GRANT ALL ON shop.* TO clerk@'%';
    CREATE USER ''@localhost;
    GRANT ALL ON *.* TO dba@oldhost IDENTIFIED BY 'unused';
    CREATE DEFINER = gone@localhost VIEW v AS SELECT 1;
    CREATE DEFINER = gone@localhost SQL SECURITY INVOKER VIEW unaffected AS SELECT 1;
    CREATE DEFINER = gone@localhost PROCEDURE p() SELECT 1;
    CREATE DEFINER = gone@localhost TRIGGER t BEFORE DELETE ON ticks FOR EACH ROW SET @a = 1;
    CREATE DEFINER = gone@localhost EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1";
const ORPHANS: &str = "gone@localhost (event shop.e, routine shop.p, trigger on shop.ticks, view shop.v)";
const CHECKSUM: &str = "CHECKSUM TABLE shop.items";

fn old_server(dir: &Path) -> Mariadb {
    let options = [
        "--skip-networking",
        "--log-bin=old-bin",
        "--server-id=1",
        "--gtid-domain-id=5",
    ];
    let mut server = Mariadb::start(dir, &options).unwrap();
    server.wait_until_ready().unwrap();
    server.sql(SCHEMA).unwrap();
    server
}

fn shut_down(mut server: Mariadb) {
    server.sql("SHUTDOWN").unwrap();
    until("the shutdown", || Ok(server.log().contains("Shutdown complete"))).unwrap();
    server.kill();
}

fn lab_from(source: &Path) -> Lab {
    let lab = set_up_test(|| Lab::up_with(&binary()?, &["--adopt", text(source)])).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    lab
}

fn run_as(lab: &Lab, user: &str, password: &str, statements: &str) -> Output {
    let info = lab.info().unwrap();
    let (host, port) = info.routers[0].tunnel.rsplit_once(':').unwrap();
    let mut client = Command::new("mariadb");
    client.args([
        "--no-defaults",
        "--skip-ssl",
        "-NB",
        "-h",
        host,
        "-P",
        port,
        "-u",
        user,
        "-e",
        statements,
    ]);
    client.env("MYSQL_PWD", password).output().unwrap()
}

fn await_tick(lab: &Lab) {
    let ticks = || sql(lab, "SELECT COUNT(*) FROM shop.ticks");
    let before = ticks();
    until("the event runs", || Ok(ticks() != before)).unwrap();
}

/// Names, sizes and modification times.
fn listing(dir: &Path) -> String {
    succeeded(
        &Command::new("find")
            .arg(dir)
            .args(["-printf", "%p %s %T@\n"])
            .output()
            .unwrap(),
    )
}

/// Scenario: A stopped MariaDB server is adopted. Its rows, accounts, definers and events survive that and a failover, and its directory is unchanged.
#[test]
fn a_stopped_server_becomes_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let (server, source) = (old_server(dir.path()), dir.path().join("data"));
    let checksum = server.sql(CHECKSUM).unwrap();
    shut_down(server);
    let files = listing(&source);

    let lab = lab_from(&source);
    assert_eq!(listing(&source), files);
    assert_eq!(sql(&lab, CHECKSUM), checksum);
    await_tick(&lab);
    let doctor = lab.await_output(&["doctor"], ORPHANS, RECOVERY).unwrap();
    assert!(
        !doctor.contains("operating system user") && !doctor.contains("READ ONLY ADMIN"),
        "{doctor}"
    );
    assert!(failed(&run_as(&lab, "root", "", "SELECT 1")).contains("Access denied"));

    let before = lab.status().unwrap();
    nemesis::kill_server(&lab, before.primary.as_ref().unwrap()).unwrap();
    let healed = |status: &ClusterStatus| status.epoch > before.epoch && status.is_whole();
    lab.wait("a later epoch", RECOVERY, healed).unwrap();
    assert_eq!(sql(&lab, CHECKSUM), checksum);
    let work = "USE shop; INSERT INTO items (id) VALUES (0) RETURNING stamp; SELECT * FROM total; SELECT HEX(name) FROM items WHERE id = 1";
    assert_eq!(
        succeeded(&run_as(&lab, "clerk", "old-password", work)),
        "7\n1001\nE4F6FC80FF"
    );
    await_tick(&lab);

    let config = lab.dir().join("conf/m1.yaml");
    let refusal = failed(&quorate(&[
        "adopt",
        "--datadir",
        text(&source),
        "--config",
        text(&config),
    ]));
    assert!(refusal.contains("has already started"), "{refusal}");
}

/// Scenario: A prepared `mariadb-backup` is adopted. A running server and an unprepared backup are refused, and a dry run leaves nothing. A node that later loses its disk gets the adopted rows too.
#[test]
fn a_prepared_backup_becomes_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let server = old_server(dir.path());
    let [prepared, unprepared, home, config] =
        ["prepared", "unprepared", "home", "agent.yaml"].map(|name| dir.path().join(name));
    for (verb, target) in [
        ("--backup", &unprepared),
        ("--backup", &prepared),
        ("--prepare", &prepared),
    ] {
        let mut command = Command::new("mariadb-backup");
        command.args([
            "--no-defaults",
            verb,
            "--user=root",
            "--target-dir",
            text(target),
            "--socket",
        ]);
        succeeded(&command.arg(server.socket()).output().unwrap());
    }
    let lab = lab_from(&prepared);

    let status = lab.status().unwrap();
    let replica = status.ack_set[0].as_str();
    let settings = fs::read_to_string(lab.dir().join(format!("conf/{replica}.yaml"))).unwrap();
    let mut settings: serde_json::Value = serde_saphyr::from_str(&settings).unwrap();
    nemesis::kill_agent(&lab, replica).unwrap();
    fs::rename(lab.dir().join("data").join(replica), lab.dir().join("lost-disk")).unwrap();
    lab.await_output(&["events"], &format!("{replica} is rebuilt: replication"), RECOVERY)
        .unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    lab.must(&["switchover", "--to", replica]).unwrap();
    assert_eq!(sql(&lab, CHECKSUM), server.sql(CHECKSUM).unwrap());

    settings["server"]["home"] = json!(home);
    fs::write(&config, settings.to_string()).unwrap();
    let adopt = |source: &Path, flags: &[&str]| {
        quorate(&[&["adopt", "--datadir", text(source), "--config", text(&config)], flags].concat())
    };
    let refused = |source: &Path, reason: &str| {
        let output = adopt(source, &[]);
        assert!(
            output.status.code() == Some(4) && failed(&output).contains(reason),
            "{output:?}"
        );
    };
    refused(&dir.path().join("data"), "a server is running");
    refused(&unprepared, "not prepared");
    refused(&dir.path().join("missing"), "does not exist");
    refused(dir.path(), "overlaps");
    let plan = succeeded(&adopt(&prepared, &["--dry-run"]));
    assert!(
        plan.contains(ORPHANS) && plan.contains("'root'@'localhost' can no longer log in"),
        "{plan}"
    );
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);
    // What a killed run leaves behind.
    fs::create_dir_all(home.join("adopting/data/mysql")).unwrap();
    succeeded(&adopt(&prepared, &[]));
    refused(&prepared, "is not empty");
}
