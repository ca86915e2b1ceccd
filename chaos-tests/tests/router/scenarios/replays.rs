//! An open transaction is executed again on the next primary, as the client has seen it, or not at all.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::Arg;

use super::transactions::prepared;
use crate::Case;
use crate::world::{RECOVERY, World};

pub(super) const CASES: &[Case] = &[
    ("what_was_read_stays_true_or_the_transaction_fails", not_repeatable),
    ("a_lost_write_through_a_view_is_not_acknowledged", write_through_view),
    ("rows_keep_the_ids_that_were_seen", rows_keep_the_ids_that_were_seen),
    (
        "an_id_that_the_client_gave_is_no_triggers",
        an_id_that_the_client_gave_is_no_triggers,
    ),
    (
        "triggers_and_functions_take_ids_of_their_own",
        triggers_and_functions_take_ids_of_their_own,
    ),
    (
        "the_last_id_before_a_transaction_is_not_the_last_one_in_it",
        the_last_id_before_a_transaction_is_not_the_last_one_in_it,
    ),
    ("rows_keep_their_ids_without_begin", no_begin),
    ("the_statement_prepared_last_is_that_of_then", prepared_last),
    ("row_counts_are_those_that_were_seen", row_count),
    (
        "parameters_keep_the_types_that_they_had",
        parameters_keep_the_types_that_they_had,
    ),
    (
        "writes_made_under_earlier_settings_replay_unchanged",
        writes_made_under_earlier_settings_replay_unchanged,
    ),
    (
        "a_prepared_statement_keeps_its_original_settings",
        a_prepared_statement_keeps_its_original_settings,
    ),
];

fn not_repeatable(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s67 (id INT PRIMARY KEY, v VARCHAR(64))"])?;
    let sources = [
        "NOW(6)",
        "RAND()",
        "UUID()",
        "@@server_id",
        "CONNECTION_ID()",
        "@@hostname",
        "SYSDATE(6)",
        "LAST_INSERT_ID()",
    ];
    let mut sessions = Vec::new();
    for (id, source) in sources.iter().enumerate() {
        let mut session = world.session()?;
        session.run("BEGIN")?;
        session.run(&format!("INSERT INTO s67 VALUES ({id}, {source})"))?;
        let seen = session.value(&format!("SELECT v FROM s67 WHERE id = {id}"))?;
        sessions.push((id, source, session, seen));
    }
    world.fail_over()?;
    for (id, source, mut session, seen) in sessions {
        let Ok(now) = session.value(&format!("SELECT v FROM s67 WHERE id = {id}")) else {
            continue;
        };
        ensure!(now == seen, "{source}: {now} in the place of {seen}");
        if session.run("COMMIT").is_ok() {
            let kept = world.direct()?.value(&format!("SELECT v FROM s67 WHERE id = {id}"))?;
            ensure!(kept == seen, "{source}: {kept} was committed where {seen} was seen");
        }
    }
    Ok(())
}

/// The new primary does not know the ids that were assigned to open transactions, and would reassign them in another
/// order.
fn rows_keep_the_ids_that_were_seen(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s67i (id INT AUTO_INCREMENT PRIMARY KEY, parent INT)"])?;
    let mut sessions = Vec::new();
    for number in 0..4 {
        let mut session = world.session()?;
        session.run("BEGIN")?;
        let mut ids = vec!["NULL".to_owned()];
        for _ in 0..3 {
            let parent = ids.last().cloned().unwrap_or_default();
            let insert = format!("INSERT INTO s67i (parent) VALUES ({parent})");
            match number {
                0 => session.run(&insert).map(drop)?,
                1 => session.run(&format!("{insert} RETURNING id")).map(drop)?,
                _ => prepared(&mut session, &insert)?,
            }
            ids.push(session.value("SELECT LAST_INSERT_ID()")?);
        }
        sessions.push((session, ids));
    }
    world.fail_over()?;
    // The last one first.
    for (session, ids) in sessions.iter_mut().rev() {
        session.run("COMMIT").with_context(|| format!("{ids:?}"))?;
        for pair in ids.windows(2) {
            let parent = format!("SELECT IFNULL(parent, 'NULL') FROM s67i WHERE id = {}", pair[1]);
            ensure!(session.value(&parent)? == pair[0], "{ids:?}");
        }
    }
    // Nothing of it is left for the next row.
    let (session, _) = &mut sessions[0];
    session.run("INSERT INTO s67i () VALUES ()")?;
    let (next, rows) = (
        session.value("SELECT LAST_INSERT_ID()")?,
        session.value("SELECT COUNT(*) FROM s67i")?,
    );
    ensure!(next.parse::<u32>()? > 12 && rows == "13", "row {next} of {rows}");
    Ok(())
}

