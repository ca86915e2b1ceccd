//! `adopt --follow-back` and `--revert`.

use std::path::Path;

use quorate_chaos::lab::release;
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::adopt_live::CONTENT;
use crate::harness::{fail_over, failed, sql, succeeded};
use crate::site::{ACCOUNT_LOCKED, Background, CUTOVER, Site, client};

const REVERT: [&str; 2] = ["--revert", "--max-pause=60s"];
const EVENTS: &str = "SELECT name, status FROM mysql.event ORDER BY 1";

fn adopted() -> Site {
    let site = Site::up();
    succeeded(&site.adopt(&CUTOVER).args(["--from", &site.address]).output().unwrap());
    site
}

fn count(first: u64, last: u64) -> (String, String) {
    assert!(last > first);
    (
        format!("SELECT COUNT(*) FROM shop.audit WHERE id BETWEEN {first} AND {last}"),
        (last - first + 1).to_string(),
    )
}

/// Scenario: under write load, the old primary follows the tier through schema and account changes, a kill and a failover. A revert
/// returns to it, and a second cutover leaves it again without a new copy. Every acknowledged write exists exactly once.
#[test]
fn writes_return_to_the_source_and_leave_it_again() {
    let site = adopted();
    let writer = Site::writer_at(&site.router(), "app", 1);
    let follower = site.spawn(&["--follow-back"]);
    sql(
        &site.lab,
        "USE shop; ALTER TABLE types ADD note TEXT DEFAULT 'new'; UPDATE types SET f = f * 3; INSERT INTO legacy VALUES (NEXTVAL(numbers)); \
         CREATE USER late IDENTIFIED BY 'secret'; GRANT SELECT ON shop.* TO late; ALTER USER boss ACCOUNT LOCK; DROP USER mover; \
         CREATE VIEW notes AS SELECT note FROM types; CREATE VIEW all_notes AS SELECT * FROM notes; \
         DROP EVENT daily; CREATE EVENT weekly ON SCHEDULE EVERY 1 WEEK DO DO 1; CREATE DATABASE seaweedfs; CREATE DATABASE later",
    );
    until("the source follows", || {
        Ok(site.source("SHOW DATABASES").contains("later"))
    })
    .unwrap();
    failed(&client(&site.address, "app", "DO 1"));
    drop(follower);
    let mut follower = site.spawn(&["--follow-back"]);
    sql(&site.lab, "CREATE DATABASE resumed");
    until("it resumes", || Ok(site.source("SHOW DATABASES").contains("resumed"))).unwrap();
    fail_over(&site.lab);
    // The failover ends a session whose state the router cannot move.
    let second = Site::writer_at(&site.router(), "app", 500_001);

    succeeded(&site.adopt(&REVERT).output().unwrap());
    assert!(follower.0.wait().unwrap().success());
    for (first, writer) in [(1, writer), (500_001, second)] {
        let (query, expected) = count(first, writer.join().unwrap());
        assert_eq!(site.source(&query), expected);
    }
    assert_eq!(
        (site.source(EVENTS).as_str(), sql(&site.lab, EVENTS).as_str()),
        ("weekly\tENABLED", "")
    );
    assert!(!site.source("SHOW DATABASES").contains("seaweedfs"));
    assert_eq!(
        succeeded(&client(&site.address, "late", "SELECT MAX(note) FROM shop.all_notes")),
        "new"
    );
    assert!(failed(&client(&site.address, "boss", "DO 1")).contains(ACCOUNT_LOCKED));
    assert!(!site.source("SHOW CREATE USER web@'web1.example.com'").contains("LOCK"));
    let writer = site.writer("app", 1_000_001);
    fail_over(&site.lab);
    site.assert_locked("app");
    succeeded(&site.adopt(&REVERT).output().unwrap());

    let output = site.adopt(&CUTOVER).output().unwrap();
    succeeded(&output);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("copying"));
    let (query, expected) = count(1_000_001, writer.join().unwrap());
    assert_eq!(sql(&site.lab, &query), expected);
    assert_eq!(sql(&site.lab, CONTENT), site.source(CONTENT));
    succeeded(&client(&site.router(), "app", "INSERT INTO shop.ledger VALUES (0)"));
    succeeded(&site.adopt(&REVERT).output().unwrap());
    assert_eq!(site.source("SELECT MIN(id) FROM shop.ledger"), "0");
}

