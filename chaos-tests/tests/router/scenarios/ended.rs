//! Work that is killed directly on a server, as by `pt-kill`, ends as it would without a router, and is not retried.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::{ServerError, command};

use super::between::{holding, seen, until};
use crate::Case;
use crate::world::World;

pub(super) const CASES: &[Case] = &[
    (
        "a_statement_that_is_killed_at_its_server_is_not_started_again",
        statements,
    ),
    (
        "a_transaction_that_is_killed_at_its_server_is_not_replayed",
        transactions,
    ),
    ("a_read_that_is_killed_while_it_waits_for_its_replica_ends", waits),
];

/// The server's thread that executes a statement, once it does.
fn thread(world: &World, node: &str, statement: &str) -> Result<String> {
    let query = format!(
        "SELECT id FROM information_schema.processlist WHERE user = 'compat' AND command = 'Query' AND info LIKE '%{statement}%'"
    );
    until(statement, || {
        let id = world.on_server(node, &query)?.trim().to_owned();
        Ok((!id.is_empty()).then_some(id))
    })
}

fn statements(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE ended (v INT)", "INSERT INTO ended VALUES (0)"])?;
    let (primary, replicas) = (world.primary()?, world.replicas()?);
    let replica = replicas.first().context("no replica")?;
    let read = format!("/* quorate route to node {replica} */ SELECT v, SLEEP(3) FROM ended");
    for (statement, node) in [
        ("UPDATE ended SET v = v + 1 + SLEEP(3)", &primary),
        (read.as_str(), replica),
    ] {
        for (kill, code) in [("KILL QUERY", Some(1317)), ("KILL CONNECTION", None)] {
            let mut session = world.session()?;
            session.send(command::QUERY, statement.as_bytes())?;
            let id = thread(world, node, statement)?;
            world.on_server(node, &format!("{kill} {id}"))?;
            match (session.reply(), code) {
                (Ok(reply), Some(code)) => {
                    let error = reply
                        .error()
                        .with_context(|| format!("{kill}: {statement} was carried out"))?;
                    ensure!(error.code == code, "{kill}: {error}");
                    session.run("SELECT 1")?;
                }
                // A server closes the connection without an error packet.
                (Err(_), None) => {}
                (reply, _) => anyhow::bail!("{kill}: {statement}: {reply:?}"),
            }
            let running =
                "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'compat' AND info LIKE '%SLEEP(3)%'";
            for node in replicas.iter().chain([&primary]) {
                until("an end of what was killed", || {
                    Ok((world.on_server(node, running)?.trim() == "0").then_some(()))
                })?;
            }
        }
    }
    let stored = world.direct()?.value("SELECT v FROM ended")?;
    ensure!(stored == "0", "what was killed is there: {stored}");
    Ok(())
}

fn transactions(world: &World) -> Result<()> {
    world.make(&["CREATE OR REPLACE TABLE ended (id INT PRIMARY KEY)"])?;
    let primary = world.primary()?;
    let mut session = world.session()?;
    session.run("BEGIN")?;
    session.run("INSERT INTO ended VALUES (1)")?;
    let [_, attached, _] = seen(&mut world.session()?, session.id)?;
    let (_, id) = attached.split_once(" thread ").context(attached.clone())?;
    world.on_server(&primary, &format!("KILL CONNECTION {id}"))?;
    ensure!(
        session.query("INSERT INTO ended VALUES (2)").is_err(),
        "the killed session lives"
    );
    let stored = world.direct()?.value("SELECT COUNT(*) FROM ended")?;
    ensure!(stored == "0", "what was killed is there: {stored}");
    Ok(())
}

fn waits(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE ended (id INT PRIMARY KEY)",
        "INSERT INTO ended VALUES (1)",
    ])?;
    let before = world.reconfigure("r1", &[("causal_wait_ms: 1000", "causal_wait_ms: 60000")])?;
    let outcome = killed_wait(world);
    world.restore("r1", &before)?;
    let error = outcome?;
    ensure!(error.code == 1317, "{error}");
    Ok(())
}

fn killed_wait(world: &World) -> Result<ServerError> {
    let node = world.replicas()?.swap_remove(0);
    let mut session = world.session()?;
    // The replica cannot apply what the session writes.
    let locked = "SELECT id FROM compat.ended WHERE id = 1 LOCK IN SHARE MODE";
    let _held = holding(world, &node, locked)?;
    session.run("DELETE FROM ended WHERE id = 1")?;
    let read = format!("/* quorate route to node {node} */ SELECT id FROM ended");
    session.send(command::QUERY, read.as_bytes())?;
    let id = thread(world, &node, "MASTER_GTID_WAIT")?;
    world.on_server(&node, &format!("KILL QUERY {id}"))?;
    let reply = session.reply()?;
    ensure!(
        session.value("/* quorate route to primary */ SELECT 2")? == "2",
        "the session ended with its read"
    );
    reply.error().cloned().context("it was read elsewhere")
}
