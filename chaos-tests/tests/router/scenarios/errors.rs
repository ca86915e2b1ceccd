//! What a statement did before it failed is known afterwards as if it had succeeded.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::{Session, caps};

use crate::Case;
use crate::world::World;

pub(super) const CASES: &[Case] = &[
    (
        "rows_committed_by_a_failed_statement_are_visible_to_reads",
        rows_committed_by_a_failed_statement_are_visible_to_reads,
    ),
    (
        "state_set_by_a_statement_before_it_fails_is_tracked",
        state_set_by_a_statement_before_it_fails_is_tracked,
    ),
    (
        "variables_of_get_diagnostics_have_their_values",
        variables_of_get_diagnostics_have_their_values,
    ),
    (
        "a_transaction_that_a_failed_procedure_began_or_ended_is_known",
        a_transaction_that_a_failed_procedure_began_or_ended_is_known,
    ),
];

/// Writes of which each is read at once.
const TURNS: usize = 30;

fn rows_committed_by_a_failed_statement_are_visible_to_reads(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE failing (id INT PRIMARY KEY AUTO_INCREMENT, v INT)",
        "CREATE OR REPLACE TABLE failing_aria (id INT PRIMARY KEY) ENGINE = Aria",
        "CREATE OR REPLACE PROCEDURE failing_p(v INT) BEGIN INSERT INTO failing (v) VALUES (v); COMMIT; \
         SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'after all'; END",
    ])?;
    let mut session = world.session()?;
    let call = session.prepare("CALL failing_p(?)")?.id;
    for turn in 0..TURNS {
        let error = match turn % 3 {
            0 => session.refused(&format!("CALL failing_p({turn})"))?,
            1 => session.refused(&format!(
                "INSERT INTO failing (v) VALUES ({turn}); SELECT * FROM missing"
            ))?,
            _ => {
                let reply = session.execute_with(
                    call,
                    &[quorate_chaos::wire::Arg::Int(i64::try_from(turn)?)],
                    false,
                    true,
                )?;
                reply.error().cloned().context("it went well")?
            }
        };
        let found = session.value(&format!("SELECT COUNT(*) FROM failing WHERE v = {turn}"))?;
        ensure!(found == "1", "turn {turn}: {found} rows after {error}");
        session.run(&format!("CREATE OR REPLACE TABLE failing_{turn} (id INT)"))?;
        session.refused(&format!("DROP TABLE failing_{turn}, missing"))?;
        let gone = session.refused(&format!("SELECT * FROM failing_{turn}"))?;
        ensure!(gone.code == 1146, "turn {turn}: {gone}");
        session.refused(&format!("INSERT INTO failing_aria VALUES ({0}), ({0})", turn + 1))?;
        let warned = session.rows("SHOW WARNINGS")?;
        let first = warned.first().and_then(|row| row[1].as_deref());
        ensure!(first == Some("1062"), "what failed is forgotten: {warned:?}");
        let found = session.value("SELECT COUNT(*) FROM failing_aria")?;
        ensure!(
            found == (turn + 1).to_string(),
            "turn {turn}: {found} rows without transactions"
        );
    }
    Ok(())
}

