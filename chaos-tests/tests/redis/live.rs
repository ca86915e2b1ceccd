//! The router's settings and the cluster's slots change under load, and no client is disconnected.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_api::pki::Authority;
use quorate_api::redis::RedisTls;
use quorate_api::tls::Role;
use quorate_chaos::bench::redis::idle_kib;
use quorate_chaos::free_port;
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router, until};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("a_node_that_returns_is_not_asked_for_the_same_commands_again", returns),
    ("ten_thousand_idle_clients", idle),
    ("slots_change_their_master_under_load", slots),
    ("limits_and_nodes_are_reloaded", limits),
    ("the_login_is_reloaded", login),
    ("tls_is_switched_on", tls),
    ("a_redirection_without_an_address", no_address),
];

/// Runs `change` while one client writes and reads `key` on one connection; every reply must be right.
fn under_load(address: &str, key: &str, change: impl FnOnce() -> Result<()>) -> Result<()> {
    let (mut client, done) = (Connection::open(address)?, AtomicBool::new(false));
    scope(|threads| {
        let load = threads.spawn(|| {
            for round in 0_u64.. {
                let is_last = done.load(Ordering::Relaxed);
                client.must(&format!("SET {key} {round}"), "OK")?;
                client.must(&format!("GET {key}"), &round.to_string())?;
                if is_last {
                    break;
                }
                sleep(Duration::from_millis(1));
            }
            anyhow::Ok(())
        });
        let changed = change();
        done.store(true, Ordering::Relaxed);
        load.join().map_err(|_| anyhow!("the client panicked"))?.and(changed)
    })
}

/// Scenario: 10,000 Redis clients connect, send one command and stay idle: each costs the router less than 40 KB, and
/// all are served afterwards.
fn idle(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let each = idle_kib(&router.store, router.pid(), 10_000)?;
    ensure!(each * 1024.0 < 40_000.0, "{each:.1} KiB for each idle client");
    Ok(())
}

/// Scenario: A Redis slot changes its master again and again: the router follows, and requests for other slots neither wait nor lose their connection.
fn slots(_: &World) -> Result<()> {
    let masters = Masters::start(2, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let mut nodes = [masters.open(0)?, masters.open(1)?];
    let slot = nodes[0].call("CLUSTER KEYSLOT c")?;
    router.open()?.must("SET b 0", "OK")?;
    let shared = nodes[0].shared_connections()?;
    let maps = || anyhow::Ok(router.log()?.matches("masters or replicas changed").count());
    let mut client = router.open()?;
    under_load(&router.store, "b", || {
        for to in [1, 0, 1] {
            let (seen, id) = (maps()?, nodes[to].call("CLUSTER MYID")?);
            // In one piece: a ping of the former owner in between would take the slot back.
            nodes[to].send(&[&format!("CLUSTER SETSLOT {slot} NODE {id}"), "CLUSTER BUMPEPOCH"])?;
            ensure!(nodes[to].reply()? == "OK");
            nodes[to].reply()?;
            nodes[1 - to].must(&format!("CLUSTER SETSLOT {slot} NODE {id}"), "OK")?;
            until("the next map", || Ok(maps()? > seen))?;
            let epoch = |node: &mut Connection| node.field("CLUSTER INFO", "cluster_current_epoch");
            until("one epoch", || Ok(epoch(&mut nodes[0])? == epoch(&mut nodes[1])?))?;
        }
        Ok(())
    })?;
    ensure!(router.metric("redis_waited_total")? == 0, "a request has waited");
    ensure!(
        nodes[0].clients(|_| true)?.is_superset(&shared),
        "a connection was closed"
    );
    client.must("SET c moved", "OK")?;
    nodes[1].must("GET c", "moved")
}

/// Scenario: `wait_ms`, `cache_wait_ms`, `cache_keep_s` and `nodes` are changed while the router serves: they count for open connections too.
fn limits(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let mut router = Router::start(&binary()?, &masters.addresses, |side| {
        (side.wait_ms, side.cache_wait_ms) = (600_000, 600_000);
    })?;
    let (mut master, mut store, mut cache) = (masters.open(0)?, router.open()?, Connection::open(&router.cache)?);
    let mut listener = router.open()?;
    listener.must("SUBSCRIBE news", "subscribe news 1")?;
    cache.must("SET kept 1", "OK")?;
    cache.must("TTL kept", "-1")?;
    under_load(&router.store.clone(), "a", || {
        router.change(|side| side.cache_keep_s = 3600)?;
        until("a time to live", || {
            cache.must("SET kept 1", "OK")?;
            Ok(cache.call("TTL kept")?.parse::<i64>()? > 0)
        })
    })?;
    let changes = |router: &Router| anyhow::Ok(router.log()?.matches("configuration is in effect").count());
    until("the first change", || Ok(changes(&router)? > 0))?;
    let before = changes(&router)?;
    router.change(|side| (side.wait_ms, side.cache_wait_ms) = (1, 1))?;
    until("the second change", || Ok(changes(&router)? > before))?;
    // With the former limits neither would be answered for ten minutes.
    master.must("CONFIG SET min-replicas-to-write 1", "OK")?;
    store.must_fail("SET a 1", "NOREPLICAS")?;
    master.must("CONFIG SET min-replicas-to-write 0", "OK")?;
    master.must("CLIENT PAUSE 600000 WRITE", "OK")?;
    cache.must("SET paused 1", "OK")?;
    master.must("CLIENT UNPAUSE", "OK")?;
    store.must("PUBLISH news still", "1")?;
    ensure!(listener.reply()? == "message news still");

    let other = Masters::start(1, &[])?;
    other.open(0)?.must("SET a other", "OK")?;
    router.change(|side| side.nodes.clone_from(&other.addresses))?;
    drop(masters);
    until("the other cluster", || Ok(store.call("GET a")? == "other"))
}

/// Scenario: The router's Redis user is changed, and then only its password file, first to a password that the servers do not know yet: no client notices.
fn login(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let mut router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut master, file) = (masters.open(0)?, router.file("password"));
    master.must(
        "ACL SETUSER quorate on >first +cluster|nodes +command +info +auth",
        "OK",
    )?;
    let pollers = |master: &mut Connection| master.clients(|line| line.contains("cmd=cluster|nodes user=quorate"));
    under_load(&router.store.clone(), "a", || {
        fs::write(&file, "first\n")?;
        router.change(|side| (side.user, side.password_file) = (Some("quorate".to_owned()), Some(file.clone())))?;
        until("a poll by the new user", || {
            let by_others = |line: &str| line.contains("cmd=cluster|nodes user=default");
            Ok(master.clients(by_others)?.is_empty() && pollers(&mut master)?.len() == 1)
        })?;
        let first = pollers(&mut master)?;
        fs::write(&file, "second\n")?;
        until("a refusal", || Ok(router.log()?.contains("cannot be used yet")))?;
        ensure!(!pollers(&mut master)?.is_empty(), "the working login was given up");
        master.must("ACL SETUSER quorate >second <first", "OK")?;
        until("a poll with the new password", || {
            let now = pollers(&mut master)?;
            Ok(!now.is_empty() && now.is_disjoint(&first))
        })
    })?;
    ensure!(!router.log()?.contains("second"), "a password is in the log");
    Ok(())
}

