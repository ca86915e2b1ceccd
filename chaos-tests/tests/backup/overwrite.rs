//! `restore --overwrite` beside live tables that have changed since the backup.

use std::fs;
use std::os::unix::fs::symlink;

use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::{binary, release};
use quorate_chaos::wait::until;

use crate::harness::{Tier, set_options};
use crate::site::connect;
use crate::tables::connection;

const SHOP: &str = "CREATE DATABASE shop; CREATE DATABASE crm; USE shop; \
    CREATE TABLE users (id INT PRIMARY KEY, n INT); INSERT INTO users VALUES (1, 0), (2, 0); \
    CREATE TRIGGER counted BEFORE INSERT ON users FOR EACH ROW SET NEW.n = 1; CREATE VIEW ids AS SELECT id FROM users; \
    CREATE TABLE crm.notes (id INT PRIMARY KEY, user INT, f FLOAT DEFAULT 1.2345678, \
    FOREIGN KEY (user) REFERENCES shop.users (id) ON DELETE CASCADE); \
    CREATE TABLE other (id INT PRIMARY KEY); INSERT INTO crm.notes (id, user) VALUES (1, 1)";
const CONTENT: &str = "SELECT * FROM shop.users; SHOW CREATE TABLE crm.notes; SELECT *, DEFAULT(f) * 1e0 FROM crm.notes; \
    SELECT action_statement FROM information_schema.triggers WHERE trigger_schema = 'shop'; SHOW DATABASES";

/// Scenario: a migration has added a unique column, and a table with a foreign key to it. The dry run and the restore refuse and change
/// nothing. Without that table the restore succeeds, other foreign keys lead to the restored rows, and `backup find` offers a way back.
#[test]
fn a_restore_that_does_not_fit_the_live_tables_is_refused_beforehand() {
    let tier = Tier::up(&["--mariadb", "2"]);
    tier.sql(SHOP);
    let (gtid, old) = (tier.gtid(), tier.sql(CONTENT));
    tier.sql(
        "USE shop; ALTER TABLE users ADD mail INT UNIQUE; INSERT INTO users VALUES (3, 0, 3); \
        CREATE TABLE logins (mail INT PRIMARY KEY, FOREIGN KEY (mail) REFERENCES users (mail))",
    );
    let migrated = tier.sql(CONTENT);
    let restore = ["restore", "--database", "shop", "--overwrite", "--to-gtid", &gtid];
    for flags in [&["--dry-run"][..], &[]] {
        let error = tier.fails(&[&restore[..], flags].concat());
        assert!(
            error.contains("foreign key `logins_ibfk_1` of `shop`.`logins`"),
            "{error}"
        );
        assert_eq!(tier.sql(CONTENT), migrated);
    }
    tier.sql("DROP TABLE shop.logins");
    tier.ok(&restore);
    assert_eq!(tier.sql(CONTENT), old);

    let found = tier.json(&["backup", "find"]);
    let mut changes = found["changes"].as_array().unwrap().iter();
    let swap = changes
        .rfind(|it| it["statement"].as_str().unwrap().starts_with("RENAME"))
        .unwrap();
    tier.ok(&[&restore[..5], &[swap["before"].as_str().unwrap()]].concat());
    assert_eq!(tier.sql(CONTENT), migrated);
}

/// `blocked` is the connection on which the job waits.
fn inject(tier: &Tier, fault: &str, job: &str, blocked: &str) {
    if fault == "abandon" {
        tier.ok(&["lab", "freeze", "b1"]);
    }
    if matches!(fault, "cancel" | "abandon") {
        tier.ok(&["job", "cancel", job]);
    }
    if fault == "abandon" {
        assert!(
            tier.fails(&["job", "wait", job, "--timeout", "120s"])
                .contains("cancelled")
        );
    }
    if fault == "primary" {
        tier.fail_over();
    } else {
        tier.ok(&["lab", "kill", "b1"]);
        let session = format!("SELECT id FROM information_schema.processlist WHERE id = {blocked}");
        until("the old statement ends", || Ok(tier.sql(&session).is_empty())).unwrap();
    }
}

