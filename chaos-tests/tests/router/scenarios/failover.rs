//! What a client sees of a failover: nothing, or the truth.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::nemesis;
use quorate_chaos::wire::{Arg, End, Session, caps, command};

use crate::Case;
use crate::world::{RECOVERY, World};

pub(super) const CASES: &[Case] = &[
    ("a_lock_is_never_lost_in_silence", a_lock_is_never_lost_in_silence),
    (
        "statements_and_variables_survive_a_failover",
        statements_and_variables_survive_a_failover,
    ),
    ("a_server_that_dies_during_a_file", a_server_that_dies_during_a_file),
    (
        "a_failover_at_every_point_of_a_transaction",
        a_failover_at_every_point_of_a_transaction,
    ),
    ("commits_in_flight_are_resolved", commits_in_flight_are_resolved),
    (
        "implicit_commits_in_flight_are_resolved",
        implicit_commits_in_flight_are_resolved,
    ),
    (
        "numbers_of_a_sequence_hinder_no_transaction",
        numbers_of_a_sequence_hinder_no_transaction,
    ),
    (
        "an_error_that_drivers_pass_over_ends_no_transaction",
        an_error_that_drivers_pass_over_ends_no_transaction,
    ),
    (
        "a_result_that_was_begun_is_not_completed_from_elsewhere",
        a_result_that_was_begun_is_not_completed_from_elsewhere,
    ),
    (
        "an_update_in_flight_is_applied_once",
        an_update_in_flight_is_applied_once,
    ),
    (
        "a_statement_ends_even_if_no_failover_is_possible",
        a_statement_ends_even_if_no_failover_is_possible,
    ),
];

/// A client must not wait for the frozen server, which never answers if its machine is lost.
fn a_statement_ends_even_if_no_failover_is_possible(world: &World) -> Result<()> {
    world.lab.wait_healthy(RECOVERY)?;
    world.make(&["CREATE OR REPLACE TABLE s70b (id INT PRIMARY KEY AUTO_INCREMENT, v INT)"])?;
    let (primary, replicas) = (world.primary()?, world.replicas()?);
    let mut session = world.session()?;
    let under_way = thread::spawn(move || session.run("INSERT INTO s70b (v) SELECT SLEEP(2)"));
    thread::sleep(Duration::from_millis(500));
    // It may have acknowledged more than the other replica has, so no primary is elected without it.
    nemesis::freeze(&world.lab, &replicas[0])?;
    nemesis::freeze(&world.lab, &primary)?;
    let ended = under_way.join();
    nemesis::thaw(&world.lab, &primary)?;
    nemesis::thaw(&world.lab, &replicas[0])?;
    world.lab.wait_healthy(RECOVERY)?;
    let Ok(Err(error)) = ended else {
        anyhow::bail!("{ended:?} from a server that hangs")
    };
    let message = format!("{error:#}");
    ensure!(message.contains("the outcome is unknown"), "{message}");
    Ok(())
}

fn a_lock_is_never_lost_in_silence(world: &World) -> Result<()> {
    let mut session = world.session()?;
    ensure!(session.value("SELECT GET_LOCK('s58', 1)")? == "1");
    world.fail_over()?;
    let after = session.query("SELECT IS_USED_LOCK('s58') = CONNECTION_ID()");
    ensure!(
        !after.is_ok_and(|reply| reply.error().is_none()),
        "the lock was lost without an error"
    );
    ensure!(world.session()?.value("SELECT GET_LOCK('s58', 1)")? == "1");
    Ok(())
}

