//! Generated schemas pass through adoption and restore unchanged, or are refused beforehand.
//!
//! Twenty or more share a database, because each restore starts a scratch server. `SCHEMA_SEED` selects other schemas.

mod generator;
mod oracle;

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::Value;

use self::generator::{Schema, generate};
use crate::harness::{failed, set_options, sql, succeeded};
use crate::site::{Background, CUTOVER, Site};
use crate::zones::recomputes;

const DATABASES: [(&str, &str); 4] = [
    ("d0", "utf8mb4_general_ci"),
    ("d1", "latin1_swedish_ci"),
    ("d2", "euckr_korean_ci"),
    ("d3", "utf8mb4_bin"),
];

const LENIENT: &str =
    "SET sql_mode=ALLOW_INVALID_DATES, check_constraint_checks=0, system_versioning_alter_history=KEEP;";

fn script(database: &str, parts: impl Iterator<Item = impl ToString>) -> String {
    format!(
        "USE {database};\n{}",
        String::from_iter(parts.map(|part| part.to_string()))
    )
}

/// Applies the remedy for each obstacle on the source. Returns the tables that were refused.
fn clear_obstacles(site: &Site) -> BTreeSet<String> {
    let mut refused = BTreeSet::new();
    loop {
        let output = site
            .adopt(&["--from", &site.address, "--dry-run", "--json"])
            .output()
            .unwrap();
        if output.status.success() {
            return refused;
        }
        assert!(!output.stdout.is_empty(), "{}", failed(&output));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        let obstacles = Vec::from_iter(
            report["obstacles"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it.as_str().unwrap()),
        );
        if let Some((names, _)) = obstacles.iter().find_map(|it| it.split_once(" are system-versioned")) {
            for (database, table) in names.split([',', ' ']).filter_map(|name| name.split_once('.')) {
                let has_period = site
                    .source(&format!("SHOW CREATE TABLE {database}.{table}"))
                    .contains("PERIOD");
                let period = if has_period {
                    ", DROP since, DROP till, DROP PERIOD FOR SYSTEM_TIME"
                } else {
                    ""
                };
                site.source(&format!(
                    "{LENIENT} ALTER TABLE {database}.{table} DROP SYSTEM VERSIONING{period}"
                ));
                refused.insert(table.to_owned());
            }
            continue;
        }
        // MariaDB 11 refuses these whatever their rows hold, so they prove nothing about the copy.
        let unconditional = |table: &String| {
            let mut own = obstacles.iter().filter(|it| it.contains(&format!("`{table}`")));
            own.all(|it| it.contains("may have other values")) && recomputes(&site.lab)
        };
        let mut remedied = BTreeSet::new();
        let (indexes, columns): (Vec<&str>, Vec<_>) = obstacles.iter().partition(|it| it.contains("the index on"));
        for names in indexes.iter().map(|it| Vec::from_iter(it.split('`'))) {
            site.source(&format!(
                "{LENIENT} ALTER TABLE {}.{} DROP INDEX {}",
                names[1], names[3], names[5]
            ));
            remedied.insert(names[3].to_owned());
        }
        remedied.extend(make_ordinary(site, &columns));
        refused.extend(remedied.into_iter().filter(|table| !unconditional(table)));
    }
}

/// The remedy for generated columns, which must keep their values.
fn make_ordinary(site: &Site, obstacles: &[&str]) -> BTreeSet<String> {
    let tables = BTreeSet::from_iter(obstacles.iter().map(|obstacle| {
        assert!(obstacle.contains("the generated column"), "{obstacle}");
        let names = Vec::from_iter(obstacle.split('`'));
        (names[1], names[3])
    }));
    for (database, table) in &tables {
        let stored = |item: &str| {
            site.source(&format!(
                "SELECT GROUP_CONCAT({item}) FROM information_schema.columns WHERE table_schema = '{database}' AND table_name = '{table}' \
                 AND extra LIKE 'STORED%'"
            ))
        };
        let changes = stored("CONCAT_WS(' ', 'MODIFY', column_name, column_type, CONCAT('COLLATE ', collation_name))");
        let read = format!(
            "SELECT {} FROM {database}.{table} ORDER BY id, at",
            stored("column_name")
        );
        let before = site.source(&read);
        site.source(&format!("{LENIENT} ALTER TABLE {database}.{table} {changes}"));
        assert_eq!(site.source(&read), before);
    }
    tables.into_iter().map(|(_, table)| table.to_owned()).collect()
}

