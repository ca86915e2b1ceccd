//! A master dies, and the supervisors have faults too.

use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server, Writer, call};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, WATCHED, explains, promoted, stays, takeovers, up, with_agents};

/// Scenario: A Redis master without an agent is killed. The supervisors replace it before Redis notices, and report the
/// offset gap.
#[test]
fn a_killed_master_is_replaced_before_redis_notices() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let forecast = format!(
        "if {} died now: {} takes over",
        cluster.master().address(),
        cluster.replica().address()
    );
    explains(&cluster, &forecast)?;
    let writer = Writer::start(&cluster.control.router)?;
    cluster.master_mut().kill()?;
    promoted(cluster.replica())?;
    writer.finish()?;
    cluster.heals()?;
    until("the report", || {
        Ok(cluster.control.output_of("events")?.contains("offset gap: 0 bytes"))
    })?;
    let output = cluster.control.output_of("--json events")?;
    ensure!(output.contains("offset gap: 0 bytes"), "{output}");
    let page: serde_json::Value = serde_json::from_str(&output)?;
    for list in ["events", "repairs"] {
        ensure!(page[list].to_string().matches("offset gap: ").count() == 1, "{output}");
    }
    let output = cluster.control.output_of("events --limit 1")?;
    ensure!(output.lines().count() == 1, "{output}");
    let output = cluster.finds("node.unattended")?;
    ensure!(output.contains("wipes its replicas"), "{output}");
    Ok(())
}

/// Scenario: A Redis server has `cluster-require-full-coverage yes`, as by default. The supervisors name it, and change nothing.
#[test]
fn a_server_that_requires_full_coverage_is_reported() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let strict = cluster.shard_replica(1);
    strict.call("CONFIG SET cluster-require-full-coverage yes")?;
    // A new leader reads the setting at once; the old one could take a minute.
    cluster.control.signal(cluster.control.leader()?.0, Signal::KILL)?;
    let output = cluster.finds("node.coverage")?;
    ensure!(output.contains(&format!("`yes` at {}:", strict.address())), "{output}");
    ensure!(
        strict
            .call("CONFIG GET cluster-require-full-coverage")?
            .ends_with("yes")
    );
    Ok(())
}

/// Scenario: A Redis master takes no new connections, so that the supervisors lose it while the cluster does not. Nothing is done.
#[test]
fn a_master_that_only_supervisors_miss_is_left_alone() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let writer = Writer::start(&cluster.control.router)?;
    let master = cluster.master();
    // Established connections stay open, and the bus has a port of its own.
    master.call(&format!("CONFIG SET cluster-announce-port {}", master.port))?;
    let hidden = TcpListener::bind((master.host.as_str(), 0))?.local_addr()?;
    master.call(&format!("CONFIG SET port {}", hidden.port()))?;
    cluster.finds("master.quiet")?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    writer.goes_on()?;
    call(&hidden.to_string(), &format!("CONFIG SET port {}", master.port))?;
    writer.lost_nothing()?;
    ensure!(cluster.control.steps()?.is_empty());
    Ok(())
}

/// Scenario: The leading supervisor dies with a Redis master: before it has decided, or right after the takeover. The next one leaves one master.
#[test]
fn the_leading_supervisor_dies_during_a_takeover() -> Result<()> {
    for is_after in [false, true] {
        let mut cluster = up(&Layout::of(9))?;
        let (leader, _) = cluster.control.leader()?;
        let writer = Writer::start(&cluster.control.router)?;
        cluster.master_mut().kill()?;
        let leading = |cluster: &Cluster| {
            anyhow::Ok(u8::from(cluster.replica().leads()?) + u8::from(cluster.second_replica(0).leads()?))
        };
        if is_after {
            until("a takeover", || Ok(leading(&cluster)? > 0))?;
        }
        cluster.control.signal(leader, Signal::KILL)?;
        writer.finish()?;
        until("another leader", || Ok(cluster.control.leader()?.0 != leader))?;
        cluster.heals()?;
        ensure!(leading(&cluster)? == 1 && takeovers(&cluster)? <= 1);
    }
    Ok(())
}

/// Scenario: Two of three supervisors hang, and the one that led sees a Redis master die. It does nothing until a second one is back.
#[test]
fn one_supervisor_alone_does_nothing() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let (leader, _) = cluster.control.leader()?;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    others
        .iter()
        .try_for_each(|nth| cluster.control.signal(*nth, Signal::STOP))?;
    cluster.master_mut().kill()?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    cluster.control.signal(others[0], Signal::CONT)?;
    promoted(cluster.replica())?;
    cluster.heals()
}