fn statements_and_variables_survive_a_failover(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s61f (id INT PRIMARY KEY, v INT)",
        "INSERT INTO s61f VALUES (1, 1)",
    ])?;
    let mut session = world.session()?;
    session.run("SET @kept = 'kept', sql_mode = 'ANSI_QUOTES', time_zone = '+05:00'")?;
    session.run("USE compat")?;
    let ids = (0..50)
        .map(|nth| Ok(session.prepare(&format!("SELECT v + ? + {nth} FROM s61f"))?.id))
        .collect::<Result<Vec<_>>>()?;
    for id in &ids {
        session.execute(*id, &[Arg::Int(1)])?;
    }
    let insert = session.prepare("INSERT INTO s61f VALUES (?, ?)")?.id;
    let mut tracking = world.session()?;
    tracking.run("BEGIN")?;
    tracking.run("SET session_track_system_variables = 'tx_isolation', max_statement_time = 77")?;
    tracking.run("INSERT INTO s61f VALUES (3, 3)")?;
    world.fail_over()?;
    for (nth, id) in ids.iter().enumerate() {
        let reply = session.execute_with(*id, &[Arg::Int(10)], false, false)?;
        ensure!(reply.error().is_none(), "statement {nth}: {:?}", reply.error());
        ensure!(
            reply.sets[0].rows[0][0] == Some((nth + 11).to_string()),
            "{:?}",
            reply.sets
        );
    }
    session.execute(insert, &[Arg::Int(2), Arg::Int(2)])?;
    for (sql, value) in [
        ("SELECT @kept", "kept"),
        ("SELECT @@sql_mode", "ANSI_QUOTES"),
        ("SELECT @@time_zone", "+05:00"),
        ("SELECT DATABASE()", "compat"),
        ("SELECT COUNT(*) FROM s61f", "2"),
    ] {
        ensure!(session.value(sql)? == value, "{sql}");
    }
    tracking.run("COMMIT")?;
    for id in 4..7 {
        let before = tracking.value("SHOW QUORATE TOKEN")?;
        tracking.run(&format!("INSERT INTO s61f VALUES ({id}, {id})"))?;
        ensure!(
            tracking.value("SHOW QUORATE TOKEN")? != before,
            "no position was reported"
        );
        let rows = tracking.value("SELECT COUNT(*) FROM s61f")?;
        ensure!(rows == id.to_string(), "{rows} rows in the place of {id}");
    }
    ensure!(tracking.value("SELECT @@max_statement_time")? == "77.000000");
    Ok(())
}

fn a_server_that_dies_during_a_file(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s63k (a INT PRIMARY KEY, b VARCHAR(200))"])?;
    world.lab.wait_healthy(RECOVERY)?;
    let epoch = world.lab.status()?.epoch;
    let mut login = world.through()?;
    login.caps |= caps::LOCAL_FILES;
    let mut session = Session::open(&login)?;
    session.send(
        command::QUERY,
        b"LOAD DATA LOCAL INFILE 'none' INTO TABLE s63k FIELDS TERMINATED BY ','",
    )?;
    ensure!(session.packet()?.first() == Some(&0xfb), "no request for a file");
    session.chunk(b"1,one\n2,two\n")?;
    nemesis::kill_server(&world.lab, &world.primary()?)?;
    // Sends may succeed or not; what counts is that the end is an error, and soon.
    let rest = (3..20_000_u32).try_for_each(|row| session.chunk(format!("{row},x\n").as_bytes()));
    let answer = rest.and_then(|()| session.chunk(&[])).and_then(|()| session.packet());
    ensure!(
        !answer.is_ok_and(|packet| packet.first() == Some(&0)),
        "a file was loaded into a dead server"
    );
    world.open_after(epoch)?;
    ensure!(
        world.session()?.value("SELECT COUNT(*) FROM s63k")? == "0",
        "half a file was loaded"
    );
    Ok(())
}

/// A session in a transaction that a failover meets at some point.
struct Point {
    name: &'static str,
    before: &'static [&'static str],
    after: &'static [&'static str],
    /// What the point's row holds if all of it succeeded, and if it did not; none if there is no row.
    kept: (Option<&'static str>, Option<&'static str>),
}

