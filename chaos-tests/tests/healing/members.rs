//! Addresses, forgotten nodes, and where replicas are.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server, Writer};
use quorate_chaos::wait::until;

use crate::{WATCHED, promoted, stays, up, write_many};

/// Scenario: A Redis master restarts on other ports before it is replaced. Its replica is given the new address.
#[test]
fn one_node_comes_back_on_a_new_port() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let pause = |cluster: &Cluster, signal| (0..3).try_for_each(|nth| cluster.control.signal(nth, signal));
    pause(&cluster, rustix::process::Signal::STOP)?;
    cluster.master_mut().kill()?;
    cluster.master_mut().change_port()?;
    cluster.master_mut().start()?;
    pause(&cluster, rustix::process::Signal::CONT)?;
    cluster.heals()?;
    ensure!(cluster.replica().follows(cluster.master())?);
    Ok(())
}

/// Scenario: All six Redis servers come back on other ports, three times. They find each other, and every replica its master.
#[test]
fn all_nodes_come_back_on_new_ports() -> Result<()> {
    come_back_on_new_ports(3)
}

/// Scenario: All six Redis servers come back on other ports, twenty times.
#[test]
fn all_nodes_come_back_twenty_times() -> Result<()> {
    come_back_on_new_ports(20)
}

fn come_back_on_new_ports(times: usize) -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    for _ in 0..times {
        cluster.move_all()?;
        cluster.heals()?;
    }
    Ok(())
}

/// Makes all other nodes but `except` forget `node`. Valkey propagates `CLUSTER FORGET`, so some nodes may have
/// forgotten the node already.
fn forget(cluster: &Cluster, node: &Server, except: Option<&Server>) -> Result<()> {
    let is_spared = |server: &Server| server.id == node.id || except.is_some_and(|it| it.id == server.id);
    for server in cluster.servers.iter().filter(|server| !is_spared(server)) {
        match server.call(&format!("CLUSTER FORGET {}", node.id)) {
            Err(error) if !format!("{error:#}").contains("Unknown node") => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Scenario: All other Redis nodes but one forget a replica. They know it again.
#[test]
fn a_replica_that_most_forgot_is_known_again() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    forget(&cluster, cluster.replica(), Some(cluster.shard_replica(2)))?;
    cluster.heals()?;
    ensure!(
        !cluster.control.steps()?.is_empty(),
        "Redis repaired it by itself, after a minute"
    );
    Ok(())
}

/// Scenario: All other Redis nodes forget a replica. They know it again, and it takes over when its master dies.
#[test]
fn a_replica_that_all_forgot_can_take_over() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    forget(&cluster, cluster.replica(), None)?;
    cluster.heals()?;
    cluster.master_mut().kill()?;
    promoted(cluster.replica())?;
    cluster.heals()
}

/// Restarts a server at its address without its files, so that it gets a new node id. Returns the old id.
fn restart_on_empty_disk(server: &mut Server) -> Result<String> {
    server.kill()?;
    std::fs::remove_dir_all(&server.folder)?;
    std::fs::create_dir(&server.folder)?;
    server.start()?;
    let new = server.call("CLUSTER MYID")?;
    Ok(std::mem::replace(&mut server.id, new))
}

/// Redis restores a forgotten node after sixty seconds if any node still knows it.
///
/// Scenario: A Redis replica restarts on an empty disk with a new node id. It joins, and its old id stays forgotten.
#[test]
fn the_id_of_a_replaced_node_stays_forgotten() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let ghost = restart_on_empty_disk(cluster.replica_mut())?;
    until("a replica", || cluster.replica().follows(cluster.master()))?;
    let is_gone = || {
        let lists: Result<String> = cluster
            .servers
            .iter()
            .map(|server| server.call("CLUSTER NODES"))
            .collect();
        Ok(!lists?.contains(&ghost))
    };
    until("the old node id to be forgotten", is_gone)?;
    stays("the old node id is gone", Duration::from_secs(70), is_gone)?;
    cluster.heals()
}

/// Scenario: A node of another Redis Cluster is to be added. That is refused, and both clusters keep their keys.
#[test]
fn a_node_of_another_cluster_is_not_met() -> Result<()> {
    let (one, other) = (up(&Layout::of(6))?, up(&Layout::of(6))?);
    let (own, foreign) = (one.master().address(), other.replica().address());
    for words in [
        format!("redis add {foreign} {own}"),
        format!("redis fix {foreign} {own}"),
    ] {
        ensure!(!one.control.quorate(&words)?.status.success(), "{words}");
    }
    stays("six nodes", WATCHED, || {
        Ok(one.master().call("CLUSTER NODES")?.lines().count() == 6)
    })?;
    one.heals()?;
    other.heals()
}

/// Scenario: A Redis master and its replica are on one machine. Two replicas swap their masters, and no client notices.
#[test]
fn a_replica_leaves_its_masters_machine() -> Result<()> {
    let cluster = up(&Layout {
        machines: vec![0, 1, 2, 0, 2, 1],
        agents: true,
        ..Layout::of(6)
    })?;
    let writer = Writer::start(&cluster.control.router)?;
    let (masters, replicas) = cluster.servers.split_at(3);
    for master in masters {
        let mut apart = replicas.iter().filter(|replica| replica.host != master.host).cycle();
        until("a replica elsewhere", || {
            apart.next().map_or(Ok(false), |replica| replica.follows(master))
        })?;
    }
    cluster.heals()?;
    writer.lost_nothing()?;
    let steps = cluster.control.steps()?;
    ensure!(steps.len() == 2, "{steps:#?}");
    Ok(())
}