/// Runs a migration until it has made its copy, however many tables that has.
fn copy(site: &Site) {
    let mut follower = Background(
        site.adopt(&["--from", &site.address])
            .stderr(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut log = String::new();
    for line in BufReader::new(follower.0.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap)
    {
        if line.starts_with("following") {
            return;
        }
        log += &(line + "\n");
    }
    unreachable!("{log}");
}

/// Drops and restores a database. Returns the tables that were refused; only their listed columns may change.
fn restore(site: &Site, database: &str) -> BTreeSet<String> {
    let read = || oracle::read(&|it| sql(&site.lab, it), database);
    let (expected, position) = (read(), sql(&site.lab, "SELECT @@gtid_binlog_pos"));
    sql(&site.lab, &format!("DROP DATABASE {database}"));
    let command = [
        "--json",
        "restore",
        "--database",
        database,
        "--to-gtid",
        position.split(',').next().unwrap(),
    ];
    let mut output = site.lab.run(&command).unwrap();
    let is_refused = !output.status.success();
    if is_refused {
        assert!(failed(&output).contains("--allow-changes"), "{}", failed(&output));
        assert_eq!(sql(&site.lab, &format!("SHOW DATABASES LIKE '{database}'")), "");
        output = site.lab.run(&[&command[..], &["--allow-changes"]].concat()).unwrap();
    }
    let outcome: Value = serde_json::from_str(&succeeded(&output)).unwrap();
    let (actual, mut refused, mut except) = (read(), BTreeSet::new(), Vec::new());
    for change in outcome["job"]["result"]["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it.as_str().unwrap())
    {
        assert!(is_refused && !change.contains("definition"), "{change}");
        let names = Vec::from_iter(change.split('`'));
        if change.contains("may have other values") {
            assert!(recomputes(&site.lab), "{change}");
            // Adoption has removed all such columns, so only a table that was created again can have one.
            assert!(names[3].starts_with('r'), "{change}");
            except.extend((!change.contains("the index on")).then(|| format!("{}\t{}", names[3], names[5])));
            continue;
        }
        refused.insert(names[3].to_owned());
        if change.contains("the index on") {
            continue;
        }
        let start = format!(
            "{}\t{}",
            names[3],
            if change.contains("history") { "" } else { names[5] }
        );
        assert!(
            expected.difference(&actual).any(|line| line.starts_with(&start)),
            "needless refusal: {change}"
        );
        except.push(start);
    }
    oracle::assert_equal(&expected, &actual, &except);
    refused
}

/// Returns how many passed both steps without a refusal.
fn pass_through(databases: usize, each: u64) -> usize {
    let base: u64 = std::env::var("SCHEMA_SEED").map_or(0, |seed| seed.parse().unwrap());
    let site = Site::up_with(Some("CET-1CEST,M3.5.0,M10.5.0/3"), true);
    set_options(&site.lab, "default_time_zone=Europe/Berlin");
    let schema = |number: u64, letter: char| generate(base + number, format!("{letter}{number:03}"));
    let mut groups: Vec<(&str, Vec<Schema>)> = Vec::new();
    for (index, (name, collation)) in (0..).zip(&DATABASES[..databases]) {
        let schemas = Vec::from_iter((index * each..(index + 1) * each).map(|number| schema(number, 's')));
        let create = script(name, schemas.iter().map(|it| &it.first));
        site.source(&format!(
            "CREATE DATABASE {name} COLLATE {collation}; {create} ALTER DATABASE COLLATE utf8mb4_bin"
        ));
        groups.push((name, schemas));
    }
    let mut refused = clear_obstacles(&site);
    copy(&site);
    site.lab.must(&["backup", "create"]).unwrap();
    for (name, schemas) in &groups {
        site.source(&script(name, schemas.iter().map(|it| &it.later)));
    }
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    for (name, schemas) in &groups {
        oracle::assert_equal(
            &oracle::read(&|it| site.source(it), name),
            &oracle::read(&|it| sql(&site.lab, it), name),
            &[],
        );
        // What adoption has refused is created in the tier as it was, for the restore.
        let numbers = schemas
            .iter()
            .filter(|it| refused.contains(&format!("{}_t", it.prefix)))
            .map(|it| it.prefix[1..].parse().unwrap());
        let again = Vec::from_iter(numbers.map(|number| schema(number, 'r')));
        sql(
            &site.lab,
            &script(name, again.iter().flat_map(|it| [&it.first, &it.later])),
        );
        refused.extend(restore(&site, name).iter().map(|table| table.replacen('r', "s", 1)));
    }
    groups.iter().map(|(_, schemas)| schemas.len()).sum::<usize>() - refused.len()
}

/// Scenario: 20 generated schemas are adopted, dropped and restored.
#[test]
fn some_generated_schemas_are_unchanged_or_refused() {
    let passed = pass_through(1, 20);
    assert!(passed >= 14, "{passed}");
}

/// Scenario: of 200 generated schemas, at least 160 read the same after adoption and restore. The others are refused beforehand,
/// and pass after the remedy.
#[test]
fn two_hundred_generated_schemas_are_unchanged_or_refused() {
    let passed = pass_through(4, 50);
    eprintln!("{passed} of 200 schemas passed unchanged");
    assert!(passed >= 160, "{passed}");
}

/// Scenario: a view was created in a latin1 session over a Korean column name, which `SHOW CREATE` prints as `?`. Adoption and restore
/// refuse it, and succeed with their remedies.
#[test]
fn a_definition_that_cannot_be_printed_is_refused() {
    const VIEW: &str = "CREATE OR REPLACE VIEW shop.v AS SELECT * FROM shop.t";
    let site = Site::up_with(None, true);
    site.source(&format!(
        "CREATE TABLE shop.t (`한` INT PRIMARY KEY); SET NAMES latin1; {VIEW}"
    ));
    site.refuses(&["--from", &site.address], &["view `v`", "utf8mb4"]);
    site.source(VIEW);
    succeeded(&site.adopt(&CUTOVER).output().unwrap());
    sql(&site.lab, &format!("SELECT `한` FROM shop.v; SET NAMES latin1; {VIEW}"));
    let restore = ["restore", "--database", "shop", "--overwrite", "--allow-changes"];
    let refusal = failed(&site.lab.run(&restore[..4]).unwrap());
    assert!(
        refusal.contains("view `v`") && refusal.contains("--allow-changes"),
        "{refusal}"
    );
    assert!(site.lab.must(&restore).unwrap().contains("view `v`"));
}
