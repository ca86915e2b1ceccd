//! Session state and account limits behave as on one server, although backend connections are pooled.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wait::{stays, until};
use quorate_chaos::wire::{Login, ServerError, Session, caps, command};

use crate::Case;
use crate::sidecar::Sidecar;
use crate::world::{PASSWORD, World};

pub(super) const CASES: &[Case] = &[
    ("a_lock_taken_by_stored_code_lasts_as_long_as_its_session", hidden_locks),
    ("a_lock_that_cannot_be_kept_ends_its_session", lost_lock),
    ("a_statement_that_takes_a_lock_on_a_replica_fails", replica_lock),
    (
        "a_client_that_disconnects_during_a_statement_loses_its_locks",
        disconnect,
    ),
    ("results_of_the_previous_statement_survive_pooling", diagnostics),
    ("a_statement_without_a_table_keeps_the_warnings", tableless),
    ("a_warning_does_not_keep_a_connection_from_other_sessions", warning),
    ("set_global_applies_to_new_sessions_on_every_server", globals),
    ("max_user_connections_counts_open_sessions", connection_limit),
    ("max_password_errors_blocks_an_account", password_errors),
    ("a_failing_cursor_sends_no_extra_eof", failing_cursor),
    (
        "a_procedure_with_an_open_cursor_returns_empty_results",
        procedure_cursor,
    ),
    ("a_default_database_may_have_a_wide_character_set", wide_database),
];

/// Several times the idle time of [`pooling`], during which a session may wrongly lose its connection.
const WATCHED: Duration = Duration::from_millis(600);
const ROUTINES: [&str; 6] = [
    "CREATE OR REPLACE FUNCTION take(name TEXT) RETURNS INT RETURN GET_LOCK(name, 0)",
    "CREATE OR REPLACE PROCEDURE taking(name TEXT) DO GET_LOCK(name, 0)",
    "CREATE OR REPLACE FUNCTION take_and_fail(name TEXT) RETURNS INT BEGIN DO GET_LOCK(name, 0); RETURN (SELECT 1 UNION SELECT 2); END",
    "CREATE OR REPLACE TABLE plain (v INT)",
    "CREATE OR REPLACE TABLE locking (name TEXT)",
    "CREATE TRIGGER locking AFTER INSERT ON locking FOR EACH ROW DO GET_LOCK(NEW.name, 0)",
];

/// A router whose idle sessions release their connections at once.
fn pooling(world: &World, id: &str, max_backends: usize) -> Result<(Sidecar, Login)> {
    let router = Sidecar::start(world, id, |config| {
        config.pool.idle_ms = 100;
        config.pool.max_backends = max_backends;
    })?;
    let login = World::login(&router.rw);
    Ok((router, login))
}

fn is_used(server: &mut Session, lock: &str) -> Result<bool> {
    Ok(server.value(&format!("SELECT IS_USED_LOCK('{lock}') IS NOT NULL"))? == "1")
}

/// Waits until a session has no backend connection.
fn released(login: &Login, session: &Session) -> Result<()> {
    let (mut observer, id) = (Session::open(login)?, session.id.to_string());
    until("the release of the session's connections", || {
        let rows = observer.rows("SHOW QUORATE SESSIONS")?;
        let row = rows.iter().find(|row| row[0].as_ref() == Some(&id));
        Ok(row.context("no such session")?[10..12]
            .iter()
            .flatten()
            .all(String::is_empty))
    })
}

fn code(result: Result<Session>) -> Option<u16> {
    result.err()?.downcast_ref::<ServerError>().map(|error| error.code)
}

