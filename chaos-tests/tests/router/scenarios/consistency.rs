//! Read consistency at default settings, across connections, routers and failovers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_api::clock::Clock;
use quorate_chaos::checkers::{CounterRead, CounterWrite, regressed_reads, stale_reads};
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;
use quorate_chaos::wire::Session;
use quorate_router::Reads;

use super::reads::{hold_all_back, hold_back, wait_for_route};
use crate::Case;
use crate::sidecar::Sidecar;
use crate::world::{RECOVERY, World};

pub(super) const CASES: &[Case] = &[
    ("consistency_a_read_sees_writes_through_any_router", any_router),
    ("consistency_no_increment_under_get_lock_is_lost", under_a_lock),
    ("consistency_a_session_never_goes_back_in_time", monotonic),
    (
        "consistency_heavy_reads_use_replicas_and_light_ones_the_primary",
        by_cost,
    ),
];

pub(super) const FAULTS: &[Case] = &[
    ("consistency_holds_across_routers_and_failovers", history),
    (
        "consistency_without_a_primary_the_default_reads_and_strict_waits",
        no_primary,
    ),
    (
        "consistency_reads_go_on_while_a_failover_is_paused_or_blocked",
        held_failover,
    ),
];

const TABLE: &[&str] = &[
    "CREATE OR REPLACE TABLE counter (id INT PRIMARY KEY, n INT)",
    "INSERT INTO counter VALUES (1, 0)",
];
const READ: &str = "SELECT n FROM counter";
const ON_REPLICA: &str = "SELECT /* quorate route to replica */ n FROM counter";
const ON_PRIMARY: &str = "SELECT /* quorate route to primary */ n FROM counter";
const DOWNGRADED: &str = "quorate_router_reads_downgraded_total";

/// A router at the default level that keeps using lagging replicas, so that the lag bound hides no stale read.
fn router(world: &World, id: &str, causal_wait_ms: u64, hold_wait_ms: u64) -> Result<Sidecar> {
    let router = Sidecar::start(world, id, |config| {
        config.reads = Reads {
            max_lag_ms: 600_000,
            causal_wait_ms,
            ..Reads::default()
        };
        config.limits.hold_wait_ms = hold_wait_ms;
    })?;
    let mut session = open(&router, None)?;
    for node in world.replicas()? {
        wait_for_route(&mut session, &format!("replica {node}"), "is fit")?;
    }
    Ok(router)
}

fn open(router: &Sidecar, level: Option<&str>) -> Result<Session> {
    let mut session = Session::open(&World::login(&router.rw))?;
    if let Some(level) = level {
        session.run(&format!("SET @quorate_causal_reads = '{level}'"))?;
    }
    Ok(session)
}

fn expect(session: &mut Session, sql: &str, wanted: u64) -> Result<()> {
    let seen = session.value(sql)?;
    ensure!(seen == wanted.to_string(), "{sql}: {seen} instead of {wanted}");
    Ok(())
}

fn any_router(world: &World) -> Result<()> {
    world.make(TABLE)?;
    let router = router(world, "consistent", 20, 10_000)?;
    let (mut reader, mut committed) = (open(&router, None)?, open(&router, None)?);
    committed.run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")?;
    committed.run("START TRANSACTION READ ONLY")?;
    let _lagging = hold_all_back(world)?;
    for (n, mut writer) in (1..).zip([open(&router, None)?, world.session()?, world.direct()?]) {
        writer.run(&format!("UPDATE counter SET n = {n}"))?;
        expect(&mut open(&router, None)?, ON_REPLICA, n)?;
        expect(&mut committed, READ, n).context("READ COMMITTED")?;
        reader.run("START TRANSACTION READ ONLY")?;
        expect(&mut reader, READ, n)?;
        reader.run("COMMIT")?;
        expect(&mut reader, READ, n)?;
        expect(&mut reader, ON_REPLICA, n)?;
    }
    Ok(())
}

