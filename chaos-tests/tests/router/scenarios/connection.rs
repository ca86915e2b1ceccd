//! State that exists on only one server connection and is queried later: its counters, its records and its last insert
//! id.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::wire::{Login, Session};

use super::state::{explained, pins};
use crate::Case;
use crate::sidecar::Sidecar;
use crate::world::World;

pub(super) const CASES: &[Case] = &[
    (
        "status_counters_cover_the_whole_session",
        status_counters_cover_the_whole_session,
    ),
    ("a_connection_is_asked_for_what_it_did_where_it_did_it", on_a_replica),
    ("the_last_id_is_found_as_null", auto_is_null),
    ("the_last_id_is_one_that_the_server_made", last_ids),
];

/// A silence in which a session without pins gives its connections back to such a router.
const SILENCE: Duration = Duration::from_millis(300);

/// A router that shares connections as soon as it may.
fn sharing(world: &World, id: &str) -> Result<Sidecar> {
    Sidecar::start(world, id, |config| config.pool.idle_ms = 1)
}

/// What each of these statements answers, with silence before it.
fn answers(login: &Login, statements: &[&str]) -> Result<Vec<Vec<Vec<Option<String>>>>> {
    let mut session = Session::open(login)?;
    let all = statements.iter().map(|sql| {
        thread::sleep(SILENCE);
        session.rows(sql)
    });
    all.collect()
}

fn status_counters_cover_the_whole_session(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s59m (id INT PRIMARY KEY, v INT)",
        "INSERT INTO s59m SELECT seq, seq FROM seq_1_to_20",
    ])?;
    let router = sharing(world, "counters")?;
    let counters = [
        "FLUSH STATUS",
        "SELECT v FROM compat.s59m WHERE id > 10 ORDER BY v",
        "UPDATE compat.s59m SET v = 0 WHERE id = 3",
        "SELECT COUNT(*) FROM compat.s59m WHERE id = 4",
        "SHOW STATUS LIKE 'Handler_read%'",
        "SHOW LOCAL STATUS LIKE 'Sort%'",
        "SELECT variable_value FROM information_schema.session_status WHERE variable_name = 'HANDLER_READ_KEY'",
    ];
    let profiles = [
        "SET profiling = 1",
        "SELECT 1 FROM compat.s59m WHERE id = 1",
        "DO 2",
        "SELECT 3 FROM compat.s59m WHERE id = 1",
        "SET profiling = 0",
        "SELECT query_id, COUNT(*) > 1 FROM information_schema.profiling GROUP BY query_id",
    ];
    let trace = [
        "SET optimizer_trace = 'enabled=on'",
        "EXPLAIN SELECT v FROM compat.s59m WHERE id = 5",
        "SELECT query FROM information_schema.optimizer_trace",
    ];
    for statements in [&counters[..], &profiles[..], &trace[..]] {
        let around = answers(&world.as_admin(world.around()?)?, statements)?;
        let through = answers(&world.as_admin(World::login(&router.rw))?, statements)?;
        for ((sql, around), through) in statements.iter().zip(around).zip(through) {
            ensure!(around == through, "{sql}: {around:?} directly, {through:?} through");
        }
    }
    Ok(())
}

/// A server's reply to an insert contains the row's id, whether the server or the client chose it.
fn last_ids(world: &World) -> Result<()> {
    let make = [
        "CREATE OR REPLACE TABLE s59i (id INT AUTO_INCREMENT PRIMARY KEY, v INT UNIQUE)",
        "INSERT INTO s59i VALUES (1, 1), (2, 2)",
    ];
    let changes = [
        "INSERT INTO s59i (v) VALUES (30)",
        "INSERT INTO s59i VALUES (50, 50)",
        "INSERT INTO s59i VALUES (-5, -5)",
        "INSERT INTO s59i (v) VALUES (31) RETURNING id",
        "INSERT INTO s59i (v) VALUES (1) ON DUPLICATE KEY UPDATE v = 100",
        "REPLACE INTO s59i VALUES (2, 2)",
        // Its generated id is 53, which merely coincides with a value in the statement.
        "INSERT INTO s59i (v) VALUES (53)",
        "SELECT LAST_INSERT_ID(77)",
        "UPDATE s59i SET v = LAST_INSERT_ID(v + 1000) WHERE id = 50",
        "DELETE FROM s59i",
    ];
    let statements: Vec<&str> = changes
        .into_iter()
        .flat_map(|sql| [sql, "SELECT LAST_INSERT_ID()"])
        .collect();
    let router = sharing(world, "ids")?;
    world.make(&make)?;
    let around = answers(&world.around()?, &statements)?;
    world.make(&make)?;
    let through = answers(&World::login(&router.rw), &statements)?;
    for ((sql, around), through) in statements.iter().zip(around).zip(through) {
        ensure!(around == through, "{sql}: {around:?} directly, {through:?} through");
    }
    Ok(())
}

fn on_a_replica(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s59r (id INT PRIMARY KEY)"])?;
    let router = sharing(world, "traces")?;
    let mut session = Session::open(&World::login(&router.rw))?;
    session.run("SET optimizer_trace = 'enabled=on'")?;
    ensure!(pins(&mut session)? == ["measurements"]);
    for node in world.replicas()? {
        let read = format!("/* quorate route to node {node} */ SELECT id FROM compat.s59r");
        for (database, table) in [
            ("compat", "information_schema.optimizer_trace"),
            ("information_schema", "OPTIMIZER_TRACE"),
        ] {
            session.run(&format!("USE {database}"))?;
            ensure!(session.rows(&read)?.is_empty());
            thread::sleep(SILENCE);
            let found = session.value(&format!("SELECT query FROM {table}"))?;
            ensure!(found == read, "in {database}: {found}");
        }
    }
    Ok(())
}

fn auto_is_null(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE s59n (id INT PRIMARY KEY AUTO_INCREMENT)"])?;
    let router = sharing(world, "last-ids")?;
    let mut session = Session::open(&World::login(&router.rw))?;
    session.run("SET sql_auto_is_null = 1")?;
    let text = "SELECT id FROM s59n WHERE id IS NULL";
    let prepared = session.prepare(text)?.id;
    for id in 1..4 {
        session.run("INSERT INTO s59n VALUES ()")?;
        thread::sleep(SILENCE);
        let found = session.rows(text)?;
        ensure!(found == [[Some(id.to_string())]], "{found:?} after id {id}");
    }
    session.run("INSERT INTO s59n VALUES ()")?;
    let found = session.execute(prepared, &[])?;
    ensure!(found.sets[0].rows.len() == 1, "prepared: {found:?}");
    session.run("SET sql_auto_is_null = 0")?;
    let target = |session: &mut Session| explained(session, text, "target");
    ensure!(target(&mut session)?.starts_with("replica"));
    // The server's global setting applies to sessions that do not override it.
    let primary = world.primary()?;
    world.on_server(&primary, "SET GLOBAL sql_auto_is_null = 1")?;
    let mut there = String::new();
    for _ in 0..100 {
        there = target(&mut world.session()?)?;
        if there == "primary" {
            break;
        }
        thread::sleep(Duration::from_millis(20));
    }
    world.on_server(&primary, "SET GLOBAL sql_auto_is_null = 0")?;
    ensure!(there == "primary", "with the global variable on: {there}");
    Ok(())
}