fn state_set_by_a_statement_before_it_fails_is_tracked(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s60f (id INT PRIMARY KEY, v INT)",
        "INSERT INTO s60f VALUES (1, 0)",
        "CREATE OR REPLACE PROCEDURE p60f() BEGIN SET @p = 7; SET SESSION group_concat_max_len = 77; SIGNAL SQLSTATE '45000'; END",
        "CREATE OR REPLACE FUNCTION f60f() RETURNS INT BEGIN SET @f = 5; SIGNAL SQLSTATE '45000'; RETURN 1; END",
        "CREATE OR REPLACE TRIGGER t60f BEFORE UPDATE ON s60f FOR EACH ROW BEGIN SET @t = 3; SIGNAL SQLSTATE '45000'; END",
    ])?;
    for caps in [caps::DEPRECATE_EOF, 0] {
        for (failing, query, expected) in [
            ("CALL p60f()", "SELECT CONCAT(@p, ' ', @@group_concat_max_len)", "7 77"),
            ("SELECT f60f()", "SELECT @f", "5"),
            ("SET @x = f60f()", "SELECT @f", "5"),
            ("UPDATE s60f SET v = 1", "SELECT @t", "3"),
        ] {
            let mut login = world.through()?;
            login.caps = caps;
            let mut session = Session::open(&login)?;
            // It is on a replica already.
            session.value(query)?;
            let error = session.refused(failing)?;
            ensure!(error.code == 1644, "{failing}: {error}");
            ensure!(
                session.value("SELECT ROW_COUNT()")? == "-1",
                "{failing}: the rows are forgotten"
            );
            ensure!(session.refused(failing)?.code == 1644);
            let warned = session.rows("SHOW WARNINGS")?;
            let first = warned.first().and_then(|row| row[1].as_deref());
            ensure!(
                first == Some("1644"),
                "{failing}: the error is not what is shown: {warned:?}"
            );
            for _ in 0..3 {
                let found = session.value(query)?;
                ensure!(found == expected, "{query} is {found} after {failing}");
            }
        }
    }
    // What fails in it is a warning.
    let mut session = world.session()?;
    session.value("SELECT @f")?;
    session.run("DO f60f()")?;
    for _ in 0..3 {
        ensure!(session.value("SELECT @f")? == "5", "DO has set nothing");
    }
    Ok(())
}

fn variables_of_get_diagnostics_have_their_values(world: &World) -> Result<()> {
    for (fails, code) in [
        // A replica's own error, and the primary's.
        ("SELECT 9223372036854775807 + 1", "1690"),
        ("INSERT INTO missing VALUES (1)", "1146"),
    ] {
        let mut session = world.session()?;
        session.refused(fails)?;
        session.run("GET DIAGNOSTICS CONDITION 1 @code = MYSQL_ERRNO, @text = MESSAGE_TEXT, @none = CURSOR_NAME")?;
        for route in ["replica", "primary", "replica"] {
            let read = format!("/* quorate route to {route} */ SELECT @code, LENGTH(@text) > 9, @none = ''");
            let found = session.rows(&read)?;
            let expected = [code, "1", "1"].map(|value| Some(value.to_owned()));
            ensure!(found == [expected], "{fails}, {route}: {found:?}");
        }
    }
    Ok(())
}

fn a_transaction_that_a_failed_procedure_began_or_ended_is_known(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE failing_t (id INT PRIMARY KEY)",
        "CREATE OR REPLACE PROCEDURE failing_begin() BEGIN START TRANSACTION; INSERT INTO failing_t VALUES (1); \
         SIGNAL SQLSTATE '45000'; END",
        "CREATE OR REPLACE PROCEDURE failing_end() BEGIN COMMIT; SIGNAL SQLSTATE '45000'; END",
    ])?;
    let mut session: Session = world.session()?;
    session.refused("CALL failing_begin()")?;
    let inside = "SELECT COUNT(*) FROM failing_t";
    ensure!(session.value(inside)? == "1", "the open transaction is not read");
    session.run("ROLLBACK")?;
    ensure!(session.value(inside)? == "0");
    session.run("BEGIN")?;
    session.run("INSERT INTO failing_t VALUES (2)")?;
    session.refused("CALL failing_end()")?;
    ensure!(session.value(inside)? == "1");
    let target = session.rows("EXPLAIN ROUTE SELECT 1")?;
    let reason = target.iter().find(|row| row[0].as_deref() == Some("reason"));
    let reason = reason.and_then(|row| row[1].clone()).context("no reason")?;
    ensure!(reason != "a transaction is open", "the transaction is over");
    Ok(())
}
