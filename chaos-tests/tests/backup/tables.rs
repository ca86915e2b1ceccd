//! Restores of tables and databases into a running tier.

use quorate_chaos::wait::until;

use crate::harness::Tier;

/// Data and definitions of the fixture in `tables.sql`, without the name of its schema.
fn content(tier: &Tier, schema: &str) -> String {
    let listed = tier.sql(&format!(
        "USE {schema}; CHECKSUM TABLE parent, `it``ems`, child; SELECT id, CAST(f AS DOUBLE), hidden, MD5(b) FROM `it``ems` ORDER BY id; \
         SELECT *, row_start, row_end FROM prices FOR SYSTEM_TIME ALL ORDER BY price; SELECT n, answer() FROM a_count; SELECT * FROM ids; \
         SHOW CREATE TABLE `it``ems`; SHOW CREATE TABLE child; SHOW CREATE DATABASE {schema}; SHOW FULL TABLES"
    ));
    listed.replace(schema, "SCHEMA")
}

fn event_status(tier: &Tier, schema: &str) -> String {
    tier.sql(&format!("SELECT status FROM mysql.event WHERE db = '{schema}'"))
}

/// Returns the GTID and the content just before `DROP DATABASE`. Part of the data is in a base backup, and part only in the binlog.
fn fill_and_drop(tier: &Tier) -> (String, String) {
    tier.sql(include_str!("tables.sql"));
    until("the primary records the event", || {
        Ok(tier.sql("SELECT events FROM quorate.schedule").contains("nightly"))
    })
    .unwrap();
    tier.ok(&["backup", "create"]);
    tier.sql("USE shop; UPDATE sessions SET id = 2; UPDATE prices SET price = 11; INSERT INTO `it``ems` (f) VALUES (7.654321); \
        XA START 'open'; INSERT INTO parent VALUES (9); XA END 'open'; XA PREPARE 'open'");
    let point = (tier.gtid(), content(tier, "shop"));
    tier.sql("XA COMMIT 'open'; DROP DATABASE shop");
    point
}

/// Waits for a statement to run, and returns its connection ID.
pub(crate) fn connection(tier: &Tier, statement: &str) -> String {
    let mut id = String::new();
    let found = until(statement, || {
        id = tier.sql(&format!(
            "SELECT id FROM information_schema.processlist WHERE info LIKE '{statement}%'"
        ));
        Ok(!id.is_empty())
    });
    found.map(|()| id).unwrap()
}

/// Takes the trigger's name after the restore has checked it, so that the restore fails once the rows are published.
fn restore_with_late_clash(tier: &Tier, command: &[&str]) -> String {
    std::thread::scope(|scope| {
        let locker = scope.spawn(|| tier.sql("BEGIN; SELECT id FROM shop.`it``ems`; DO SLEEP(90)"));
        let holder = connection(tier, "DO SLEEP");
        let restore = scope.spawn(|| tier.fails(command));
        connection(tier, "LOCK TABLES");
        tier.sql(&format!(
            "USE shop; CREATE TRIGGER stamp BEFORE DELETE ON prices FOR EACH ROW DO 1; KILL QUERY {holder}"
        ));
        let _interrupted = locker.join();
        restore.join().unwrap()
    })
}

/// Holds the load at its first statement with a lock in the staging schema, and kills its connection there.
fn restore_with_lost_connection(tier: &Tier, command: &[&str]) -> String {
    // The staging schema of this table and new name.
    const STAGING: &str = "quorate_restore_1fcd4910";
    std::thread::scope(|scope| {
        let locker = scope.spawn(|| tier.sql(&format!("CREATE DATABASE {STAGING}; USE {STAGING}; CREATE TABLE t (id INT PRIMARY KEY); BEGIN; SELECT * FROM t; DO SLEEP(90)")));
        let holder = connection(tier, "DO SLEEP");
        let restore = scope.spawn(|| tier.ok(command));
        tier.sql(&format!(
            "KILL {}; KILL QUERY {holder}",
            connection(tier, "CREATE OR REPLACE DATABASE")
        ));
        let _interrupted = locker.join();
        restore.join().unwrap()
    })
}

