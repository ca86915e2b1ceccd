//! `adopt --from` and `--cutover` against an ordinary primary.

use std::process::Command;
use std::{fs, thread};

use quorate_chaos::lab::release;
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::harness::{RECOVERY, fail_over, failed, set_options, sql, succeeded};
use crate::site::{ACCOUNT_LOCKED, Background, CUTOVER, Site, client, connect};

const TABLE_LOCK: &str = "Waiting for table metadata lock";
const READ_ONLY: &str = "SELECT @@read_only, @@tx_read_only, @@event_scheduler";
const SOURCE_STATE: &str = "SELECT @@read_only, @@tx_read_only, @@event_scheduler, @@gtid_binlog_pos, GROUP_CONCAT(User ORDER BY User) \
    FROM mysql.global_priv WHERE JSON_CONTAINS(Priv, 'true', '$.account_locked')";
pub(crate) const CONTENT: &str = "CHECKSUM TABLE shop.ledger, shop.audit, shop.legacy; SELECT * FROM shop.numbers; CALL shop.total(); \
    SELECT id, f * 1e0, d, n, HEX(bits), e, s, HEX(latin), HEX(sjis), HEX(wide), MD5(b), HEX(j), HEX(p), u, ip, t, day, y, hidden, twice \
    FROM shop.types; SELECT event_name, definer, status FROM information_schema.events ORDER BY 1";
const HOLD_BEFORE_FENCE: &str = "CREATE TRIGGER quorate_adopt.hold BEFORE INSERT ON quorate_adopt.state FOR EACH ROW \
    DO IF(NEW.document LIKE '%fencing%', GET_LOCK('hold', 60) + RELEASE_LOCK('hold'), 0)";
const CHANGES: &str = "USE shop; SET gtid_domain_id=7; \
    UPDATE types SET f=f*3, b=REPEAT('x', 2000000) WHERE id=1; INSERT INTO legacy VALUES (NEXTVAL(numbers)); \
    BEGIN; INSERT INTO audit VALUES (-1); CREATE TEMPORARY TABLE t (n INT); ROLLBACK; \
    BEGIN; INSERT INTO audit VALUES (-2); SAVEPOINT s; INSERT INTO audit VALUES (-3); INSERT INTO legacy VALUES (5); ROLLBACK TO s; COMMIT; \
    CREATE DATABASE later; CREATE TABLE later.t SELECT seq FROM seq_1_to_50000; FLUSH BINARY LOGS; \
    SET sql_mode=ANSI_QUOTES; ALTER TABLE later.t ADD \"at\" DATETIME(6) DEFAULT NOW(6); \
    CREATE USER late IDENTIFIED BY 'secret'; GRANT SELECT ON shop.* TO late; \
    CREATE DEFINER=late VIEW v3 AS SELECT id FROM ledger; CREATE VIEW v4 AS SELECT id FROM v3; \
    CREATE VIEW tomorrow AS SELECT t + INTERVAL 1 DAY AS t FROM types GROUP BY 1; \
    CREATE EVENT paused ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1";