/// Scenario: a restore is blocked just before or after it exchanges the tables, and then its worker or the primary is killed. It ends
/// with either the old or the restored tables, complete with triggers and foreign keys, and keeps a write made after the exchange.
#[test]
fn an_interrupted_overwrite_finishes_or_undoes_itself() {
    let faults = [
        (LOCK, "worker", true),
        (BEFORE, "worker", true),
        (BEFORE, "cancel", false),
        (BEFORE, "abandon", false),
        (BEFORE, "primary", false),
        (AFTER, "worker", true),
        (AFTER, "primary", true),
    ];
    interrupt(&Tier::up(&[]), &faults, || {});
}

/// Scenario: a release's worker is killed just before or after it exchanges the tables. This build reads its journal, and undoes or
/// finishes the restore.
#[test]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
fn the_restore_journal_of_0_3_or_later_is_settled() {
    for fault in [(UNLOCKED_RENAME, "abandon", false), (AFTER, "worker", true)] {
        let tier = Tier::up_with(&release().unwrap(), &["--mariadb", "2"]);
        let programs = tier.lab.dir().join("programs");
        interrupt(&tier, &[fault], || {
            fs::create_dir(&programs).unwrap();
            symlink(binary().unwrap(), programs.join("b1")).unwrap();
        });
        let pid = &tier.json(&["lab", "status"])["backup"]["pid"];
        let worker = fs::read_link(format!("/proc/{pid}/exe")).unwrap();
        assert_eq!(worker, fs::canonicalize(binary().unwrap()).unwrap());
    }
}

/// A statement that holds a lock, and the beginning of the restore's statement that waits for it.
type Step = (&'static str, &'static str);
const LOCK: Step = ("SELECT * FROM shop.other", "LOCK TABLES");
/// The holder waits at the lock, and then [moves on](block_rename).
const BEFORE: Step = ("SELECT id FROM shop.other", "LOCK TABLES");
/// In releases that took no lock.
const UNLOCKED_RENAME: Step = ("SELECT * FROM shop.other", "RENAME TABLE `shop`");
const AFTER: Step = ("SELECT shop.one()", "CREATE OR REPLACE%FUNCTION");

/// Lets a restore that waits at its lock go on with `release`, and blocks its rename. That also renames the journal.
pub(crate) fn block_rename(tier: &Tier, release: impl FnOnce()) -> (mysql_async::Conn, tokio::runtime::Runtime) {
    let info = tier.lab.info().unwrap();
    let staging =
        tier.sql("SELECT table_schema FROM information_schema.tables WHERE table_name = 'quorate_restore_pending'");
    let (runtime, mut holder) = connect(&info.routers[0].tunnel, "admin", &info.accounts["admin"].password);
    let read = format!("BEGIN; SELECT id FROM {staging}.quorate_restore_pending");
    runtime.block_on(holder.query_drop(read)).unwrap();
    release();
    (holder, runtime)
}