fn under_a_lock(world: &World) -> Result<()> {
    world.make(TABLE)?;
    let router = router(world, "consistent", 20, 10_000)?;
    let mut sessions = [open(&router, None)?, open(&router, Some("session"))?];
    let _lagging = hold_all_back(world)?;
    for turn in 0..10 {
        let session = &mut sessions[turn % 2];
        expect(session, "SELECT GET_LOCK('counter', 30)", 1)?;
        let n: u64 = session.value(READ)?.parse()?;
        session.run(&format!("UPDATE counter SET n = {n} + 1"))?;
        expect(session, "SELECT RELEASE_LOCK('counter')", 1)?;
    }
    expect(&mut world.direct()?, READ, 10)
}

fn monotonic(world: &World) -> Result<()> {
    world.make(TABLE)?;
    let router = router(world, "consistent", 20, 10_000)?;
    let replicas = world.replicas()?;
    let on = |node: &String| format!("SELECT /* quorate route to node {node} */ n FROM counter");
    let _lagging = hold_back(world, &replicas[0])?;
    world.direct()?.run("UPDATE counter SET n = 1")?;
    // An explicit level keeps its meaning: a session that has seen nothing may read old data.
    expect(&mut open(&router, Some("session"))?, &on(&replicas[0]), 0)?;
    for first in [ON_PRIMARY.to_owned(), on(&replicas[1])] {
        let mut session = open(&router, Some("session"))?;
        until("the write is visible", || Ok(session.value(&first)? == "1"))?;
        expect(&mut session, &on(&replicas[0]), 1).context(first)?;
    }
    Ok(())
}

fn by_cost(world: &World) -> Result<()> {
    world.make(TABLE)?;
    let router = router(world, "consistent", 10_000, 10_000)?;
    let (mut session, primary) = (open(&router, None)?, world.primary_id()?);
    for _ in 0..3 {
        world.session()?.run("UPDATE counter SET n = n + 1")?;
        let server = session.value("SELECT @@server_id, SUM(CRC32(seq + n)) FROM counter, seq_1_to_2000000")?;
        ensure!(server != primary, "a heavy read ran on the primary");
    }
    until("a point select runs on the primary", || {
        Ok(session.value("SELECT @@server_id FROM counter WHERE id = 1")? == primary)
    })?;
    ensure!(router.metric("quorate_router_reads_on_primary_total{because=\"light\"}")? > 0);
    ensure!(
        router.metric(DOWNGRADED)? == 0,
        "the primary's agent did not report its commit position"
    );
    Ok(())
}

fn write_until(stop: &AtomicBool, written: &AtomicU64, mut sessions: [Session; 2]) -> Result<Vec<CounterWrite>> {
    let mut writes = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let value = written.fetch_add(1, Ordering::Relaxed) + 1;
        sessions[writes.len() % 2].run(&format!("UPDATE counter SET n = {value} WHERE id = 1"))?;
        writes.push(CounterWrite {
            value,
            acknowledged: Clock.now(),
        });
    }
    Ok(writes)
}

fn read_until(stop: &AtomicBool, mut session: Session) -> Result<Vec<CounterRead>> {
    let statements = [READ, ON_REPLICA, ON_REPLICA, ON_PRIMARY].into_iter().cycle();
    let read = |sql| {
        let began = Clock.now();
        let value = session.value(sql)?.parse()?;
        Ok(CounterRead { began, value })
    };
    statements
        .take_while(|_| !stop.load(Ordering::Relaxed))
        .map(read)
        .collect()
}