/// Scenario: a primary is adopted while an application and a privileged account write to it. The schema changes, the
/// migration is killed and the tier fails over. After the cutover the tier has every acknowledged write exactly once,
/// and no account can write to the source.
#[test]
fn a_primary_is_adopted_under_load() {
    let site = Site::up();
    let writers = [("app", 1), ("boss", 1_000_001)].map(|(user, first)| (first, site.writer(user, first)));
    let mut follower = site.spawn(&["--from", &site.address]);
    site.sync(&mut follower);
    site.server.sql(CHANGES).unwrap();
    site.sync(&mut follower);
    for user in ["app", "late"] {
        site.assert_locked(user);
    }
    drop(follower);
    let mut follower = site.spawn(&[]);
    site.sync(&mut follower);
    fail_over(&site.lab);
    site.sync(&mut follower);

    assert!(writers.iter().all(|(_, writer)| !writer.is_finished()));
    assert!(site.adopt(&CUTOVER).status().unwrap().success());
    assert!(follower.0.wait().unwrap().success());
    for (first, writer) in writers {
        let last = writer.join().unwrap();
        assert!(last > first);
        let count = sql(
            &site.lab,
            &format!("SELECT COUNT(*) FROM shop.audit WHERE id BETWEEN {first} AND {last}"),
        );
        assert_eq!(count, (last - first + 1).to_string());
    }
    let content = format!("{CONTENT}; CHECKSUM TABLE later.t; SELECT COUNT(*) FROM shop.v4");
    assert_eq!(sql(&site.lab, &content), site.source(&content));
    site.lab.must(&["switchover"]).unwrap();
    site.lab.wait_healthy(RECOVERY).unwrap();
    until("a former replica has the same content", || {
        Ok(sql(&site.lab, &content) == site.source(&content))
    })
    .unwrap();

    let write = "INSERT INTO shop.ledger VALUES (0)";
    for (user, code) in [("app", ACCOUNT_LOCKED), ("boss", ACCOUNT_LOCKED), ("mover", "1792")] {
        assert!(failed(&client(&site.address, user, write)).contains(code), "{user}");
    }
    succeeded(&client(&site.router(), "app", write));
    site.assert_locked("retired");
    let grants = sql(&site.lab, "SHOW GRANTS FOR boss; SHOW GRANTS FOR root@localhost");
    assert!(
        !grants.contains("READ_ONLY") && !grants.contains("ALL PRIVILEGES"),
        "{grants}"
    );
    site.lab.await_output(&["events"], "final GTID", RECOVERY).unwrap();
    site.refuses(&["--restart"], &["the tier has opened"]);
}

/// Scenario: a migration from a MaxScale site meets a stopped replica, unsuitable settings, differing data and a statement-format write.
/// Each is refused with its reason and leaves the source writable. A new copy from a supplied backup then succeeds.
#[test]
fn obstacles_and_differences_leave_the_source_writable() {
    let site = Site::up();
    let server = site.address.replace(':', "\nport=");
    let down = quorate_testkit::free_port().unwrap();
    let maxscale = format!(
        "[a]\ntype=server\naddress=127.0.0.1\nport={down}\n[db]\ntype=server\naddress={server}\n[m]\ntype=monitor\nmodule=mariadbmon\nauto_failover=1"
    );
    fs::write(site.dir.path().join("maxscale.cnf"), maxscale).unwrap();
    site.source("SET GLOBAL binlog_format=MIXED; CREATE TABLE shop.history (n INT) WITH SYSTEM VERSIONING");
    sql(&site.lab, "CREATE DATABASE shop; CREATE TABLE shop.precious (n INT)");
    let reasons = [
        "binlog_format=MIXED",
        "shop.history",
        "precious",
        "check that it is a replica",
        "--old-failover-off",
        "auto_failover enabled",
        "not a readable, prepared",
    ];
    site.refuses(
        &["--maxscale=maxscale.cnf", "--backup=.", "--cutover", "--dry-run"],
        &reasons,
    );
    site.refuses(&["--from", &site.address, "--to", &site.router()], &["tunnel listener"]);
    site.source("SET GLOBAL binlog_format=ROW; DROP TABLE shop.history");
    sql(&site.lab, "DROP TABLE shop.precious");

    let before = site.source(SOURCE_STATE);
    let mut follower = site.spawn(&["--maxscale=maxscale.cnf"]);
    site.sync(&mut follower);
    let shared = connect(&site.address, "mover", "secret");
    site.refuses(&CUTOVER, &["use the migration's account"]);
    drop(shared);
    sql(&site.lab, "INSERT INTO shop.audit VALUES (1)");
    site.refuses(&CUTOVER, &["checksum of `shop`.`audit`"]);
    // A non-transactional table is compared behind the fence.
    sql(&site.lab, "DELETE FROM shop.audit; UPDATE shop.legacy SET n=2");
    site.refuses(&CUTOVER, &["checksum of `shop`.`legacy`", "the source is unfenced"]);
    assert_eq!(site.source(SOURCE_STATE), before);
    site.assert_locked("app");
    drop(follower);
    site.source("SET binlog_format=STATEMENT; INSERT INTO shop.audit VALUES (2)");
    site.refuses(&CUTOVER, &["statement format", "--restart"]);

    for action in ["--backup", "--prepare"] {
        let mut command = Command::new("mariadb-backup");
        command.args(["--no-defaults", action, "--user=root", "--target-dir=backup"]);
        command.arg(format!("--socket={}", site.server.socket().display()));
        succeeded(&command.current_dir(site.dir.path()).output().unwrap());
    }
    succeeded(&client(&site.address, "app", "INSERT INTO shop.ledger VALUES (1)"));
    succeeded(
        &site
            .adopt(&CUTOVER)
            .args(["--restart", "--backup=backup"])
            .output()
            .unwrap(),
    );
    assert_eq!(sql(&site.lab, CONTENT), site.source(CONTENT));
}

