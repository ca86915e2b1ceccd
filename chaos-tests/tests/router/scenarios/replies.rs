//! A statement is committed, and its reply is lost with the primary. The session goes on as if it had come.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;
use quorate_chaos::wire::{End, Reply, Session, caps};

use super::replays::allow_programs;
use crate::Case;
use crate::world::{RECOVERY, World, brief};

pub(super) const CASES: &[Case] = &[
    (
        "a_lost_reply_leaves_the_session_as_it_would_be",
        a_lost_reply_leaves_the_session_as_it_would_be,
    ),
    ("abandoned_writes_are_not_executed", abandoned_writes_are_not_executed),
    (
        "a_setting_that_writes_is_carried_out_once",
        a_setting_that_writes_is_carried_out_once,
    ),
];

/// The tests' database as a `Table_map` event names it. Each statement here writes to one table.
const MAPPED: &[u8] = b"\x06compat\0";

/// Whether every thread of a process sleeps: it has written, synced and sent all that it can.
fn is_at_rest(pid: Option<i32>) -> Result<bool> {
    let threads = fs::read_dir(format!("/proc/{}/task", pid.context("it does not run")?))?;
    let mut states = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
    Ok(states.all(|status| status.contains("State:\tS")))
}

/// Agents first. A server that was frozen for longer than `slave_net_timeout` drops its stream unless there is something to read when it wakes.
fn thaw_with_stream(world: &World, replicas: &[String]) -> Result<()> {
    let info = world.info()?;
    for replica in replicas {
        nemesis::thaw_agent(&world.lab, replica)?;
        let agent = info.node(replica)?.agent_pid;
        until("the agent has passed the stream on", || {
            Ok(is_at_rest(agent)? && is_at_rest(agent)?)
        })?;
        nemesis::thaw(&world.lab, replica)?;
    }
    Ok(())
}

/// Sends each statement so that it is committed, but the primary dies before it replies.
fn without_replies(world: &World, statements: Vec<(Session, &'static str)>) -> Result<Vec<(Session, Reply)>> {
    world.lab.wait_healthy(RECOVERY)?;
    let (before, replicas) = (world.lab.status()?, world.replicas()?);
    let primary = before.primary.as_deref().context("there is no primary")?;
    let binlog = world.on_server(primary, "FLUSH BINARY LOGS; SHOW MASTER STATUS")?;
    let binlog = PathBuf::from(world.on_server(primary, "SELECT @@log_bin_basename")?.trim())
        .with_file_name(binlog.split_whitespace().next().context("no binlog")?);
    // One acknowledgement for all of them.
    let count = statements.len();
    world.on_server(
        primary,
        &format!("SET GLOBAL binlog_commit_wait_count = {count}, binlog_commit_wait_usec = 5000000"),
    )?;
    replicas.iter().try_for_each(|node| nemesis::freeze(&world.lab, node))?;
    let under_way: Vec<_> = statements
        .into_iter()
        .map(|(mut session, sql)| thread::spawn(move || session.query(sql).map(|reply| (session, reply))))
        .collect();
    // By the tables that they map, not by the position: the agent's probes are transactions too.
    until("all statements are in the binlog", || {
        let written = fs::read(&binlog)?;
        Ok(written.windows(MAPPED.len()).filter(|it| *it == MAPPED).count() >= count)
    })?;
    let position = world.on_server(primary, "SELECT @@gtid_binlog_pos")?;
    let node = world.info()?.node(primary)?.clone();
    until("the primary has sent them", || {
        // The server twice: a thread may wake one that was checked before it.
        Ok(is_at_rest(node.pid)? && is_at_rest(node.pid)? && is_at_rest(node.agent_pid)?)
    })?;
    // The replicas receive the write, but their acknowledgements do not reach the primary.
    nemesis::freeze(&world.lab, primary)?;
    thaw_with_stream(world, &replicas)?;
    // Retried, because on a slow machine the failover begins meanwhile and ends sessions.
    let applied = format!("SELECT MASTER_GTID_WAIT('{}', 0.1)", position.trim());
    until("a replica has them", || {
        Ok(world.on_server(&replicas[0], &applied)?.trim() == "0")
    })?;
    nemesis::kill_server(&world.lab, primary)?;
    nemesis::thaw(&world.lab, primary)?;
    world.open_after(before.epoch)?;
    let replies = under_way.into_iter().map(|thread| thread.join());
    replies
        .map(|reply| reply.map_err(|_| anyhow::anyhow!("a client panicked"))?)
        .collect()
}

fn a_lost_reply_leaves_the_session_as_it_would_be(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s69r (id SMALLINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, v INT) AUTO_INCREMENT = 40000",
        "CREATE OR REPLACE TABLE s69rv (id INT PRIMARY KEY, v INT, name VARCHAR(9) UNIQUE)",
        "CREATE OR REPLACE TABLE s69rchild (parent BIGINT)",
        "INSERT INTO s69rv VALUES (1, 10, 'a'), (2, 20, 'b')",
    ])?;
    let mut before = world.session()?;
    before.run("INSERT INTO s69r (v) VALUES (0)")?;
    let mut counting = world.session()?;
    counting.run("SET @n = 100")?;
    let mut login = world.through()?;
    login.caps |= caps::FOUND_ROWS;
    let statements = vec![
        (before, "INSERT INTO s69r (v) VALUES (1)"),
        (
            counting,
            "INSERT INTO s69rv SELECT @n := @n + 1, 0, NULL FROM seq_1_to_3",
        ),
        // Optimistic locking, as in ORMs: no affected row means that another client was first.
        (
            Session::open(&login)?,
            "UPDATE s69rv SET v = v + 1 WHERE id = 1 AND v = 10",
        ),
        (Session::open(&login)?, "UPDATE s69rv SET v = v + 1 WHERE name = 'b'"),
    ];
    let mut ended = without_replies(world, statements)?.into_iter();
    let mut next = || ended.next().context("a reply is missing");
    let rows_and_id = |reply: &Reply| match reply.sets.first().map(|set| &set.end) {
        Some(End::Ok {
            affected, insert_id, ..
        }) => Ok((*affected, *insert_id)),
        other => Err(anyhow::anyhow!("{other:?}")),
    };

    let (mut inserted, reply) = next()?;
    ensure!(rows_and_id(&reply)? == (1, 40001), "{reply:?}");
    inserted.run("INSERT INTO s69rchild VALUES (LAST_INSERT_ID())")?;
    ensure!(inserted.value("SELECT parent FROM s69rchild")? == "40001");

    let (mut counting, reply) = next()?;
    ensure!(rows_and_id(&reply)?.0 == 3, "{reply:?}");
    // Alternatively, the client gets an error that the variable is lost.
    if let Ok(value) = counting.value("SELECT @n") {
        ensure!(value == "103", "@n = {value}");
    }

    for _ in ["by its primary key", "by a unique name"] {
        let (_, reply) = next()?;
        ensure!(rows_and_id(&reply)?.0 == 1, "{reply:?}");
    }
    Ok(())
}