/// Lets the test's account make triggers and functions. A server that was restarted has forgotten it.
pub(super) fn allow_programs(world: &World) -> Result<()> {
    world.lab.wait_healthy(RECOVERY)?;
    for node in world.info()?.mariadb {
        world.on_server(&node.id, "SET GLOBAL log_bin_trust_function_creators = 1")?;
    }
    Ok(())
}

/// A server reports an id that the client supplied in the same way as a generated one.
fn an_id_that_the_client_gave_is_no_triggers(world: &World) -> Result<()> {
    allow_programs(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE s67n (id INT AUTO_INCREMENT PRIMARY KEY)",
        "CREATE OR REPLACE TABLE s67log (id INT AUTO_INCREMENT PRIMARY KEY, row INT)",
        "CREATE OR REPLACE TRIGGER s67n_log AFTER INSERT ON s67n FOR EACH ROW INSERT INTO s67log (row) VALUES (NEW.id)",
    ])?;
    let mut session = world.session()?;
    for sql in [
        "BEGIN",
        "INSERT INTO s67n VALUES (500)",
        "INSERT INTO s67n VALUES (NULL)",
        "INSERT INTO s67n VALUES (50)",
    ] {
        session.run(sql)?;
    }
    world.fail_over()?;
    session.run("COMMIT")?;
    let kept = session.value("SELECT GROUP_CONCAT(id, ':', row ORDER BY id) FROM s67log")?;
    ensure!(kept == "1:500,2:501,3:50", "{kept}");
    Ok(())
}

/// They must not consume the ids that the replay has reserved for the statement's own rows.
fn triggers_and_functions_take_ids_of_their_own(world: &World) -> Result<()> {
    allow_programs(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE s67r (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "CREATE OR REPLACE TABLE s67a (id INT AUTO_INCREMENT PRIMARY KEY, v INT) AUTO_INCREMENT = 500",
        "CREATE OR REPLACE TRIGGER s67r_log BEFORE INSERT ON s67r FOR EACH ROW INSERT INTO s67a (v) VALUES (1), (2)",
        "CREATE OR REPLACE TABLE s67f (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "CREATE OR REPLACE FUNCTION s67_number() RETURNS INT MODIFIES SQL DATA BEGIN INSERT INTO s67a (v) VALUES (3); RETURN 7; END",
        // A counter that begins elsewhere is on every server once there is a row.
        "INSERT INTO s67a (v) VALUES (0)",
    ])?;
    let mut sessions = Vec::new();
    for insert in [
        "INSERT INTO s67r (v) VALUES (6)",
        "INSERT INTO s67f (v) VALUES (s67_number())",
    ] {
        let mut session = world.session()?;
        session.run("BEGIN")?;
        session.run(insert)?;
        sessions.push((insert, session));
    }
    world.fail_over()?;
    for (insert, mut session) in sessions {
        // Alternatively, the client gets an error that makes it restart the transaction.
        let ended = session.query("COMMIT")?;
        ensure!(
            ended.error().is_none_or(|error| error.code == 1213),
            "{insert}: {ended:?}"
        );
        let lowest = session.value("SELECT MIN(id) FROM s67a")?;
        ensure!(lowest == "500", "{insert}: {lowest}");
    }
    Ok(())
}

fn the_last_id_before_a_transaction_is_not_the_last_one_in_it(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s67l (id INT AUTO_INCREMENT PRIMARY KEY, parent INT)"])?;
    let mut session = world.session()?;
    for sql in [
        "INSERT INTO s67l VALUES (NULL, NULL)",
        "BEGIN",
        "INSERT INTO s67l VALUES (NULL, LAST_INSERT_ID())",
        "INSERT INTO s67l VALUES (NULL, LAST_INSERT_ID())",
    ] {
        session.run(sql)?;
    }
    world.fail_over()?;
    session.run("COMMIT")?;
    let kept = session.value("SELECT GROUP_CONCAT(id, ':', parent ORDER BY id) FROM s67l")?;
    ensure!(kept == "2:1,3:2", "{kept}");
    ensure!(session.value("SELECT LAST_INSERT_ID()")? == "3");
    Ok(())
}

