//! Commits whose semi-sync wait ends without an acknowledgement.

use std::fs;
use std::thread::{JoinHandle, sleep, spawn};
use std::time::Duration;

use anyhow::Result;
use quorate_chaos::lab::{ClusterStatus, Info};
use quorate_chaos::nemesis;
use quorate_chaos::wire::{Session, command};

use super::{MOMENT, session, socket_relay};
use crate::{Alone, RECOVERY};

const POLL: Duration = Duration::from_millis(20);

/// Ways to commit the row `#`. Statements before a `|` run earlier.
const WRITES: [&str; 8] = [
    "INSERT INTO c.t VALUES (#)",
    "BEGIN|INSERT INTO c.t VALUES (#)|COMMIT",
    "BEGIN|INSERT INTO c.t VALUES (#)|BEGIN",
    "SET autocommit=0|INSERT INTO c.t VALUES (#)|SET autocommit=1",
    "XA START '#'|INSERT INTO c.t VALUES (#)|XA END '#'|XA COMMIT '#' ONE PHASE",
    "INSERT INTO c.t VALUES (#) RETURNING id",
    "SELECT c.store(#) FOR UPDATE",
    "CALL c.put(#)",
];

struct Scene {
    alone: Alone,
    info: Info,
    before: ClusterStatus,
    primary: String,
    /// On the primary's own socket.
    local: Session,
}

impl Scene {
    fn up() -> Self {
        let alone = Alone::up(&[]);
        let (info, before, primary) = (alone.lab.info().unwrap(), alone.lab.status().unwrap(), alone.primary());
        let mut local = session(&info, &socket_relay(&info.node(&primary).unwrap().socket));
        for sql in [
            "CREATE DATABASE c",
            "CREATE TABLE c.t (id INT PRIMARY KEY)",
            "CREATE PROCEDURE c.put(id INT) INSERT INTO c.t VALUES (id)",
            "CREATE PROCEDURE c.cancel(id INT) KILL QUERY id",
            "CREATE FUNCTION c.store(id INT) RETURNS INT DETERMINISTIC BEGIN INSERT INTO c.t VALUES (id); RETURN id; END",
        ] {
            local.run(sql).unwrap();
        }
        Self {
            alone,
            info,
            before,
            primary,
            local,
        }
    }

    fn freeze_replicas(&self) {
        for replica in &self.before.ack_set {
            nemesis::freeze(&self.alone.lab, replica).unwrap();
        }
    }

    /// Interrupts semi-sync waits, in a different way each time, until `rows` rows are committed.
    fn cancel_until(&mut self, rows: usize) {
        let waiting = "SELECT id, query_id FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%'";
        let mut killer = session(&self.info, &self.info.routers[0].tunnel);
        let mut turn = 0;
        until("the cancelled commits", || {
            for row in killer.rows(waiting).unwrap() {
                let [id, query] = [0, 1].map(|column| row[column].clone().unwrap());
                turn += 1;
                match turn % 3 {
                    0 => killer.query(&format!("KILL QUERY {id}")),
                    1 => killer.query(&format!("KILL HARD QUERY ID {query}")),
                    _ => self.local.query(&format!("CALL c.cancel({id})")),
                }
                .unwrap();
            }
            self.local.value("SELECT COUNT(*) FROM c.t").unwrap() == rows.to_string()
        });
    }
}

fn until(what: &str, mut done: impl FnMut() -> bool) {
    let reached = (0..RECOVERY.as_millis() / POLL.as_millis()).any(|_| {
        sleep(POLL);
        done()
    });
    assert!(reached, "timed out waiting for {what}");
}

fn start(mut session: Session, sql: String) -> JoinHandle<Result<()>> {
    spawn(move || session.run(&sql).map(drop))
}