/// Scenario: Of nine Redis servers both replicas of one master die. It gets a replica of another master.
#[test]
fn an_orphaned_master_gets_a_spare_replica() -> Result<()> {
    let mut cluster = up(&Layout::of(9))?;
    cluster.replica_mut().kill()?;
    cluster.second_replica_mut(0).kill()?;
    until("a replica", || Ok(cluster.master().info("connected_slaves")? == "1"))?;
    cluster.heals()?;
    let count = |shard: usize| cluster.shard_master(shard).info("connected_slaves");
    let mut counts = [count(0)?, count(1)?, count(2)?];
    counts.sort();
    ensure!(counts == ["1", "1", "2"], "{counts:?}");
    Ok(())
}

/// Otherwise, if it is added again as a master, its next start brings deleted keys back.
///
/// Scenario: A Redis replica is removed, and started again later. It has none of its old keys.
#[test]
fn a_removed_replica_stays_empty_over_a_restart() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.replica().call("CONFIG SET appendfsync always")?;
    let [any, replica] = [cluster.master(), cluster.replica()].map(Server::address);
    let output = cluster.control.quorate(&format!("redis remove {replica} {any}"))?;
    ensure!(cluster.replica().call("DBSIZE")? == "0", "{output:?}");
    // The supervisors would add it again, with a full sync.
    cluster.replica_mut().kill()?;
    cluster.replica_mut().change_port()?;
    cluster.replica_mut().start()?;
    ensure!(cluster.replica().call("DBSIZE")? == "0");
    Ok(())
}

/// `add` must not wait for the other removed server to learn of the new node.
///
/// Scenario: Two Redis servers are removed and keep running. One is added again while the other is among the addresses.
#[test]
fn a_server_is_added_beside_one_that_was_removed() -> Result<()> {
    let cluster = up(&Layout::of(8))?;
    let [any, first, second] =
        [cluster.master(), cluster.second_replica(0), cluster.second_replica(1)].map(Server::address);
    let verbs = [
        format!("remove {first} {any}"),
        format!("remove {second} {any}"),
        format!("add {first} {any} {second}"),
    ];
    for verb in verbs {
        let output = cluster.control.quorate(&format!("redis {verb}"))?;
        ensure!(
            output.status.success(),
            "{verb}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    ensure!(
        !cluster.second_replica(0).leads()? && cluster.second_replica(1).call("CLUSTER NODES")?.lines().count() == 1
    );
    Ok(())
}

/// Regression: a handshake that completed after the reset brought the server back, and `redis remove` reported success.
///
/// Scenario: A master meets a Redis server again just after its removal. The server is out when the command ends.
#[test]
fn a_server_that_is_met_during_its_removal_is_removed_again() -> Result<()> {
    let cluster = up(&Layout::of(7))?;
    let (master, removed) = (cluster.master(), cluster.second_replica(0));
    let verb = format!("redis remove {} {}", removed.address(), master.address());
    let output = std::thread::scope(|scope| {
        let removal = scope.spawn(|| cluster.control.quorate(&verb));
        until("the reset", || Ok(removed.call("CLUSTER MYID")? != removed.id))?;
        master.meet(removed)?;
        removal.join().map_err(|_| anyhow!("the removal has panicked"))?
    })?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    stays("the removed server is out", WATCHED, || {
        let members = master.call("CLUSTER NODES")?.lines().count();
        Ok(members == 6 && removed.call("CLUSTER NODES")?.lines().count() == 1)
    })
}

/// Scenario: A dead Redis node is removed by its id after a new server has joined at its address. That server stays.
#[test]
fn removing_a_dead_node_leaves_the_server_at_its_address_alone() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    // The supervisors would forget the dead node before the command does.
    let paused = cluster.control.quorate("pause --cluster cache --why replacement")?;
    ensure!(paused.status.success(), "{paused:?}");
    let dead = restart_on_empty_disk(cluster.replica_mut())?;
    let (master, successor) = (cluster.master(), cluster.replica());
    successor.meet(master)?;
    until("the master to be known", || {
        Ok(successor.call(&format!("CLUSTER REPLICATE {}", master.id))? == "OK")
    })?;
    cluster.heals()?;
    ensure!(master.call("CLUSTER NODES")?.contains(&dead));

    let output = cluster
        .control
        .quorate(&format!("redis remove {dead} {}", master.address()))?;
    ensure!(output.status.success(), "{output:?}");
    ensure!(!master.call("CLUSTER NODES")?.contains(&dead));
    ensure!(successor.call("CLUSTER MYID")? == successor.id && successor.follows(master)?);
    until("a status without faults", || {
        let mut findings = cluster.control.leader()?.1.findings;
        // These servers run without agents.
        findings.retain(|finding| finding.code.as_str() != "node.unattended");
        ensure!(findings.is_empty(), "{findings:#?}");
        Ok(true)
    })
}

/// Regression: after a single poll of 600 ms, `redis add` refused a server that was syncing its files.
///
/// Scenario: The only Redis server that a command names is unresponsive for 1.5 seconds. The command waits for it.
#[test]
fn a_command_waits_for_a_server_that_is_silent_for_a_moment() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let named = cluster.replica();
    for (verb, result) in [
        ("check", "serves"),
        ("fix", "serves"),
        ("rebalance --dry-run", "nothing would move"),
    ] {
        named.call("CLIENT PAUSE 1500 ALL")?;
        let printed = cluster
            .control
            .output_of(&format!("redis {verb} {}", named.address()))?;
        ensure!(printed.contains(result), "{verb}: {printed}");
    }
    Ok(())
}