fn hidden_locks(world: &World) -> Result<()> {
    world.make(&ROUTINES)?;
    let ((_router, login), mut server) = (pooling(world, "locks", 64)?, world.direct()?);
    let statements = [
        ("function", "SELECT take('function')"),
        ("procedure", "CALL taking('procedure')"),
        ("write", "INSERT INTO plain (v) VALUES (take('write'))"),
        ("trigger", "INSERT INTO locking (name) VALUES ('trigger')"),
        ("failure", "SELECT take_and_fail('failure')"),
    ];
    let mut sessions = Vec::new();
    for (lock, sql) in statements {
        let mut session = Session::open(&login)?;
        session.query(sql)?;
        ensure!(is_used(&mut server, lock)?, "{sql} took no lock");
        sessions.push(session);
    }
    // A write without a routine or a trigger keeps nothing.
    let mut writer = Session::open(&login)?;
    writer.run("INSERT INTO plain (v) VALUES (1)")?;
    released(&login, &writer)?;
    for (lock, _) in statements {
        stays(lock, WATCHED / 4, || {
            let mut others = (0..8).map(|_| Session::open(&login)).collect::<Result<Vec<_>>>()?;
            let taken = others[0].value(&format!("SELECT GET_LOCK('{lock}', 0)"))?;
            others.iter_mut().try_for_each(|it| it.send(command::QUIT, &[]))?;
            Ok(taken == "0")
        })?;
    }
    // Also when the client ends before the router has found out about a trigger.
    let mut brief = world.session()?;
    brief.run("INSERT INTO locking (name) VALUES ('brief')")?;
    sessions.push(brief);
    for (mut session, lock) in sessions
        .into_iter()
        .zip(statements.map(|it| it.0).into_iter().chain(["brief"]))
    {
        session.send(command::QUIT, &[])?;
        ensure!(session.packet().is_err(), "the connection stays open");
        ensure!(
            server.value(&format!("SELECT GET_LOCK('{lock}', 2)"))? == "1",
            "{lock} outlives its session"
        );
    }
    Ok(())
}

fn lost_lock(world: &World) -> Result<()> {
    world.make(&ROUTINES)?;
    // One connection can be reserved.
    let (_router, login) = pooling(world, "reserved", 3)?;
    let (mut first, mut server) = (Session::open(&login)?, world.direct()?);
    first.run("SELECT take('first')")?;
    stays("the first lock", WATCHED, || is_used(&mut server, "first"))?;
    let mut harmless = Session::open(&login)?;
    harmless.run("SELECT take('first')")?;
    released(&login, &harmless)?;
    harmless.run("SELECT 1")?;
    let mut second = Session::open(&login)?;
    second.run("SELECT take('second')")?;
    released(&login, &second)?;
    let error = second.refused("SELECT 1")?;
    ensure!(
        error.code == 1927 && error.text.contains("pool.max_backends"),
        "{error}"
    );
    ensure!(is_used(&mut server, "first")? && !is_used(&mut server, "second")?);
    Ok(())
}

fn replica_lock(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE FUNCTION take_if(wanted INT) RETURNS INT NO SQL RETURN IF(wanted, GET_LOCK('replica', 0), 0)",
        "CREATE OR REPLACE PROCEDURE take_and_report() SELECT GET_LOCK('replica', 0)",
    ])?;
    let mut session = world.session()?;
    // A function that takes no lock leaves the session alone.
    let primary = world.primary_id()?;
    until("a read-only transaction on a replica", || {
        session.run("START TRANSACTION READ ONLY")?;
        let is_ready = session.value("SELECT @@server_id")? != primary && session.value("SELECT take_if(0)").is_ok();
        if !is_ready {
            session.run("ROLLBACK")?;
        }
        Ok(is_ready)
    })?;
    ensure!(session.value("SELECT REPEAT('x', 3000000 + take_if(0))")? == "x".repeat(3_000_000));
    session.run("SELECT SQL_CALC_FOUND_ROWS take_if(0), 1 / 0 FROM seq_1_to_7 LIMIT 1")?;
    let diagnostics = session.value("SELECT CONCAT_WS(' ', FOUND_ROWS(), ROW_COUNT(), @@warning_count)")?;
    ensure!(diagnostics == "7 -1 1", "{diagnostics}");
    session.run("COMMIT")?;
    let replica = &world.replicas()?[0];
    for statement in ["SELECT take_if(1)", "DO take_if(1)", "CALL take_and_report()"] {
        let mut session = world.session()?;
        session.run(&format!(
            "/* quorate route to node {replica} */ START TRANSACTION READ ONLY"
        ))?;
        let error = session.refused(statement)?;
        ensure!(
            error.code == 1927 && error.text.contains("on a replica"),
            "{statement}: {error}"
        );
    }
    for node in world.replicas()? {
        let sql = format!("/* quorate route to node {node} */ SELECT IS_FREE_LOCK('replica')");
        ensure!(world.session()?.value(&sql)? == "1", "{node}");
    }
    Ok(())
}