/// What is done before and after the failover. `#` stands for the point's number, so that none meets another's rows; after
/// `!` comes a statement that must fail.
const POINTS: &[Point] = &[
    Point {
        name: "before the first read",
        before: &["BEGIN"],
        after: &["INSERT INTO s66 VALUES (#, 1)", "COMMIT"],
        kept: (Some("1"), None),
    },
    Point {
        name: "before the first write",
        before: &["BEGIN", "SELECT COUNT(*) FROM s66 WHERE id = #"],
        after: &["INSERT INTO s66 VALUES (#, 1)", "COMMIT"],
        kept: (Some("1"), None),
    },
    Point {
        name: "after a write",
        before: &["BEGIN", "INSERT INTO s66 VALUES (#, 1)"],
        after: &["UPDATE s66 SET v = v + 1 WHERE id = #", "COMMIT"],
        kept: (Some("2"), None),
    },
    Point {
        name: "before COMMIT",
        before: &[
            "BEGIN",
            "INSERT INTO s66 VALUES (#, 1)",
            "UPDATE s66 SET v = v + 1 WHERE id = #",
        ],
        after: &["COMMIT"],
        kept: (Some("2"), None),
    },
    Point {
        name: "before ROLLBACK",
        before: &["BEGIN", "INSERT INTO s66 VALUES (#, 1)"],
        after: &["ROLLBACK"],
        kept: (None, None),
    },
    Point {
        name: "without autocommit",
        before: &["SET autocommit = 0", "INSERT INTO s66 VALUES (#, 1)"],
        after: &["UPDATE s66 SET v = 2 WHERE id = #", "COMMIT"],
        kept: (Some("2"), None),
    },
    Point {
        name: "after a savepoint",
        before: &["BEGIN", "SAVEPOINT a", "INSERT INTO s66 VALUES (#, 1)"],
        after: &["ROLLBACK TO a", "COMMIT"],
        kept: (None, None),
    },
    Point {
        name: "after an implicit commit",
        before: &[
            "BEGIN",
            "INSERT INTO s66 VALUES (#, 1)",
            "CREATE TABLE IF NOT EXISTS s66i (id INT)",
        ],
        after: &["UPDATE s66 SET v = 2 WHERE id = #", "COMMIT"],
        kept: (Some("2"), Some("1")),
    },
    // DDL commits the preceding transaction even if it then fails, which no flag in its reply shows. A replay would
    // increment twice.
    Point {
        name: "after a definition that failed",
        before: &[
            "INSERT INTO s66 VALUES (#, 1)",
            "BEGIN",
            "UPDATE s66 SET v = v + 1 WHERE id = #",
            "!CREATE TABLE s66 (id INT)",
        ],
        after: &["COMMIT"],
        kept: (Some("2"), Some("2")),
    },
    Point {
        name: "between transactions",
        before: &["BEGIN", "INSERT INTO s66 VALUES (#, 1)", "COMMIT AND CHAIN"],
        after: &["UPDATE s66 SET v = 2 WHERE id = #", "COMMIT"],
        kept: (Some("2"), Some("1")),
    },
];

fn a_failover_at_every_point_of_a_transaction(world: &World) -> Result<()> {
    world.make(&[
        "DROP TABLE IF EXISTS s66i",
        "CREATE OR REPLACE TABLE s66 (id INT PRIMARY KEY, v INT)",
    ])?;
    let mut sessions = Vec::new();
    for (id, point) in POINTS.iter().enumerate() {
        let mut session = world.session()?;
        for sql in point.before {
            let sql = sql.replace('#', &id.to_string());
            match sql.strip_prefix('!') {
                Some(sql) => drop(session.refused(sql)?),
                None => drop(session.run(&sql)?),
            }
        }
        sessions.push(session);
    }
    world.fail_over()?;
    for ((id, point), session) in POINTS.iter().enumerate().zip(&mut sessions) {
        let mut statements = point.after.iter().map(|sql| sql.replace('#', &id.to_string()));
        let ended = statements.try_for_each(|sql| session.run(&sql).map(drop));
        // The whole of it, or what was committed before the failover: never a part, and nothing twice.
        let found = world.direct()?.rows(&format!("SELECT v FROM s66 WHERE id = {id}"))?;
        let found = found.first().and_then(|row| row[0].clone());
        let (done, failed) = point.kept;
        let wanted = if ended.is_ok() { done } else { failed };
        ensure!(found.as_deref() == wanted, "{}: {found:?} after {ended:?}", point.name);
    }
    Ok(())
}