/// Scenario: a revert meets different rows, or is terminated or killed behind the tier's fence. The tier opens again with its events,
/// and the source stays fenced.
#[test]
fn a_failed_revert_leaves_the_tier_open() {
    let site = adopted();
    let assert_open = || {
        succeeded(&client(&site.router(), "app", "DO 1"));
        assert_eq!(sql(&site.lab, EVENTS), "daily\tENABLED");
        assert!(failed(&client(&site.address, "app", "DO 1")).contains(ACCOUNT_LOCKED));
    };
    let unlogged = |statement: &str| site.source(&format!("SET tx_read_only=0, sql_log_bin=0; {statement}"));
    unlogged("UPDATE shop.legacy SET n = 2");
    site.refuses(&REVERT, &["`shop`.`legacy` (column `n`)", "the tier is open"]);
    assert_open();
    unlogged("UPDATE shop.legacy SET n = 1");
    for signal in [Signal::TERM, Signal::KILL] {
        interrupt_revert(&site, site.lab.binary(), signal);
        if signal == Signal::KILL {
            succeeded(&site.adopt(&[]).output().unwrap());
        }
        assert_open();
    }
    succeeded(&site.adopt(&REVERT).output().unwrap());
    assert_eq!(site.source(EVENTS), "daily\tENABLED");
}

/// Signals a revert by `program` once it has fenced the tier.
fn interrupt_revert(site: &Site, program: &Path, signal: Signal) {
    let (runtime, mut holder) = crate::site::connect(&site.address, "mover", "secret");
    runtime
        .block_on(mysql_async::prelude::Queryable::query_drop(
            &mut holder,
            "LOCK TABLE mysql.event READ",
        ))
        .unwrap();
    let mut revert = Background(site.adopt_with(program, &REVERT).spawn().unwrap());
    let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE info RLIKE '^(DROP|CREATE).* EVENT'";
    until("the revert is behind the fence", || Ok(site.source(waiting) == "1")).unwrap();
    site.assert_locked("app");
    revert.signal(signal);
    assert!(!revert.0.wait().unwrap().success());
    drop((holder, runtime));
}

/// Scenario: a release follows the tier back and is killed during a revert, and this build opens the tier again. The release then
/// reverts, and this build cuts over a second time. No write is lost or repeated.
#[test]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
fn the_revert_state_of_0_3_or_later_is_resumed() {
    let (site, release) = (Site::up(), release().unwrap());
    let old = |arguments: &[&str]| site.adopt_with(&release, arguments);
    let write = |address: &str, id: u32| {
        succeeded(&client(
            address,
            "app",
            &format!("INSERT INTO shop.ledger VALUES ({id})"),
        ));
    };
    let ledger = "SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.ledger";
    succeeded(&old(&CUTOVER).args(["--from", &site.address]).output().unwrap());
    for (program, id, expected) in [(release.as_path(), 1, "1"), (site.lab.binary(), 2, "1,2")] {
        write(&site.router(), id);
        let _follower = Background(site.adopt_with(program, &["--follow-back"]).spawn().unwrap());
        until("the source follows", || Ok(site.source(ledger) == expected)).unwrap();
    }

    interrupt_revert(&site, &release, Signal::KILL);
    succeeded(&site.adopt(&[]).output().unwrap());
    assert_eq!(sql(&site.lab, EVENTS), "daily\tENABLED");
    write(&site.router(), 3);

    succeeded(&old(&REVERT).output().unwrap());
    write(&site.address, 4);
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    write(&site.router(), 5);
    assert_eq!(sql(&site.lab, ledger), "1,2,3,4,5");
    assert_eq!(sql(&site.lab, EVENTS), "daily\tENABLED");
}

/// Scenario: a tier whose model registry is in use adopts a database, reverts and adopts it again. The registry's account is never
/// locked, and its catalog stays in the tier. A source that would replace either, or whose sequences cannot be followed, is refused.
#[test]
fn the_model_registry_stays_the_tiers_own() {
    let site = Site::up();
    sql(
        &site.lab,
        "CREATE DATABASE model_registry; CREATE USER model_registry IDENTIFIED BY 'secret'; \
         GRANT ALL ON model_registry.* TO model_registry; CREATE TABLE model_registry.registry_models (id INT AUTO_INCREMENT PRIMARY KEY)",
    );
    let dry_run = ["--dry-run", "--from", &site.address];
    for (change, undo, reason) in [
        (
            "CREATE DATABASE model_registry",
            "DROP DATABASE model_registry",
            "a database `model_registry`",
        ),
        (
            "CREATE USER model_registry",
            "DROP USER model_registry",
            "an account `model_registry`",
        ),
        (
            "SET GLOBAL binlog_row_image=MINIMAL",
            "SET GLOBAL binlog_row_image=FULL",
            "binlog_row_image=MINIMAL",
        ),
    ] {
        site.source(change);
        site.refuses(&dry_run, &[reason]);
        site.source(undo);
    }
    let first = [&CUTOVER[..], &["--from", &site.address]].concat();
    for step in [&first[..], &REVERT, &CUTOVER] {
        succeeded(&site.adopt(step).output().unwrap());
        let push = "INSERT INTO model_registry.registry_models VALUES ()";
        succeeded(&client(&site.router(), "model_registry", push));
    }
    assert_eq!(
        sql(&site.lab, "SELECT COUNT(*) FROM model_registry.registry_models"),
        "3"
    );
    assert!(!site.source("SHOW DATABASES").contains("model_registry"));
}