fn disconnect(world: &World) -> Result<()> {
    let mut server = world.direct()?;
    let mut sessions = [world.session()?, world.session()?];
    for (session, lock) in sessions.iter_mut().zip(["dropped", "quit"]) {
        session.run(&format!("DO GET_LOCK('{lock}', 0)"))?;
        session.send(command::QUERY, b"DO SLEEP(3600)")?;
    }
    until("both statements", || {
        Ok(server.value("SELECT COUNT(*) FROM information_schema.processlist WHERE info = 'DO SLEEP(3600)'")? == "2")
    })?;
    sessions[1].send(command::QUIT, &[])?;
    drop(sessions);
    until("the release of the locks", || {
        Ok(!is_used(&mut server, "dropped")? && !is_used(&mut server, "quit")?)
    })
}

fn diagnostics(world: &World) -> Result<()> {
    let (_router, login) = pooling(world, "diagnostics", 64)?;
    let questions = [
        "SHOW WARNINGS",
        "SHOW ERRORS",
        "SHOW WARNINGS LIMIT 1, 1",
        "SHOW COUNT(*) WARNINGS",
        "SELECT @@error_count AS n",
    ];
    for (statement, questions) in [
        ("INSERT IGNORE INTO small VALUES (1000), ('x')", &questions[..]),
        ("SELECT v, 1 / 0, CAST('x' AS INT) FROM small", &questions),
        ("SELECT * FROM missing", &questions),
        ("UPDATE small SET v = v + 1", &["SELECT ROW_COUNT()"; 2]),
        ("SELECT * FROM small", &["SELECT FOUND_ROWS()"]),
    ] {
        let mut replies = Vec::new();
        for way in [world.around()?, login.clone()] {
            world.make(&["CREATE OR REPLACE TABLE small (v TINYINT) SELECT 1 AS v UNION SELECT 2"])?;
            let mut session = Session::open(&way)?;
            session.query(statement)?;
            if way.address == login.address {
                released(&login, &session)?;
            }
            let answers = questions.iter().map(|sql| Ok(session.run(sql)?.sets.remove(0)));
            let answers = answers.map(|set: Result<_>| set.map(|set| (set.columns, set.rows)));
            replies.push(answers.collect::<Result<Vec<_>>>()?);
        }
        ensure!(replies[0] == replies[1], "{statement}: {replies:?}");
    }
    world.make(&["CREATE OR REPLACE SEQUENCE numbers START WITH 7"])?;
    let (mut session, later) = (Session::open(&login)?, Session::open(&login)?);
    session.run("SELECT NEXTVAL(numbers)")?;
    released(&login, &later)?;
    released(&login, &Session::open(&login)?)?;
    ensure!(session.rows("SELECT LASTVAL(numbers)")? == [[Some("7".to_owned())]]);
    Ok(())
}

fn tableless(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE tiny (v TINYINT) SELECT 1 AS v"])?;
    for warns in [
        "INSERT IGNORE INTO tiny VALUES (1000)",
        "/* quorate route to replica */ SELECT 1 / 0 FROM tiny LIMIT 1",
    ] {
        for (next, warnings) in [("SELECT 1", 1), ("SELECT v FROM tiny", 0)] {
            for login in [world.around()?, world.through()?] {
                let mut session = Session::open(&login)?;
                session.run(warns)?;
                session.run(next)?;
                let found = session.rows("SHOW WARNINGS")?;
                ensure!(found.len() == warnings, "{warns}; {next}: {found:?}");
            }
        }
    }
    Ok(())
}

