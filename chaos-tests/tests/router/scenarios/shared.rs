//! Sessions that share one server connection: each sees exactly its own settings.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::{Session, caps, command};

use crate::Case;
use crate::world::{PASSWORD, World};

pub(super) const CASES: &[Case] = &[
    ("variables_that_tick_or_are_used_up_are_no_constants", taking_turns),
    (
        "a_variable_without_a_scope_is_set_on_replicas_too",
        a_variable_without_a_scope_is_set_on_replicas_too,
    ),
    ("a_database_that_a_replica_does_not_name_is_not_chosen", no_database),
];

/// Makes sessions of the second router share one connection to each server, for as long as `seen` runs.
fn sharing(world: &World, seen: impl FnOnce(&mut Turns<'_>) -> Result<()>) -> Result<()> {
    let before = world.reconfigure("r2", &[("max_backends: 512", "max_backends: 1")])?;
    let login = World::login(&world.router("r2")?.rw);
    let done = Session::open(&login).and_then(|other| seen(&mut Turns { world, other }));
    world.restore("r2", &before)?;
    done
}

/// Another session that uses the connection in between.
struct Turns<'a> {
    world: &'a World,
    other: Session,
}

impl Turns<'_> {
    fn open(&self) -> Result<Session> {
        let mut login = World::login(&self.world.router("r2")?.rw);
        login.caps |= caps::LOCAL_FILES;
        Session::open(&login)
    }

    /// The next statement of any other session finds the primary's connection used.
    fn pass(&mut self) -> Result<()> {
        self.other.run("DO 1").map(drop)
    }
}

fn taking_turns(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE turns (id INT PRIMARY KEY AUTO_INCREMENT, v INT, at TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6))",
        "CREATE OR REPLACE TABLE turns_refused (id INT)",
    ])?;
    let mut admin = world.admin()?;
    for sql in [
        "CREATE OR REPLACE DATABASE turns_latin1 CHARACTER SET latin1",
        "CREATE TABLE turns_latin1.words (word VARCHAR(10))",
        "GRANT ALL ON turns_latin1.* TO compat@localhost",
    ] {
        admin.run(sql)?;
    }
    let done = sharing(world, |turns| {
        clocks(turns).context("SET timestamp")?;
        ids(turns).context("SET insert_id")?;
        files(turns).context("LOAD DATA LOCAL")?;
        refused(turns).context("state that is refused")
    });
    admin.run("DROP DATABASE turns_latin1")?;
    done
}

/// A clock that was set back to the server's runs.
fn clocks(turns: &mut Turns<'_>) -> Result<()> {
    for back in ["DEFAULT", "0"] {
        let mut session = turns.open()?;
        session.run("SET timestamp = 1000000000")?;
        turns.pass()?;
        let set = "SELECT UNIX_TIMESTAMP(), UNIX_TIMESTAMP(NOW())";
        let constant = || vec![vec![Some("1000000000".to_owned()); 2]];
        ensure!(session.rows(set)? == constant(), "it is not set on a replica");
        session.run(&format!("SET timestamp = {back}"))?;
        for _ in 0..2 {
            turns.pass()?;
            session.run("INSERT INTO turns (v) VALUES (1)")?;
        }
        let different = "SELECT COUNT(DISTINCT at) FROM turns WHERE v = 1";
        ensure!(
            session.value(different)? == "2",
            "{back}: the clock stands still where it writes"
        );
        let now = "SELECT NOW(6)";
        ensure!(
            session.value(now)? != session.value(now)?,
            "{back}: it stands still where it reads"
        );
        session.run("DELETE FROM turns")?;
    }
    // What only the server knows keeps the session there.
    let mut session = turns.world.session()?;
    session.run("SET @nothing = 0")?;
    session.run("SET timestamp = @nothing + 0")?;
    ensure!(
        session.value("SELECT NOW(6)")? != session.value("SELECT NOW(6)")?,
        "the clock stands still"
    );
    Ok(())
}

/// An id for the next row is for one row, whichever connection inserts it.
fn ids(turns: &mut Turns<'_>) -> Result<()> {
    let mut session = turns.open()?;
    session.run("SET insert_id = 1000")?;
    session.value("SELECT 1")?;
    let mut last = 999;
    for _ in 0..3 {
        session.run("INSERT INTO turns (v) VALUES (2)")?;
        let id: u64 = session.value("SELECT LAST_INSERT_ID()")?.parse()?;
        ensure!(id > last && (last != 999 || id == 1000), "{id} after {last}");
        last = id;
        turns.pass()?;
        let again = session.value("SELECT LAST_INSERT_ID()")?;
        ensure!(again == id.to_string(), "LAST_INSERT_ID() is {again} after {id}");
    }
    session.run("SET last_insert_id = 5")?;
    turns.pass()?;
    ensure!(session.value("SELECT LAST_INSERT_ID()")? == "5");
    session.run("INSERT INTO turns (v) VALUES (2)")?;
    turns.pass()?;
    let id = session.value("SELECT LAST_INSERT_ID()")?;
    ensure!(id != "5", "LAST_INSERT_ID() went back to what was set");
    // What follows from a seed is where the seed is.
    let mut session = turns.world.session()?;
    session.run("SET rand_seed1 = 7, rand_seed2 = 9")?;
    let through = [session.value("SELECT RAND()")?, session.value("SELECT RAND()")?];
    let mut direct = turns.world.direct()?;
    direct.run("SET rand_seed1 = 7, rand_seed2 = 9")?;
    let around = [direct.value("SELECT RAND()")?, direct.value("SELECT RAND()")?];
    ensure!(through == around, "{through:?} instead of {around:?}");
    Ok(())
}