fn history(world: &World) -> Result<()> {
    world.make(TABLE)?;
    // The waits outlast a failover on a busy machine, so no read may fall back.
    let routers = [
        router(world, "consistent", 30_000, 60_000)?,
        router(world, "consistent-b", 30_000, 60_000)?,
    ];
    let writers = [open(&routers[0], None)?, open(&routers[1], None)?];
    let (stop, written) = (&AtomicBool::new(false), &AtomicU64::new(0));
    let progress = || {
        let goal = written.load(Ordering::Relaxed) + 150;
        until("writes progress", || Ok(written.load(Ordering::Relaxed) >= goal))
    };
    let faults = || {
        progress()?;
        world.lab.must(&["switchover"])?;
        progress()?;
        world.fail_over()?;
        progress()
    };
    thread::scope(|scope| {
        let writer = scope.spawn(|| write_until(stop, written, writers));
        let readers = [(0, None), (1, None), (0, Some("strict")), (1, Some("session"))].map(|(router, level)| {
            let router = &routers[router];
            (level, scope.spawn(move || read_until(stop, open(router, level)?)))
        });
        let faulted = faults();
        stop.store(true, Ordering::Relaxed);
        let writes = writer.join().map_err(|_| anyhow!("the writer panicked"))??;
        for (level, reader) in readers {
            let reads = reader.join().map_err(|_| anyhow!("a reader panicked"))??;
            ensure!(
                reads.last().is_some_and(|read| read.value > 300),
                "{level:?}: no read after the failover"
            );
            let (stale, regressed) = (stale_reads(&writes, &reads).len(), regressed_reads(&reads).len());
            ensure!(
                regressed == 0 && (stale == 0 || level == Some("session")),
                "level {level:?}: of {} reads, {stale} are stale and {regressed} went back",
                reads.len()
            );
        }
        faulted
    })
}

fn no_primary(world: &World) -> Result<()> {
    world.make(TABLE)?;
    let router = router(world, "consistent", 1000, 4000)?;
    let (mut default, mut strict) = (open(&router, None)?, open(&router, Some("strict"))?);
    let primary = world.primary()?;
    world.direct()?.run("UPDATE counter SET n = 1")?;
    expect(&mut default, ON_PRIMARY, 1)?;
    // Without supervisors there is no failover.
    let supervisors = ["s1", "s2", "s3"];
    for id in supervisors {
        nemesis::freeze_supervisor(&world.lab, id)?;
    }
    nemesis::freeze(&world.lab, &primary)?;
    expect(&mut default, ON_REPLICA, 1)?;
    (0..20).try_for_each(|_| expect(&mut default, READ, 1))?;
    ensure!(router.metric(DOWNGRADED)? == 21);
    let error = strict.refused(READ)?;
    ensure!(error.code == 1053 && error.text.contains("`strict`"), "{error}");
    nemesis::thaw(&world.lab, &primary)?;
    for id in supervisors {
        nemesis::thaw_supervisor(&world.lab, id)?;
    }
    world.lab.wait_healthy(RECOVERY)?;
    expect(&mut strict, READ, 1)
}

fn held_failover(world: &World) -> Result<()> {
    world.make(TABLE)?;
    // With the default lag bound, which the outage outlasts.
    let router = Sidecar::start(world, "consistent", |config| {
        config.reads = Reads::default();
        config.limits.hold_wait_ms = 2000;
    })?;
    let (lab, primary, replicas) = (&world.lab, world.primary()?, world.replicas()?);
    let (mut default, mut strict) = (open(&router, None)?, open(&router, Some("strict"))?);
    for node in &replicas {
        wait_for_route(&mut default, &format!("replica {node}"), "is fit")?;
    }
    default.run("UPDATE counter SET n = 1")?;
    world.applied(&world.direct()?.value("SELECT @@gtid_binlog_pos")?)?;
    let new_connection_reads = || {
        until("a new connection reads", || {
            Ok(open(&router, None)
                .and_then(|mut new| expect(&mut new, READ, 1))
                .is_ok())
        })
    };
    let mut outage = || -> Result<()> {
        lab.must(&["pause"])?;
        nemesis::freeze(lab, &primary)?;
        new_connection_reads().context("paused")?;
        ensure!(strict.refused(READ)?.code == 1053);
        expect(&mut default, READ, 1).context("paused")?;
        // Without this replica, no primary can be elected.
        nemesis::freeze(lab, &replicas[0])?;
        lab.must(&["resume"])?;
        ensure!(strict.refused(READ)?.code == 1053);
        new_connection_reads().context("blocked")
    };
    let outcome = outage();
    nemesis::thaw(lab, &replicas[0])?;
    nemesis::thaw(lab, &primary)?;
    if outcome.is_err() {
        lab.run(&["resume"])?;
    }
    lab.wait_healthy(RECOVERY)?;
    outcome?;
    ensure!(router.metric(DOWNGRADED)? >= 3);
    expect(&mut strict, READ, 1)
}