/// Scenario: A Redis server that was a master is killed and started twenty times. There is one takeover, and it ends as a replica.
#[test]
fn a_flapping_node_causes_one_takeover() -> Result<()> {
    let mut cluster = up(&Layout {
        agents: true,
        ..Layout::of(6)
    })?;
    for _ in 0..20 {
        cluster.master_mut().kill()?;
        cluster.master_mut().start()?;
        ensure!(cluster.replica().leads()?);
        sleep(Duration::from_millis(500));
    }
    cluster.heals()?;
    ensure!(cluster.master().follows(cluster.replica())? && takeovers(&cluster)? <= 1);
    Ok(())
}

/// Redis's own election would never succeed, because the replica requests votes with too low an epoch.
///
/// Scenario: A Redis master raises its epoch, all nodes but its replica learn of it, and it dies. The replica takes
/// over.
#[test]
fn a_master_dies_with_an_epoch_that_its_replica_never_saw() -> Result<()> {
    let mut cluster = up(&Layout {
        relays: true,
        ..Layout::of(6)
    })?;
    // The first master has the highest epoch already, and would not raise it.
    let (master, replica) = (cluster.shard_master(1), cluster.shard_replica(1));
    cluster.cut(master, std::slice::from_ref(replica));
    let epoch = master.call("CLUSTER BUMPEPOCH")?.replace("BUMPED", "");
    cluster.announce(master)?;
    let knows = |server: &Server| {
        let listed = server.call("CLUSTER NODES")?;
        let mut lines = listed.lines().filter(|line| line.starts_with(&master.id));
        anyhow::Ok(lines.any(|line| line.split(' ').nth(6) == Some(epoch.trim())))
    };
    until("the new epoch", || {
        Ok(knows(cluster.master())? && knows(cluster.shard_master(2))?)
    })?;
    ensure!(!knows(replica)?, "the cut has not worked");
    cluster.shard_master_mut(1).kill()?;
    promoted(cluster.shard_replica(1))?;
    cluster.heals()
}

/// Scenario: In a Redis Cluster of 36 servers, of which the supervisors poll only a sample for its view, a master is
/// killed and replaced.
#[test]
fn a_large_cluster_is_sampled_and_repaired() -> Result<()> {
    let mut cluster = up(&Layout::of(36))?;
    cluster.master_mut().kill()?;
    cluster.call(&format!("SET {TAG} 1"))?;
    // A replica's new master is announced only by its own pings, and among so many nodes one may get none for minutes.
    let dead = &cluster.master().id;
    for replica in cluster.servers.iter().skip(3).step_by(3) {
        until("another master", || {
            let nodes = replica.call("CLUSTER NODES")?;
            Ok(nodes.lines().any(|it| it.contains("myself") && !it.contains(dead)))
        })?;
        cluster.announce(replica)?;
    }
    cluster.heals()?;
    // A takeover is logged only after the search for stranded keys that follows it.
    until("its log line", || Ok(takeovers(&cluster)? > 0))?;
    let steps = cluster.control.steps()?;
    ensure!(steps.len() == 1, "{steps:#?}");
    Ok(())
}

/// Scenario: A Redis server without an agent is killed between two polls. The supervisors' connection reports it
/// immediately, and only once.
#[test]
fn a_killed_server_is_noticed_without_polling() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let client = quorate_redis::Client::default().persistent();
        let is_notified = async |ms| {
            let within = Duration::from_millis(ms);
            tokio::time::timeout(within, client.connection_closed()).await.is_ok()
        };
        client.poll_with_retries(&[cluster.master().address()]).await;
        ensure!(!is_notified(100).await);
        cluster.master_mut().kill()?;
        ensure!(is_notified(90_000).await);
        ensure!(!is_notified(100).await);
        Ok(())
    })
}

/// Scenario: A machine with a Redis master and another shard's replica stops responding. A writer sees no error, and
/// both shards continue.
#[test]
fn a_lost_machine_fails_no_write() -> Result<()> {
    let mut cluster = with_agents()?;
    let writer = Writer::start(&cluster.control.router)?;
    cluster.master().cut_power()?;
    cluster.shard_replica(2).cut_power()?;
    promoted(cluster.replica())?;
    let written = writer.finish()?;
    println!("{written:?}");
    // Redis confirms a write just before it sends it to the replica.
    ensure!(written.lost <= 1, "{written:?}");
    cluster.master_mut().kill()?;
    cluster.shard_replica_mut(2).kill()?;
    cluster.heals()
}

/// Scenario: A Redis master is stopped while its replica briefly refuses the takeover. It retries, and hands over.
#[test]
fn a_handover_before_a_stop_is_tried_again() -> Result<()> {
    let cluster = with_agents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (master, replica) = (cluster.master(), cluster.replica());
    replica.call("ACL SETUSER default -cluster|failover")?;
    master.terminate()?;
    until("a refusal", || Ok(replica.call("ACL LOG")?.contains("failover")))?;
    replica.call("ACL SETUSER default +@all")?;
    promoted(replica)
}