/// As JDBC does it. The new primary does not know the ids of the rolled-back rows.
fn no_begin(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s67b (id INT AUTO_INCREMENT PRIMARY KEY, v INT)"])?;
    let mut sessions = Vec::new();
    for _ in 0..2 {
        let mut session = world.session()?;
        for sql in [
            "SET autocommit = 0",
            "INSERT INTO s67b (v) VALUES (1), (2), (3)",
            "ROLLBACK",
            // Its own id may be in its text, too.
            "INSERT INTO s67b (v) VALUES (4), (8)",
        ] {
            session.run(sql)?;
        }
        let seen = session.value("SELECT LAST_INSERT_ID()")?;
        sessions.push((session, seen));
    }
    world.fail_over()?;
    for (session, seen) in &mut sessions {
        session.run("COMMIT")?;
        ensure!(
            session.value(&format!("SELECT v FROM s67b WHERE id = {seen}"))? == "4",
            "{seen}"
        );
    }
    Ok(())
}

/// MariaDB's driver for Java executes "the last one", to save a round trip.
fn prepared_last(world: &World) -> Result<()> {
    const LAST: u32 = u32::MAX;
    world.make(&[
        "CREATE OR REPLACE TABLE s67p (a INT, b INT)",
        "INSERT INTO s67p VALUES (0, 0)",
    ])?;
    let mut session = world.session()?;
    session.run("BEGIN")?;
    session.prepare("UPDATE s67p SET a = a + 1")?;
    session.execute(LAST, &[])?;
    session.prepare("UPDATE s67p SET b = b + 1")?;
    world.fail_over()?;
    session.execute(LAST, &[])?;
    session.run("COMMIT")?;
    let kept = session.value("SELECT CONCAT(a, b) FROM s67p")?;
    ensure!(kept == "11", "{kept}");
    Ok(())
}

fn row_count(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s67c (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "INSERT INTO s67c (v) VALUES (1), (1)",
    ])?;
    let mut session = world.session()?;
    for sql in [
        "BEGIN",
        "UPDATE s67c SET v = 2",
        "INSERT INTO s67c (v) VALUES (ROW_COUNT() + 10)",
    ] {
        session.run(sql)?;
    }
    world.fail_over()?;
    if session.run("COMMIT").is_ok() {
        let kept = session.value("SELECT MAX(v) FROM s67c")?;
        ensure!(kept == "12", "{kept}");
    }
    Ok(())
}

/// Clients send the types of parameters when they change, and a replay begins in the middle.
fn parameters_keep_the_types_that_they_had(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s67t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(64))"])?;
    let mut session = world.session()?;
    let insert = session.prepare("INSERT INTO s67t (v) VALUES (?)")?.id;
    session.execute(insert, &[Arg::Int(5)])?;
    session.run("BEGIN")?;
    session.execute_with(insert, &[Arg::Int(7)], false, false)?;
    session.execute(insert, &[Arg::Double(1.5)])?;
    session.execute_with(insert, &[Arg::Double(2.5)], false, false)?;
    session.execute(insert, &[Arg::Bytes(b"text".to_vec())])?;
    for piece in [&b"pie"[..], b"ces"] {
        session.long_data(insert, 0, piece)?;
    }
    session.execute(insert, &[Arg::Long])?;
    world.fail_over()?;
    session.run("COMMIT")?;
    let kept = session.value("SELECT GROUP_CONCAT(v ORDER BY id) FROM s67t")?;
    ensure!(kept == "5,7,1.5,2.5,text,pieces", "{kept}");
    Ok(())
}

/// `s67_other`, for the same account.
fn make_other_database(world: &World) -> Result<()> {
    world.lab.wait_healthy(RECOVERY)?;
    for sql in [
        "CREATE DATABASE IF NOT EXISTS s67_other",
        "GRANT ALL ON s67_other.* TO compat@localhost",
    ] {
        world.on_server(&world.primary()?, sql)?;
    }
    Ok(())
}