/// The outcomes of one client's increments.
#[derive(Debug, Default)]
struct Outcomes {
    done: u64,
    unknown: u64,
    errors: Vec<String>,
}

/// Eight clients increment counters while the primary is killed twice; every counter must match its client's outcomes.
fn count(world: &World, table: &str, increment: fn(&mut Session, &str, u64) -> Result<()>) -> Result<()> {
    const CLIENTS: u64 = 8;
    world.make(&[
        &format!("CREATE OR REPLACE TABLE {table} (id INT PRIMARY KEY, n BIGINT)"),
        &format!("INSERT INTO {table} SELECT seq, 0 FROM seq_1_to_{CLIENTS}"),
    ])?;
    let stop = std::sync::atomic::AtomicBool::new(false);
    let login = world.through()?;
    let outcomes = thread::scope(|scope| {
        let threads: Vec<_> = (1..=CLIENTS)
            .map(|id| {
                let (login, stop) = (&login, &stop);
                scope.spawn(move || {
                    let mut outcomes = Outcomes::default();
                    let mut session = None;
                    while !stop.load(std::sync::atomic::Ordering::Relaxed) {
                        let Some(open) = &mut session else {
                            session = Session::open(login).ok();
                            continue;
                        };
                        match increment(open, table, id) {
                            Ok(()) => outcomes.done += 1,
                            Err(error) => {
                                outcomes.unknown += 1;
                                outcomes.errors.push(format!("{error:#}"));
                                session = None;
                            }
                        }
                    }
                    outcomes
                })
            })
            .collect();
        let killed = (0..2).try_for_each(|_| {
            thread::sleep(Duration::from_millis(500));
            world.fail_over()
        });
        thread::sleep(Duration::from_millis(500));
        stop.store(true, std::sync::atomic::Ordering::Relaxed);
        let outcomes: Vec<Outcomes> = threads.into_iter().filter_map(|thread| thread.join().ok()).collect();
        killed.map(|()| outcomes)
    })?;
    let mut direct = world.direct()?;
    let counts = direct.rows(&format!("SELECT n FROM {table} ORDER BY id"))?;
    for (row, outcomes) in counts.iter().zip(&outcomes) {
        let n: u64 = row[0].as_deref().unwrap_or_default().parse()?;
        ensure!(n >= outcomes.done, "{n} is too few: {outcomes:?}");
        ensure!(n <= outcomes.done + outcomes.unknown, "{n} is too many: {outcomes:?}");
    }
    let errors: Vec<&String> = outcomes.iter().flat_map(|outcomes| &outcomes.errors).collect();
    ensure!(errors.is_empty(), "{} clients saw errors: {errors:?}", errors.len());
    Ok(())
}