fn warning(world: &World) -> Result<()> {
    let router = Sidecar::start(world, "warning", |config| config.pool.max_backends = 1)?;
    let login = World::login(&router.rw);
    let mut warned = Session::open(&login)?;
    warned.run("DO 1 / 0")?;
    Session::open(&login)?.run("DO 1")?;
    ensure!(warned.rows("SHOW WARNINGS")?[0][1].as_deref() == Some("1365"));
    Ok(())
}

fn globals(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE zoned (at TIMESTAMP, day DATE)"])?;
    let (_router, login) = pooling(world, "globals", 64)?;
    let mut admin = Session::open(&world.as_admin(login.clone())?)?;
    let read = "/* quorate route to replica */ SELECT CONCAT(at, ' ', DAYNAME(day), ' ', 1 / 3) FROM zoned";
    admin.run("SET GLOBAL time_zone = '+00:00'")?;
    let mut earlier = Session::open(&login)?;
    let cache = admin.value("SELECT @@host_cache_size")?;
    admin.run(
        "SET GLOBAL time_zone = '+09:00', lc_time_names = 'de_DE', div_precision_increment = 2, host_cache_size = 77",
    )?;
    let mut check = || -> Result<()> {
        let mut later = Session::open(&login)?;
        later.run("INSERT INTO zoned VALUES ('2027-01-01 12:00:00', '2027-01-01')")?;
        let changed = "2027-01-01 12:00:00 Freitag 0.33";
        ensure!(later.value(read)? == changed, "{}", later.value(read)?);
        for sql in ["SELECT @@global.host_cache_size", "SELECT @@host_cache_size FROM zoned"] {
            ensure!(later.value(sql)? == "77", "{sql}");
        }
        released(&login, &earlier)?;
        for sql in [read, &read.replace("replica", "primary")] {
            let value = earlier.value(sql)?;
            ensure!(value == "2027-01-01 03:00:00 Friday 0.3333", "{sql}: {value}");
        }
        earlier.call(command::RESET, &[])?;
        ensure!(earlier.value(read)? == changed, "after a reset");
        Ok(())
    };
    let result = check();
    admin.run(&format!(
        "SET GLOBAL time_zone = DEFAULT, lc_time_names = DEFAULT, div_precision_increment = DEFAULT, host_cache_size = {cache}"
    ))?;
    result
}

fn account(world: &World, user: &str, options: &str) -> Result<[Login; 2]> {
    let create = format!("CREATE OR REPLACE USER {user}@localhost IDENTIFIED BY '{PASSWORD}' {options}");
    world.admin()?.run(&create)?;
    let login = |router| -> Result<Login> {
        Ok(Login {
            user: user.to_owned(),
            database: None,
            ..World::login(&world.router(router)?.rw)
        })
    };
    Ok([login("r1").context("r1")?, login("r2").context("r2")?])
}

fn connection_limit(world: &World) -> Result<()> {
    let logins = account(world, "limited", "WITH MAX_USER_CONNECTIONS 2")?;
    let flags = [0, caps::FOUND_ROWS, caps::MULTI_STATEMENTS, caps::CACHE_METADATA];
    for (flags, login) in flags.into_iter().flat_map(|flags| logins.clone().map(|it| (flags, it))) {
        let mut session = Session::open(&Login { caps: flags, ..login }).context("a consecutive login")?;
        session.run("SELECT 1")?;
        session.send(command::QUIT, &[])?;
    }
    let (_router, brief) = pooling(world, "limit", 64)?;
    let login = Login {
        address: brief.address.clone(),
        ..logins[0].clone()
    };
    let mut open = [Session::open(&login)?, Session::open(&login)?];
    released(&brief, &Session::open(&brief)?)?;
    ensure!(
        code(Session::open(&login)) == Some(1226),
        "a third session was accepted"
    );
    open.iter_mut().try_for_each(|session| session.run("DO 1").map(drop))
}