fn writes_made_under_earlier_settings_replay_unchanged(world: &World) -> Result<()> {
    make_other_database(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE s67s (id INT PRIMARY KEY, v VARCHAR(64), t TIMESTAMP NULL)",
        "CREATE OR REPLACE TABLE s67_other.s67s LIKE s67s",
    ])?;
    let insert = "INSERT INTO s67s VALUES (1, @name, '2026-01-01 12:00:00')";
    let kept = "SELECT CONCAT_WS(' ', v, UNIX_TIMESTAMP(t)) FROM s67s";
    for change in [
        "SET time_zone = '+05:00'",
        "USE s67_other",
        "SET @name = 'b'",
        "SET NAMES latin1",
    ] {
        let mut session = world.session()?;
        let own = session.value("SELECT DATABASE()")?;
        for sql in [
            "SET time_zone = '+00:00', @name = 'a'",
            "DELETE FROM s67s",
            "BEGIN",
            insert,
            change,
        ] {
            session.run(sql)?;
        }
        world.fail_over()?;
        // Alternatively, the client gets an error that makes it restart the transaction.
        if session.run("COMMIT").is_ok() {
            let found = session.value(&kept.replace("s67s", &format!("{own}.s67s")))?;
            ensure!(found == "a 1767268800", "{change}: {found}");
        }
    }
    Ok(())
}

/// A server keeps the default database and `sql_mode` with a prepared statement. Another one prepares it later.
fn a_prepared_statement_keeps_its_original_settings(world: &World) -> Result<()> {
    make_other_database(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE s67x (v VARCHAR(9))",
        "CREATE OR REPLACE TABLE s67_other.s67x (v VARCHAR(9))",
    ])?;
    let mut session = world.session()?;
    session.run("SET sql_mode = 'PIPES_AS_CONCAT'")?;
    let read = session.prepare("SELECT COUNT(*) || '1' FROM s67x")?.id;
    let write = session.prepare("INSERT INTO s67x VALUES ('5' || '1')")?.id;
    session.run("SET sql_mode = ''")?;
    session.run("USE s67_other")?;
    session.run("INSERT INTO s67x VALUES ('other')")?;
    // Reads were prepared on a replica, and go to the primary now.
    session.run("BEGIN")?;
    let rows = session.execute(read, &[])?;
    ensure!(rows.sets[0].rows == [[Some("01".to_owned())]], "{rows:?}");
    session.run("COMMIT")?;
    world.fail_over()?;
    session.execute(write, &[])?;
    let kept = session.value("SELECT CONCAT(DATABASE(), (SELECT v FROM compat.s67x), (SELECT v FROM s67x))")?;
    ensure!(kept == "s67_other51other", "{kept}");
    Ok(())
}

/// Scenario: Transactions select from views, and the primary is lost during their commits. The client whose view has written
/// through a function learns that the outcome is unknown. Clients that have only read get OK.
fn write_through_view(world: &World) -> Result<()> {
    allow_programs(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE visits (n INT)",
        "CREATE OR REPLACE TABLE doors (n INT PRIMARY KEY)",
        "CREATE OR REPLACE FUNCTION visit() RETURNS INT DETERMINISTIC BEGIN INSERT INTO visits VALUES (1); RETURN 1; END",
        "CREATE OR REPLACE VIEW visiting AS SELECT visit() AS n",
        "CREATE OR REPLACE VIEW counting AS SELECT COUNT(*) AS n FROM visits",
    ])?;
    let mut sessions = Vec::new();
    for (select, commit, writes) in [
        ("SELECT n FROM visiting", "COMMIT", true),
        ("SELECT n FROM visiting", "BEGIN", true),
        ("SELECT n, 'é' FROM counting", "COMMIT", false),
        ("SELECT COUNT(*) FROM doors for update", "COMMIT", false),
    ] {
        let mut session = world.session()?;
        session.run("BEGIN")?;
        session.run(select)?;
        sessions.push((session, commit, writes));
    }
    let epoch = world.lab.status()?.epoch;
    quorate_chaos::nemesis::freeze_server(&world.lab, &world.primary()?)?;
    let commits = sessions.into_iter().map(|(mut session, commit, writes)| {
        std::thread::spawn(move || {
            if !writes {
                return session.run(commit).map(drop);
            }
            let error = session.refused(commit)?;
            ensure!(error.code == 1180, "{error}");
            Ok(())
        })
    });
    for commit in Vec::from_iter(commits) {
        commit.join().ok().context("a client panicked")??;
    }
    world.open_after(epoch)?;
    ensure!(world.session()?.value("SELECT n FROM counting")? == "0");
    world.lab.wait_healthy(RECOVERY).map(drop)
}