fn commits_in_flight_are_resolved(world: &World) -> Result<()> {
    count(world, "s66c", |session, table, id| {
        session.run("BEGIN")?;
        session.run(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"))?;
        session.run("COMMIT").map(drop)
    })
}

/// Committed by what comes after it: it must not be executed once more.
fn implicit_commits_in_flight_are_resolved(world: &World) -> Result<()> {
    count(world, "s66b", |session, table, id| {
        session.run("BEGIN")?;
        session.run(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"))?;
        session.run("START TRANSACTION").map(drop)
    })?;
    count(world, "s66a", |session, table, id| {
        session.run("SET autocommit = 0")?;
        session.run(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"))?;
        session.run("SET autocommit = 1").map(drop)
    })
}

/// As ORMs do, it fetches a row's key before the insert.
fn numbers_of_a_sequence_hinder_no_transaction(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE SEQUENCE s66q",
        "CREATE OR REPLACE TABLE s66n (id INT PRIMARY KEY, v INT)",
    ])?;
    let mut session = world.session()?;
    session.run("BEGIN")?;
    let mut ids = Vec::new();
    for _ in 0..2 {
        let id = session.value("SELECT NEXT VALUE FOR s66q")?;
        session.run(&format!("INSERT INTO s66n VALUES ({id}, 1)"))?;
        ids.push(id);
    }
    world.fail_over()?;
    let next = session.value("SELECT NEXTVAL(s66q)")?;
    ensure!(!ids.contains(&next), "{next} was given before: {ids:?}");
    session.run("COMMIT")?;
    let kept = session.value("SELECT GROUP_CONCAT(id ORDER BY id) FROM s66n")?;
    ensure!(kept == ids.join(","), "{kept} in the place of {ids:?}");
    count(world, "s66s", |session, table, id| {
        session.run("BEGIN")?;
        session.value("SELECT NEXTVAL(s66q)")?;
        session.run(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"))?;
        session.run("COMMIT").map(drop)
    })
}

/// MySQL's driver for Java goes on without a prepared statement if it cannot have one, and pools go on after a ping.
fn an_error_that_drivers_pass_over_ends_no_transaction(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s66p (id INT PRIMARY KEY)"])?;
    let insert = |id: usize| format!("INSERT INTO s66p VALUES ({id})");
    let mut sessions = Vec::new();
    for (nth, begin) in ["BEGIN", "SET autocommit = 0", "BEGIN", "BEGIN"]
        .into_iter()
        .enumerate()
    {
        let mut session = world.session()?;
        for sql in [begin, &insert(10 * nth), "SELECT NOW(6)"] {
            session.run(sql)?;
        }
        sessions.push(session);
    }
    world.fail_over()?;
    for (nth, session) in sessions.iter_mut().enumerate() {
        if nth != 2 {
            session.prepare(&insert(10 * nth + 1))?;
        }
        if nth >= 2 {
            session.send(command::PING, b"")?;
            ensure!(session.packet()?.first() == Some(&0), "a ping has failed");
        }
        let next = if nth == 3 {
            "COMMIT".to_owned()
        } else {
            insert(10 * nth + 1)
        };
        let error = session.refused(&next)?;
        ensure!(error.code == 1213, "{error}");
        session.run("COMMIT")?;
    }
    ensure!(
        world.direct()?.value("SELECT COUNT(*) FROM s66p")? == "0",
        "a part was committed"
    );
    Ok(())
}

fn an_update_in_flight_is_applied_once(world: &World) -> Result<()> {
    count(world, "s69", |session, table, id| {
        session
            .run(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id}"))
            .map(drop)
    })
}

fn a_result_that_was_begun_is_not_completed_from_elsewhere(world: &World) -> Result<()> {
    world.lab.wait_healthy(RECOVERY)?;
    let epoch = world.lab.status()?.epoch;
    let mut session = world.session()?;
    session.run("BEGIN")?;
    session.send(
        command::QUERY,
        b"SELECT seq, REPEAT('x', 2000), SLEEP(0.001) FROM seq_1_to_20000",
    )?;
    for _ in 0..100 {
        session.packet()?;
    }
    nemesis::kill_server(&world.lab, &world.primary()?)?;
    let end = loop {
        match session.packet() {
            Ok(packet) if packet.first() == Some(&0xff) => break "an error packet",
            Ok(packet) if packet.first() == Some(&0xfe) => break "success",
            Ok(_) => {}
            Err(_) => break "a broken connection",
        }
    };
    ensure!(end != "success", "a dead server's result was completed");
    world.open_after(epoch)?;
    // A session that is still there is in order.
    if let Ok(reply) = session.query("SELECT 1") {
        let rows = reply.sets.first().map(|set| (&set.rows, &set.end));
        let fine = rows.is_some_and(|(rows, end)| *rows == [[Some("1".to_owned())]] || matches!(end, End::Failed(_)));
        ensure!(fine, "{reply:?}");
    }
    Ok(())
}