/// Scenario: a database is dropped. It is restored with exact values, foreign keys, history, triggers, views and events.
/// A copy under another name does not refer to the original.
#[test]
fn a_dropped_database_returns_with_its_definitions() {
    let tier = Tier::up(&[]);
    let (gtid, expected) = fill_and_drop(&tier);
    let restore = ["restore", "--database", "shop", "--to-gtid", &gtid];

    tier.ok(&[&restore[..], &["--as", "shop_copy"]].concat());
    assert_eq!(content(&tier, "shop_copy"), expected);
    assert_eq!(event_status(&tier, "shop_copy"), "DISABLED");

    let report = tier.ok(&restore);
    assert!(
        report.contains("MEMORY") && report.contains("XA transaction"),
        "{report}"
    );
    assert_eq!(content(&tier, "shop"), expected);
    assert_eq!(event_status(&tier, "shop"), "ENABLED");
    assert!(tier.fails(&restore).contains("--overwrite"));
    assert!(!tier.sql("SHOW DATABASES").contains("quorate_restore"));
    // The replicas have applied the restore.
    tier.fail_over();
    assert_eq!(content(&tier, "shop"), expected);
    for schema in ["shop", "shop_copy"] {
        let inserted = tier.sql(&format!(
            "INSERT INTO {schema}.`it``ems` () VALUES () RETURNING id, HEX(latin)"
        ));
        assert_eq!(inserted, "1001\tE4275C", "{schema}");
    }
}

/// Scenario: one table is restored in place, and the run stops halfway. Repeating it finishes the job and keeps the writes made in between.
/// Other tables, and their foreign keys to the restored one, are unchanged.
#[test]
fn a_table_is_replaced_only_on_confirmation_and_a_failed_run_resumes() {
    let tier = Tier::up(&[]);
    tier.sql(include_str!("tables.sql"));
    let (gtid, expected) = (tier.gtid(), content(&tier, "shop"));
    let restore = ["restore", "--table", "shop.`it``ems`", "--to-gtid", &gtid];
    let with = |flags: &[&'static str]| [&restore[..], flags].concat();
    tier.sql("USE shop; DELETE FROM `it``ems` WHERE id > 1; DROP TRIGGER stamp; CREATE TRIGGER stamp BEFORE DELETE ON child FOR EACH ROW DO 1");

    assert!(tier.fails(&restore).contains("--overwrite"));
    assert!(tier.fails(&with(&["--as", "seaweedfs.t"])).contains("--bucket"));
    let error = tier.fails(&["restore", "--table", "shop.typo"]);
    assert!(error.contains("does not exist"), "{error}");
    let error = tier.fails(&with(&["--overwrite"]));
    assert!(error.contains("`child` now has a trigger named `stamp`"), "{error}");
    tier.sql("DROP TRIGGER shop.stamp");
    tier.ok(&with(&["--overwrite", "--dry-run"]));
    tier.sql("USE shop; ALTER TABLE `it``ems` DROP FOREIGN KEY owner; CREATE TABLE other (id INT PRIMARY KEY, CONSTRAINT owner FOREIGN KEY (id) REFERENCES parent (id))");
    let error = tier.fails(&with(&["--overwrite"]));
    assert!(error.contains("foreign key named `owner`"), "{error}");
    tier.sql("DROP TABLE shop.other");
    assert_eq!(tier.sql("SELECT n FROM shop.a_count"), "1");

    let error = restore_with_late_clash(&tier, &with(&["--overwrite"]));
    assert!(error.contains("trigger `stamp`"), "{error}");
    tier.sql("USE shop; DROP TRIGGER stamp; INSERT INTO `it``ems` (id) VALUES (77)");
    tier.ok(&restore);
    assert_eq!(tier.sql("DELETE FROM shop.`it``ems` WHERE id = 77 RETURNING id"), "77");
    assert_eq!(content(&tier, "shop"), expected);

    let report = restore_with_lost_connection(&tier, &with(&["--as", "copy"]));
    assert!(
        report.contains("foreign key `owner`") && report.contains("trigger `stamp`"),
        "{report}"
    );
    assert_eq!(tier.sql("SELECT COUNT(*) FROM shop.copy"), "6");
    assert!(!tier.sql("SHOW DATABASES").contains("quorate_restore"));
}