/// Scenario: The router is reconfigured under load to reach Redis by TLS, at another port: clients stay connected, and
/// the plain port can be closed.
fn tls(_: &World) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let authority = Authority::create(&folder.path().join("pki"), "test")?;
    let files = authority.issue(Role::Redis, "node", &["127.0.0.1".to_owned()])?;
    let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(|path| path.display().to_string());
    let port = free_port()?.to_string();
    let settings = [
        ["--tls-port", &port],
        ["--tls-ca-cert-file", &ca],
        ["--tls-cert-file", &cert],
        ["--tls-key-file", &key],
    ];
    let masters = Masters::start(1, settings.as_flattened())?;
    let mut router = Router::start(&binary()?, &masters.addresses, |side| side.wait_ms = 60_000)?;
    let (mut master, encrypted) = (masters.open(0)?, format!("127.0.0.1:{port}"));
    under_load(&router.store.clone(), "a", || {
        router.change(|side| {
            side.nodes = vec![encrypted.clone()];
            side.tls = Some(RedisTls {
                ca: files.ca.clone(),
                cert: Some(files.cert.clone()),
                key: Some(files.key.clone()),
                name: None,
            });
        })?;
        let plain = format!("laddr={} ", masters.addresses[0]);
        until("no plain connection but this one", || {
            Ok(master.clients(|line| line.contains(&plain))?.len() == 1)
        })
    })?;
    // It needs a new connection.
    router.open()?.must("WATCH a", "OK")
}

/// Scenario: A Redis master redirects to a node whose address it has lost (`MOVED … :0`): the router does not follow,
/// reports why, and serves the other slots.
fn no_address(_: &World) -> Result<()> {
    let masters = Masters::start(3, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| side.wait_ms = 500)?;
    let (mut first, mut lost, mut client) = (masters.open(0)?, masters.open(2)?, router.open()?);
    let (id, slot) = (lost.call("CLUSTER MYID")?, first.call("CLUSTER KEYSLOT b")?);
    // Another node answers at its address from now on.
    lost.must("CLUSTER RESET HARD", "OK")?;
    for nth in [0, 1] {
        let mut other = masters.open(nth)?;
        until("a node without an address", || {
            Ok(other.call("CLUSTER NODES")?.contains("noaddr"))
        })?;
    }
    first.must(&format!("CLUSTER SETSLOT {slot} NODE {id}"), "OK")?;
    first
        .must("GET b", &format!("-MOVED {slot} :0"))
        .context("the fault was not made")?;
    let reply = client.call("SET b 1")?;
    let expected = format!("-CLUSTERDOWN slot {slot} is redirected to a node without an address");
    ensure!(reply.starts_with(&expected), "{reply}");
    client.must("SET c 1", "OK")
}

/// Parsing the list at each restart of a node would hold up the clients of every shard.
///
/// Scenario: The router connects to a Redis node again. It does not read the list of commands that it knows already.
fn returns(_: &World) -> Result<()> {
    let masters = Masters::start(3, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| ())?;
    router.open()?.must("SET a 1", "OK")?;
    let mut master = masters.open(0)?;
    let is_polled = |master: &mut Connection| Ok(master.call("INFO commandstats")?.contains("cmdstat_cluster|nodes"));
    for command in ["CONFIG RESETSTAT", "CLIENT KILL TYPE normal"] {
        until("a poll by the router", || is_polled(&mut master))?;
        master.send(&[command, "CONFIG RESETSTAT"])?;
        master.reply()?;
        master.reply()?;
    }
    until("a poll over a new connection", || is_polled(&mut master))?;
    let stats = master.call("INFO commandstats")?;
    ensure!(!stats.contains("cmdstat_command:"), "{stats}");
    Ok(())
}