fn password_errors(world: &World) -> Result<()> {
    let logins = account(world, "guessed", "")?;
    let wrong = logins.clone().map(|login| Login {
        password: "wrong".to_owned(),
        ..login
    });
    let mut admin = world.admin()?;
    admin.run("SET GLOBAL max_password_errors = 2")?;
    let attempts = [&wrong[0], &logins[0], &wrong[0], &wrong[1], &logins[0], &wrong[1]];
    let codes = attempts.map(|login| code(Session::open(login)));
    admin.run("FLUSH PRIVILEGES")?;
    let unblocked = Session::open(&logins[0]);
    admin.run("SET GLOBAL max_password_errors = DEFAULT")?;
    let (denied, blocked) = (Some(1045), Some(4150));
    ensure!(codes == [denied, None, denied, denied, blocked, blocked], "{codes:?}");
    unblocked.map(drop)
}

fn failing_cursor(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE twice (v INT) SELECT 1 AS v UNION SELECT 2"])?;
    for (flags, cursor) in [(0, 1), (0, 0), (caps::DEPRECATE_EOF, 1), (caps::CACHE_METADATA, 1)] {
        let mut kinds = Vec::new();
        for login in [world.around()?, world.through()?] {
            let mut session = Session::open(&Login { caps: flags, ..login })?;
            let id = session
                .prepare("SELECT (SELECT b.v + a.v FROM twice b) FROM twice a")?
                .id;
            let body = [&id.to_le_bytes()[..], &[cursor, 1, 0, 0, 0]].concat();
            session.send(command::EXECUTE, &body)?;
            let mut first_bytes = vec![session.packet()?[0]];
            while first_bytes.last() != Some(&0xff) {
                first_bytes.push(session.packet()?[0]);
            }
            ensure!(session.value("SELECT 5")? == "5");
            kinds.push(first_bytes);
        }
        ensure!(kinds[0] == kinds[1], "flags {flags:x}, cursor {cursor}: {kinds:x?}");
    }
    Ok(())
}

fn procedure_cursor(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE PROCEDURE cursing() BEGIN DECLARE c CURSOR FOR SELECT 1; OPEN c; \
                  SELECT 1 AS none LIMIT 0; SELECT 2 AS two; END",
    ])?;
    for (flags, login) in [
        (0, world.around()?),
        (0, world.through()?),
        (caps::DEPRECATE_EOF, world.through()?),
    ] {
        let mut session = Session::open(&Login { caps: flags, ..login })?;
        let sets = session.run("CALL cursing()")?.sets;
        let rows: Vec<usize> = sets.iter().map(|set| set.rows.len()).collect();
        ensure!(rows == [0, 1, 0], "flags {flags:x}: {sets:?}");
        ensure!(session.value("SELECT 5")? == "5");
    }
    Ok(())
}

fn wide_database(world: &World) -> Result<()> {
    let mut session = Session::open(&world.as_admin(world.through()?)?)?;
    for charset in ["ucs2", "utf16", "utf32"] {
        session.run(&format!("CREATE OR REPLACE DATABASE wide CHARACTER SET {charset}"))?;
        session.run("USE wide")?;
        session.run("CREATE TABLE t (id INT PRIMARY KEY)")?;
        let before = session.value("SHOW QUORATE TOKEN")?;
        session.run("INSERT INTO t VALUES (7)")?;
        ensure!(session.value("SHOW QUORATE TOKEN")? != before, "{charset}: no GTID");
        ensure!(session.value("/* quorate route to replica */ SELECT id FROM t")? == "7");
        session.run("DROP DATABASE wide")?;
    }
    Ok(())
}