/// Scenario: Both replicas are frozen, and commits on `rw`, `tunnel` and the agent's port are cancelled. They return only after
/// the replicas thaw, while reads and logins continue.
#[test]
fn a_cancelled_commit_returns_only_after_a_replica_has_it() {
    let mut scene = Scene::up();
    let info = scene.info.clone();
    let (router, direct) = (&info.routers[0], &info.node(&scene.primary).unwrap().direct);
    // Replicas do not acknowledge a rotation, and the lock prevents any later commit. A dump with --flush-logs does this.
    let mut reader = session(&info, &router.tunnel);
    for sql in [
        "FLUSH TABLES WITH READ LOCK",
        "FLUSH BINARY LOGS",
        "COMMIT",
        "UNLOCK TABLES",
    ] {
        reader.run(sql).unwrap();
    }
    let mut prepared = Vec::new();
    for (port, address) in [("rw", &router.rw), ("tunnel", &router.tunnel), ("agent", direct)] {
        for script in WRITES {
            let script = script.replace('#', &prepared.len().to_string());
            let mut statements: Vec<_> = script.split('|').collect();
            let last = statements.pop().unwrap().to_owned();
            let mut writer = session(&info, address);
            for sql in statements {
                writer.run(sql).unwrap();
            }
            prepared.push((format!("{port}: {script}"), writer, last));
        }
    }
    scene.freeze_replicas();
    let writes = prepared
        .into_iter()
        .map(|(name, writer, sql)| (name, start(writer, sql)));
    let mut writes: Vec<_> = writes.collect();
    scene.cancel_until(writes.len());

    // DDL is logged outside group commit. The second command is pipelined.
    let mut pipeline = session(&info, &router.tunnel);
    pipeline
        .send(command::QUERY, b"CREATE TABLE c.u (id INT PRIMARY KEY)")
        .unwrap();
    writes.push((
        "pipelined DDL".to_owned(),
        start(pipeline, "INSERT INTO c.t VALUES (100)".to_owned()),
    ));
    scene.cancel_until(writes.len());
    assert_eq!(reader.value("SELECT COUNT(*) FROM c.t WHERE id < 0").unwrap(), "0");

    scene.local.run("SET GLOBAL rpl_semi_sync_master_enabled=0").unwrap();
    for sql in ["INSERT INTO c.t VALUES (101)", "INSERT IGNORE INTO c.t VALUES (0)"] {
        writes.push((sql.to_owned(), start(session(&info, &router.tunnel), sql.to_owned())));
    }
    sleep(MOMENT);
    let early: Vec<_> = writes
        .iter()
        .filter(|(_, write)| write.is_finished())
        .map(|(name, _)| name)
        .collect();
    assert!(early.is_empty(), "returned while no replica had them: {early:#?}");

    for replica in &scene.before.ack_set {
        nemesis::thaw(&scene.alone.lab, replica).unwrap();
    }
    for (name, write) in writes {
        // A procedure or result set that led its commit group may report the interruption.
        if let Err(error) = write.join().unwrap() {
            assert!(format!("{error:#}").contains("1317"), "{name}: {error:#}");
        }
    }
}

/// Scenario: Both replicas are frozen, eight INSERTs on `rw` are cancelled, the replicas restart and the primary fails.
#[test]
fn cancelled_commits_are_not_reported_as_stored_and_are_quarantined() {
    let mut scene = Scene::up();
    let info = scene.info.clone();
    let rw = &info.routers[0].rw;
    let mut killer = session(&info, rw);
    let writers: Vec<_> = (0..8).map(|_| session(&info, rw)).collect();
    let ids: Vec<_> = writers.iter().map(|writer| writer.id).collect();
    scene.freeze_replicas();
    let insert = |(row, writer)| start(writer, format!("INSERT INTO c.t VALUES ({row})"));
    let writes: Vec<_> = writers.into_iter().enumerate().map(insert).collect();
    let committing = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE '%INSERT INTO c.t%' \
                      AND (state = 'Commit' OR state LIKE '%semi-sync ACK%')";
    until("eight waiting commits", || {
        scene.local.value(committing).unwrap() == "8"
    });
    for id in ids {
        killer.run(&format!("KILL QUERY {id}")).unwrap();
    }
    scene.cancel_until(8);
    sleep(MOMENT);

    let lab = &scene.alone.lab;
    nemesis::freeze(lab, &scene.primary).unwrap();
    for replica in &scene.before.ack_set {
        nemesis::kill_agent(lab, replica).unwrap();
    }
    let replaced = |status: &ClusterStatus| status.phase == "open" && status.primary.as_ref() != Some(&scene.primary);
    lab.wait("another primary", RECOVERY, replaced).unwrap();
    nemesis::thaw(lab, &scene.primary).unwrap();
    let mut reader = session(&info, &info.routers[0].tunnel);
    for (row, write) in writes.into_iter().enumerate() {
        if write.join().unwrap().is_ok() {
            let stored = reader.value(&format!("SELECT COUNT(*) FROM c.t WHERE id = {row}"));
            assert_eq!(stored.unwrap(), "1", "row {row} returned OK and is lost");
        }
    }

    let quarantine = lab.dir().join("data").join(&scene.primary).join("quarantine");
    let kept = || Some(fs::read_dir(&quarantine).ok()?.next()?.ok()?.path());
    until("the rebuild", || kept().is_some());
    let read = |name| fs::read_to_string(kept().unwrap().join(name)).unwrap();
    let note: serde_json::Value = serde_json::from_str(&read("note.json")).unwrap();
    // The agent's heartbeats count too.
    assert!(note["lost"].as_u64() >= Some(8), "{note}");
    assert_eq!(read("lost.sql").matches("### INSERT INTO `c`.`t`").count(), 8);
}
