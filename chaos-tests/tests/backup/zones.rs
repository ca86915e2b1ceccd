//! Stored generated columns that were written outside the default time zone. `make debian13` runs this on MariaDB 11.8.

use quorate_chaos::lab::Lab;

use crate::harness::{RECOVERY, Tier, fail_over, failed, sql, succeeded};
use crate::site::{CUTOVER, Site};

const VISITS: &str = "CREATE TABLE shop.visits (id INT PRIMARY KEY, at TIMESTAMP, h INT AS (HOUR(at)) STORED); \
    SET time_zone='+09:00'; INSERT INTO shop.visits (id, at) VALUES (1, '2026-03-01 01:00:00')";
const HOUR: &str = "SELECT h FROM shop.visits";

/// Whether the replicas compute such columns again.
pub(crate) fn recomputes(lab: &Lab) -> bool {
    !sql(lab, "SELECT @@version").starts_with("10.")
}

/// Scenario: the value survives an adoption and a failover. MariaDB 11.8 needs the remedy that the dry run names.
#[test]
fn an_adopted_value_is_the_same_on_the_replicas() {
    let site = Site::up();
    site.source(VISITS);
    site.source("CREATE TABLE shop.indexed (at TIMESTAMP PRIMARY KEY, v INT AS (HOUR(at)) VIRTUAL, KEY (v))");
    if recomputes(&site.lab) {
        let reasons = [
            "the generated column `h`",
            "ordinary column",
            "the index on the virtual column `v`",
        ];
        site.refuses(&["--from", &site.address, "--dry-run"], &reasons);
        site.refuses(&["--from", &site.address], &reasons);
        site.source("ALTER TABLE shop.visits MODIFY h INT; ALTER TABLE shop.indexed DROP INDEX v");
    }
    succeeded(
        &site
            .adopt(&[&["--from", &site.address], &CUTOVER[..]].concat())
            .output()
            .unwrap(),
    );
    fail_over(&site.lab);
    assert_eq!(sql(&site.lab, HOUR), "1");
}

/// Scenario: a restore replays the row and keeps its value. On MariaDB 11.8 it is refused, and `doctor` names the tables at risk.
#[test]
fn a_replayed_value_is_kept_or_refused() {
    let tier = Tier::up(&[]);
    tier.sql(&format!(
        "CREATE DATABASE shop; USE shop; {VISITS}; \
         CREATE TABLE chained (kind ENUM('a', 'b') COMMENT 'c', `a``t` TIMESTAMP(6), d DATE AS (`a``t`) VIRTUAL, y INT AS (YEAR(d)) STORED); \
         CREATE TABLE local (d DATETIME, at TIMESTAMP AS (d) STORED); \
         CREATE TABLE safe (at TIMESTAMP DEFAULT NOW(), d DATETIME, v DATE AS (at) VIRTUAL, s DATE AS (d) STORED, CHECK (at > 0)); \
         CREATE VIEW seen AS SELECT HOUR(at) FROM visits"
    ));
    tier.wait_archived();
    tier.ok(&["restore", "--table", "shop.safe", "--as", "shop.safe_copy"]);
    let restore = ["restore", "--database", "shop", "--overwrite"];
    if recomputes(&tier.lab) {
        let refusal = failed(&tier.lab.run(&restore).unwrap());
        for name in ["`h`", "`y`", "`local`", "--allow-changes"] {
            assert!(refusal.contains(name) && !refusal.contains("safe"), "{refusal}");
        }
        let tables = "time zone: shop.chained, shop.local, shop.visits";
        let doctor = tier.lab.await_output(&["--json", "doctor"], tables, RECOVERY).unwrap();
        assert!(doctor.contains("table.recomputed"), "{doctor}");
    } else {
        tier.ok(&restore);
    }
    assert_eq!(tier.sql(HOUR), "1");
}