/// Regression: a `SET` was considered harmless and sent again; `SET STATEMENT` pinned the session to its server; and
/// the result of `RETURNING`, which ORMs use, was lost.
fn a_setting_that_writes_is_carried_out_once(world: &World) -> Result<()> {
    allow_programs(world)?;
    world.make(&[
        "CREATE OR REPLACE TABLE s69h (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
        "INSERT INTO s69h VALUES (1, 0), (2, 0)",
        "CREATE OR REPLACE FUNCTION s69f(i INT) RETURNS INT MODIFIES SQL DATA \
            BEGIN UPDATE s69h SET v = v + 1 WHERE id = i; RETURN i; END",
    ])?;
    let statements = vec![
        (world.session()?, "SET lock_wait_timeout = 10 + s69f(1)"),
        (
            world.session()?,
            "SET STATEMENT max_statement_time = 30 FOR UPDATE s69h SET v = v + 1 WHERE id = 2",
        ),
        (world.session()?, "INSERT INTO s69h (v) VALUES (7) RETURNING s69h.id"),
    ];
    let mut ended = without_replies(world, statements)?.into_iter();
    let mut next = || ended.next().context("a reply is missing");
    let (_, set) = next()?;
    let (mut under, updated) = next()?;
    let (mut inserted, returned) = next()?;
    let written = world.direct()?.value("SELECT GROUP_CONCAT(v ORDER BY id) FROM s69h")?;
    ensure!(written == "1,1,7", "{written}: {}", brief(&set));
    ensure!(
        matches!(
            updated.sets.first().map(|set| &set.end),
            Some(End::Ok { affected: 1, .. })
        ),
        "{updated:?}"
    );
    let pins = under.query("SHOW QUORATE PINS")?;
    ensure!(pins.sets.iter().all(|set| set.rows.is_empty()), "{pins:?}");
    let rows: Vec<_> = returned.sets.iter().flat_map(|set| &set.rows).collect();
    ensure!(rows == [&[Some("3".to_owned())]], "{returned:?}");
    ensure!(inserted.value("SELECT LAST_INSERT_ID()")? == "3");
    Ok(())
}

/// If a client gives up and retries on another connection, its first attempt must not overwrite the retry.
fn abandoned_writes_are_not_executed(world: &World) -> Result<()> {
    const CLIENTS: i32 = 8;
    world.make(&[
        "CREATE OR REPLACE TABLE s69ra (id INT PRIMARY KEY, v INT)",
        "INSERT INTO s69ra SELECT seq, 0 FROM seq_1_to_8",
    ])?;
    let (epoch, primary, replicas) = (world.lab.status()?.epoch, world.primary()?, world.replicas()?);
    let update = |id: i32, v: i32| format!("UPDATE s69ra SET v = {v} WHERE id = {id}");
    let mut first = (0..CLIENTS).map(|_| world.session()).collect::<Result<Vec<_>>>()?;
    replicas.iter().try_for_each(|node| nemesis::freeze(&world.lab, node))?;
    nemesis::kill_server(&world.lab, &primary)?;
    for (id, session) in (1..).zip(&mut first) {
        session.send(quorate_chaos::wire::command::QUERY, update(id, 1).as_bytes())?;
    }
    thread::sleep(Duration::from_millis(300));
    drop(first);
    let login = world.through()?;
    let second: Vec<_> = (1..=CLIENTS)
        .map(|id| {
            let (login, sql) = (login.clone(), update(id, 2));
            thread::spawn(move || Session::open(&login)?.run(&sql).map(drop))
        })
        .collect();
    replicas.iter().try_for_each(|node| nemesis::thaw(&world.lab, node))?;
    world.open_after(epoch)?;
    for client in second {
        client.join().map_err(|_| anyhow::anyhow!("a client panicked"))??;
    }
    let kept = world.direct()?.value("SELECT GROUP_CONCAT(v) FROM s69ra")?;
    ensure!(kept == "2,2,2,2,2,2,2,2", "{kept}");
    Ok(())
}