/// Scenario: A Redis master runs a script of five seconds, sleeps, forks and deletes a million members. It is not
/// replaced.
#[test]
fn no_kind_of_work_causes_a_failover() -> Result<()> {
    let cluster = with_agents()?;
    let master = cluster.master();
    // A space would end the argument.
    let eval = |script: &str| format!("EVAL {} 1 {TAG}", script.replace(' ', "\t"));
    for command in [
        &eval("local b=redis.call('TIME')[1] while redis.call('TIME')[1]-b<6 do end return 1"),
        "DEBUG SLEEP 1",
        &eval("for n=1,1000000 do redis.call('SADD',KEYS[1],n) end return 1"),
        "BGSAVE SCHEDULE",
        &format!("DEL {TAG}"),
    ] {
        // After a long command the replica's last acknowledgement is too old for the write fence. Any other error fails the test.
        let mut reply = Ok(String::new());
        until("a command that passes the write fence", || {
            reply = master.call(command);
            Ok(!reply
                .as_ref()
                .is_err_and(|error| format!("{error:#}").contains("NOREPLICAS")))
        })?;
        reply?;
    }
    stays("the master", WATCHED, || {
        Ok(master.leads()? && takeovers(&cluster)? == 0)
    })
}

/// Without `WAIT` Redis may confirm a write just before it sends it to the replica, so the last one of each client may be lost.
///
/// Scenario: A Redis master is killed while 200 clients write. None sees an error, or loses more than its last write.
#[test]
fn a_master_dies_under_two_hundred_clients() -> Result<()> {
    let cluster = with_agents()?;
    let open = |_| Connection::open(&cluster.control.router);
    let mut clients: Vec<Connection> = (0..200).map(open).collect::<Result<_>>()?;
    let (rounds, fatal) = (20, 10);
    for round in 0..rounds {
        for (nth, client) in clients.iter_mut().enumerate() {
            client.send(&[&format!("SET {TAG}{round}:{nth} 1")])?;
        }
        if round == fatal {
            cluster.master().signal(Signal::KILL)?;
        }
        for client in &mut clients {
            let reply = client.reply()?;
            ensure!(reply == "OK", "round {round}: {reply}");
        }
    }
    for nth in 0..clients.len() {
        let keys: Vec<String> = (0..rounds).map(|round| format!("{TAG}{round}:{nth}")).collect();
        let found: usize = cluster.call(&format!("EXISTS {}", keys.join(" ")))?.parse()?;
        ensure!(found + 1 >= rounds, "client {nth} has {found} of {rounds} keys");
    }
    Ok(())
}

/// Scenario: A Redis master and its replica have the same config epoch, the highest in the cluster, and the master is killed.
/// The other nodes accept the takeover.
#[test]
fn a_replica_with_the_epoch_of_its_master_takes_over() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let epoch = |server: &Server| -> Result<String> {
        let reply = server.call("CLUSTER BUMPEPOCH")?;
        Ok(reply.split(' ').next_back().unwrap_or_default().to_owned())
    };
    // They tie if a third node has the highest epoch, and both raise theirs before either learns of the other.
    until("a tie", || {
        let highest = format!("cluster_current_epoch:{}\r", epoch(cluster.shard_master(1))?);
        for server in [cluster.master(), cluster.replica()] {
            ensure!(server.call("CLUSTER INFO")?.contains(&highest), "not {highest} yet");
        }
        Ok(epoch(cluster.master())? == epoch(cluster.replica())?)
    })?;
    let tied = epoch(cluster.master())?;
    until("all nodes know that epoch", || {
        let knows = |it: &Server| {
            let nodes = it.call("CLUSTER NODES")?;
            let mut master = nodes.lines().filter(|line| line.contains(&cluster.master().address()));
            Ok(master.any(|line| line.split(' ').nth(6) == Some(&tied)))
        };
        cluster
            .servers
            .iter()
            .try_fold(true, |all, it| knows(it).map(|it| all && it))
    })?;
    cluster.call(&format!("SET {TAG}tie 1"))?;
    Cluster::replicated(cluster.master())?;
    cluster.master_mut().kill()?;
    promoted(cluster.replica())?;
    until("another master redirects to the replica", || {
        let reply = cluster.shard_master(1).call(&format!("GET {TAG}tie"));
        let text = reply.unwrap_or_else(|error| format!("{error:#}"));
        Ok(text.contains(&cluster.replica().address()))
    })
}