/// Scenario: a migration is killed between a RENAME and the record of it, and a cutover is terminated or killed while the
/// source is fenced. The RENAME is applied once, and the source is unfenced.
#[test]
fn interrupted_ddl_and_cutovers_are_recovered() {
    let site = Site::up();
    site.source("USE shop; CREATE TABLE a SELECT 1 n; CREATE TABLE b SELECT 2 n");
    let mut follower = site.spawn(&["--from", &site.address]);
    site.sync(&mut follower);
    let table = site.hold("LOCK TABLE shop.a READ");
    site.source("USE shop; RENAME TABLE a TO c, b TO a, c TO b");
    site.wait_for_blocked(TABLE_LOCK);
    follower.signal(Signal::STOP);
    drop(table);
    until("the RENAME completes", || {
        Ok(sql(&site.lab, "SELECT n FROM shop.a") == "2")
    })
    .unwrap();
    drop(follower);
    site.sync(&mut site.spawn(&[]));
    assert_eq!(sql(&site.lab, "SELECT n FROM shop.a"), "2");

    // The trigger holds each cutover just before its fence, so that a last write can be made to block behind it.
    let before = site.source(READ_ONLY);
    sql(&site.lab, HOLD_BEFORE_FENCE);
    for signal in [Signal::TERM, Signal::KILL] {
        let gate = site.hold("DO GET_LOCK('hold', 60)");
        let table = site.hold("LOCK TABLE shop.a READ");
        let mut cutover = site.spawn(&CUTOVER);
        site.wait_for_blocked("User lock");
        site.source("INSERT INTO shop.a VALUES (3)");
        drop(gate);
        site.wait_for_blocked(TABLE_LOCK);
        cutover.signal(signal);
        assert!(!cutover.0.wait().unwrap().success());
        assert_eq!(site.source(READ_ONLY) == before, signal == Signal::TERM);
        drop(table);
        site.sync(&mut site.spawn(&[]));
        assert_eq!(site.source(READ_ONLY), before);
        succeeded(&client(&site.address, "app", "DO 1"));
    }
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    assert_eq!(sql(&site.lab, "SELECT SUM(n) FROM shop.a"), "8");
}

/// Scenario: a sequence advances without a binlog event between the checksums and the fence. The tier does not hand out its
/// values again.
#[test]
fn a_sequence_that_advances_unlogged_is_carried_over() {
    let site = Site::up();
    site.sync(&mut site.spawn(&["--from", &site.address]));
    sql(&site.lab, HOLD_BEFORE_FENCE);
    let gate = site.hold("DO GET_LOCK('hold', 60)");
    let mut command = site.adopt(&CUTOVER);
    let cutover = thread::spawn(move || command.output().unwrap());
    site.wait_for_blocked("User lock");
    site.server
        .sql("SET sql_log_bin=0; DO SETVAL(shop.numbers, 100000)")
        .unwrap();
    drop(gate);
    succeeded(&cutover.join().unwrap());
    fail_over(&site.lab);
    assert_eq!(sql(&site.lab, "SELECT NEXTVAL(shop.numbers)"), "100001");
}

/// Scenario: a release begins an adoption, and this build resumes it and cuts over.
#[test]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
fn the_adoption_of_a_release_is_resumed() {
    let site = Site::up();
    let writer = site.writer("app", 1);
    let mut begun = site.adopt_with(&release().unwrap(), &["--from", &site.address]);
    site.sync(&mut Background(begun.spawn().unwrap()));
    let mut follower = site.spawn(&[]);
    site.sync(&mut follower);
    assert!(site.adopt(&CUTOVER).status().unwrap().success());
    let last = writer.join().unwrap();
    let count = format!("SELECT COUNT(*) FROM shop.ledger WHERE id BETWEEN 1 AND {last}");
    assert_eq!(sql(&site.lab, &count), last.to_string());
}