/// A file is read in the character set of the session's database.
fn files(turns: &mut Turns<'_>) -> Result<()> {
    let mut session = turns.open()?;
    session.run("USE turns_latin1")?;
    for _ in 0..2 {
        turns.pass()?;
        session.files = vec![b"caf\xE9\n".to_vec()];
        session.run("LOAD DATA LOCAL INFILE 'none' INTO TABLE words")?;
    }
    let stored = session.rows("SELECT DISTINCT HEX(word) FROM words")?;
    ensure!(stored == [[Some("636166E9".to_owned())]], "stored: {stored:?}");
    Ok(())
}

/// What is sent behind state that the server does not take is not executed.
fn refused(turns: &mut Turns<'_>) -> Result<()> {
    let mut admin = turns.world.admin()?;
    for sql in [
        "CREATE OR REPLACE ROLE turning",
        "GRANT turning TO compat@localhost",
        "CREATE OR REPLACE DATABASE turns_gone",
        "GRANT ALL ON turns_gone.* TO compat@localhost",
    ] {
        admin.run(sql)?;
    }
    for (set, unset) in [
        ("SET ROLE turning", "REVOKE turning FROM compat@localhost"),
        ("USE turns_gone", "DROP DATABASE turns_gone"),
    ] {
        let mut session = turns.open()?;
        session.run(set)?;
        let insert = session.prepare("INSERT INTO compat.turns_refused VALUES (2)")?.id;
        turns.pass()?;
        admin.run(unset)?;
        for statement in 0..2 {
            let reply = if statement == 0 {
                session.query("INSERT INTO compat.turns_refused VALUES (1)")
            } else {
                session.execute_with(insert, &[], false, true)
            };
            let went_well = reply.is_ok_and(|reply| reply.error().is_none());
            let stored = admin.value("SELECT COUNT(*) FROM compat.turns_refused")?;
            ensure!(
                (stored == "0") != went_well,
                "{set}: reported {went_well}, and {stored} rows"
            );
            admin.run("DELETE FROM compat.turns_refused")?;
        }
    }
    admin.run("DROP ROLE turning").map(drop)
}

/// Reads a variable on a replica.
fn on_a_replica(session: &mut Session, replica: &str, name: &str) -> Result<String> {
    session.value(&format!("/* quorate route to node {replica} */ SELECT @@{name}"))
}

fn a_variable_without_a_scope_is_set_on_replicas_too(world: &World) -> Result<()> {
    let replica = world.replicas()?.swap_remove(0);
    let mut session = world.session()?;
    for (set, name, value) in [
        ("SET @@sql_mode = 'ANSI_QUOTES'", "sql_mode", "ANSI_QUOTES"),
        ("SET @@sql_mode := ''", "sql_mode", ""),
        (
            "SET @x = 1, @@group_concat_max_len = 5 + 5",
            "group_concat_max_len",
            "10",
        ),
        (
            "SET sql_mode = 'ANSI', @@`lock_wait_timeout` = 77",
            "lock_wait_timeout",
            "77",
        ),
        (
            "SELECT 1; SET @@div_precision_increment = 9",
            "div_precision_increment",
            "9",
        ),
        (
            "BEGIN NOT ATOMIC SET @@max_length_for_sort_data = 77; END",
            "max_length_for_sort_data",
            "77",
        ),
    ] {
        session.run(set)?;
        let found = on_a_replica(&mut session, &replica, name)?;
        ensure!(found == value, "{set}: {found:?} on a replica");
    }
    let set = session.prepare("SET @@max_sort_length = ?")?.id;
    session.execute(set, &[quorate_chaos::wire::Arg::Int(99)])?;
    let found = on_a_replica(&mut session, &replica, "max_sort_length")?;
    ensure!(found == "99", "prepared: {found}");
    ensure!(session.call(command::RESET, &[])?.error().is_none());
    ensure!(
        on_a_replica(&mut session, &replica, "max_sort_length")? != "99",
        "after a reset"
    );
    Ok(())
}

fn no_database(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE nowhere (id INT PRIMARY KEY)",
        "CREATE OR REPLACE VIEW nowhere_view AS SELECT id FROM nowhere",
    ])?;
    let mut login = world.through()?;
    login.database = None;
    for read in [
        "SELECT * FROM compat.nowhere_view",
        "SELECT COUNT(*) FROM information_schema.columns",
        "SHOW CREATE VIEW compat.nowhere_view",
    ] {
        let mut session = Session::open(&login)?;
        for _ in 0..2 {
            session.run(read)?;
            session.run("BEGIN").with_context(|| format!("after {read}"))?;
            session.run("INSERT INTO compat.nowhere VALUES (1)")?;
            session.run("ROLLBACK")?;
            ensure!(session.value("SELECT DATABASE()")? == "NULL");
        }
    }
    // One that is dropped is chosen no more, neither here nor there.
    let mut admin = Session::open(&world.as_admin(world.through()?)?)?;
    for sql in [
        "CREATE DATABASE nowhere_db",
        "USE nowhere_db",
        "DROP DATABASE nowhere_db",
    ] {
        admin.run(sql)?;
    }
    ensure!(admin.value("SELECT DATABASE()")? == "NULL");
    let error = admin.refused("SELECT id FROM nowhere")?;
    ensure!(error.code == 1046, "{error}");
    ensure!(admin.value("SELECT COUNT(*) FROM compat.nowhere")? == "0");
    admin.change_user(crate::world::USER, PASSWORD, "compat")?;
    ensure!(admin.value("SELECT DATABASE()")? == "compat");
    Ok(())
}