/// Blocks a restore at each step, calls `when_blocked`, injects the fault, and checks whether the tables end up restored.
fn interrupt(tier: &Tier, faults: &[(Step, &str, bool)], when_blocked: impl Fn()) {
    tier.sql(&format!(
        "{SHOP}; CREATE FUNCTION one() RETURNS INT DETERMINISTIC RETURN 1"
    ));
    let (gtid, old, info) = (tier.gtid(), tier.sql(CONTENT), tier.lab.info().unwrap());
    for &(step, fault, is_restored) in faults {
        tier.sql("UPDATE shop.users SET n = 9");
        let damaged = tier.sql(CONTENT);
        let (runtime, mut holder) = connect(&info.routers[0].tunnel, "admin", &info.accounts["admin"].password);
        runtime
            .block_on(holder.query_drop(format!("BEGIN; {}", step.0)))
            .unwrap();
        let job = tier.json(&[
            "restore",
            "--database",
            "shop",
            "--overwrite",
            "--to-gtid",
            &gtid,
            "--no-wait",
        ])["job"]["id"]
            .to_string();
        let mut blocked = connection(tier, step.1);
        let next_holder = (step == BEFORE).then(|| {
            let next = block_rename(tier, || runtime.block_on(holder.query_drop("COMMIT")).unwrap());
            blocked = connection(tier, UNLOCKED_RENAME.1);
            next
        });
        if step == AFTER {
            tier.sql("INSERT INTO shop.other VALUES (5)");
        }
        when_blocked();
        inject(tier, fault, &job, &blocked);
        drop((holder, runtime, next_holder));
        let ended = tier.lab.run(&["job", "wait", &job, "--timeout", "120s"]).unwrap();
        assert_eq!(ended.status.success(), is_restored, "{step:?} {fault}: {ended:?}");
        until("the staging schemas are gone", || {
            Ok(!tier.sql("SHOW DATABASES").contains("quorate_restore"))
        })
        .unwrap();
        assert_eq!(
            &tier.sql(CONTENT),
            if is_restored { &old } else { &damaged },
            "{step:?} {fault}"
        );
        assert_eq!(
            tier.sql("DELETE FROM shop.other RETURNING id"),
            if step == AFTER { "5" } else { "" }
        );
    }
}

/// Scenario: with `lower_case_table_names=1`, a table that was created and altered in other spellings is restored by a third.
#[test]
fn names_compare_as_the_server_compares_them() {
    let tier = Tier::up(&["--mariadb", "2"]);
    set_options(&tier.lab, "lower_case_table_names=1");
    tier.sql(
        "CREATE DATABASE SHOP; CREATE TABLE shop.Tb_User (id INT PRIMARY KEY); ALTER TABLE Shop.tb_USER ADD n INT; \
        INSERT INTO shop.tb_user VALUES (1, 2)",
    );
    let gtid = tier.gtid();
    tier.sql("DELETE FROM shop.tb_user");
    let restore = ["restore", "--table", "Shop.TB_USER", "--to-gtid", &gtid];
    assert!(tier.fails(&restore).contains("already exists"));
    tier.ok(&[&restore[..], &["--overwrite"]].concat());
    assert_eq!(tier.sql("SELECT * FROM shop.tb_user"), "1\t2");
    tier.ok(&["backup", "drill"]);
}

/// Scenario: the worker has another system time zone than the cluster. A table whose DDL it must replay is refused, and is restored
/// exactly once the worker has the cluster's zone.
#[test]
fn ddl_is_not_replayed_in_another_system_time_zone() {
    let tier = Tier::up(&["--mariadb", "2", "--restart-delay", "never"]);
    let config = tier.lab.dir().join("conf/b1.yaml");
    tier.ok(&["lab", "kill", "b1"]);
    let worker = |zone: Option<&str>| {
        let mut command = std::process::Command::new(tier.lab.binary());
        command.args(["backup", "serve", "--config"]).arg(&config);
        let worker = crate::site::Background(command.envs(zone.map(|zone| ("TZ", zone))).spawn().unwrap());
        tier.wait_archived();
        worker
    };
    tier.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, at TIMESTAMP DEFAULT '2026-03-01 01:00:00')",
    );
    let restore = ["restore", "--table", "shop.t", "--as", "copy"];
    let elsewhere = worker(Some("XYZ-7:15"));
    let error = tier.fails(&restore);
    assert!(error.contains("another system time zone"), "{error}");
    drop(elsewhere);
    let _worker = worker(None);
    tier.ok(&restore);
    assert_eq!(
        tier.sql("INSERT INTO shop.copy (id) VALUES (1) RETURNING at"),
        "2026-03-01 01:00:00"
    );
}