/// Scenario: after a cutover, the operator lifts the fence with the printed SQL and writes to the source. No repeated command
/// reports success, and the remedy that it names leads to a tier with that write.
#[test]
fn a_cutover_that_was_undone_by_hand_is_not_reported_as_done() {
    let site = Site::up();
    let from = ["--from", site.address.as_str()];
    let outcome = succeeded(&site.adopt(&CUTOVER).args(from).arg("--json").output().unwrap());
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    site.source(
        serde_json::from_str::<serde_json::Value>(&outcome).unwrap()["unfence_sql"]
            .as_str()
            .unwrap(),
    );
    site.refuses(&CUTOVER, &["was unfenced"]);
    succeeded(&client(&site.address, "app", "INSERT INTO shop.ledger VALUES (7)"));
    for command in [&from[..], &CUTOVER, &["--dry-run"], &["--revert"]] {
        site.refuses(command, &["the tier lacks them"]);
    }
    sql(
        &site.lab,
        "DROP DATABASE shop; DROP DATABASE `-it's ``ö`; DROP DATABASE quorate_adopt",
    );
    succeeded(&site.adopt(&CUTOVER).args(from).output().unwrap());
    assert_eq!(sql(&site.lab, CONTENT), site.source(CONTENT));
}

/// Scenario: a source in KST is refused by a tier in UTC until that has `default_time_zone=Asia/Seoul`. Partition limits, defaults,
/// generated dates, labels and event times then arrive unchanged, and return unchanged to the source, which has no named zones.
#[test]
fn a_source_in_another_time_zone_keeps_its_times() {
    let site = Site::up_with(Some("KST-9"), false);
    // MariaDB 11 refuses the stored form; see `zones`.
    let storage = if crate::zones::recomputes(&site.lab) {
        "VIRTUAL"
    } else {
        "STORED"
    };
    let create = |name: &str| {
        format!(
            "USE shop; CREATE TABLE {name} (at TIMESTAMP DEFAULT '2026-03-01 01:00:00', day DATE AS (DATE(at)) {storage}, \
             vote ENUM('👍', '👎') COLLATE utf8mb4_bin DEFAULT '👎') PARTITION BY RANGE (UNIX_TIMESTAMP(at)) \
             (PARTITION p VALUES LESS THAN (UNIX_TIMESTAMP('2026-04-01 00:00:00'))); INSERT INTO {name} () VALUES (); \
             CREATE EVENT {name} ON SCHEDULE AT '2037-01-01 09:00:00' DO DO 1"
        )
    };
    let read = |name: &str| {
        format!(
            "SELECT *, DEFAULT(at), DEFAULT(vote) FROM shop.{name}; SELECT execute_at FROM mysql.event WHERE name = '{name}'; \
             SELECT partition_description FROM information_schema.partitions WHERE table_name = '{name}'"
        )
    };
    let expected = "2026-03-01 01:00:00\t2026-03-01\t👎\t2026-03-01 01:00:00\t👎\n2037-01-01 00:00:00\n1774969200";
    site.source(&create("copied"));
    sql(&site.lab, "SET GLOBAL time_zone='+00:00'");
    site.refuses(
        &["--from", &site.address, "--dry-run"],
        &["KST", "default_time_zone=+09:00"],
    );
    set_options(&site.lab, "default_time_zone=Asia/Seoul");
    site.sync(&mut site.spawn(&["--from", &site.address]));
    site.source(&create("replayed"));
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    fail_over(&site.lab);
    for name in ["copied", "replayed"] {
        assert_eq!(sql(&site.lab, &read(name)), expected, "{name}");
    }
    sql(&site.lab, &create("returned"));
    succeeded(&site.adopt(&["--revert", "--max-pause=60s"]).output().unwrap());
    assert_eq!(site.source(&read("returned")), expected);
}
