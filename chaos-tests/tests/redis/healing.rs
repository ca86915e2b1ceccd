//! Several failures at once, restarts, and damaged files, with no operator action.

use std::collections::BTreeMap;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::Server;
use quorate_chaos::redis::persisted;
use redis::Value;
use rustix::process::{Pid, Signal, kill_process};

use crate::Case;
use crate::load::{Load, Writes};
use crate::world::{Hanging, Wire, World, text};

pub(crate) const CASES: &[Case] = &[
    ("two_masters_die_together", two),
    ("all_masters_die_together", three),
    ("supervisors_return_after_redis_has_given_up", late),
    ("of_a_dead_shard_only_the_master_returns", lonely),
    ("a_deleted_nodes_conf_is_restored", deleted),
    ("a_truncated_nodes_conf_is_restored", truncated),
    ("redis_fails_over_by_itself_without_quorate", unaided),
    ("all_six_are_restarted_under_load", rolling),
    ("everything_loses_power", blackout),
    ("a_damaged_log_is_put_aside_unless_it_is_the_only_copy", damaged),
    ("a_new_master_has_the_highest_epoch_in_every_view", epochs),
];

/// Enough for some on every master.
const KEYS: usize = 60;
/// Within this a server's agent has copied its `nodes.conf`.
const SETTLED: Duration = Duration::from_secs(1);

/// Writes keys that the replicas have too, lets something happen, and finds them in a whole cluster.
fn survives(world: &World, fault: impl FnOnce() -> Result<()>) -> Result<()> {
    world.whole()?;
    let value = quorate_api::clock::Clock.unix().0.to_string();
    let mut wire = Wire::open(&world.router()?)?;
    for nth in 0..KEYS {
        wire.must(&format!("SET kept{nth} {value}"), &Value::Okay)?;
    }
    wire.must("WAIT 1 30000", &Value::Int(1))?;
    sleep(SETTLED);
    fault()?;
    world.whole()?;
    (0..KEYS).try_for_each(|nth| wire.must(&format!("GET kept{nth}"), &text(&value)))
}

fn reply_of(server: &Server, command: &str) -> Result<String> {
    Ok(redis::from_redis_value(Wire::open(&server.address)?.call(command)?)?)
}

fn masters(world: &World) -> Result<Vec<Server>> {
    let mut found = BTreeMap::new();
    for nth in 0..KEYS {
        let master = world.master(&format!("kept{nth}"))?;
        found.insert(master.id.clone(), master);
    }
    Ok(found.into_values().collect())
}

fn keep_down(world: &World, servers: &[Server]) -> Result<Vec<Hanging>> {
    servers.iter().map(|server| world.keep_down(server)).collect()
}

fn served(world: &World) -> Result<()> {
    world.until("a master for every key", || Ok(masters(world)?.len() == 3))
}

fn masters_die(world: &World, count: usize) -> Result<()> {
    survives(world, || {
        let _down = keep_down(world, &masters(world)?[..count])?;
        served(world)
    })
}

/// Scenario: Two of three Redis masters die, unnoticed by their agents. Redis alone would wait forever; the supervisors
/// replace both.
fn two(world: &World) -> Result<()> {
    masters_die(world, 2)
}

/// Scenario: All three Redis masters die, unnoticed by their agents. The supervisors replace them.
fn three(world: &World) -> Result<()> {
    masters_die(world, 3)
}

/// Scenario: Two Redis masters die while the supervisors hang. The supervisors resume after Redis has marked the
/// cluster as down, and repair it.
fn late(world: &World) -> Result<()> {
    survives(world, || {
        let (masters, supervisors) = (masters(world)?, world.freeze_supervisors()?);
        let _down = keep_down(world, &masters[..2])?;
        world.until("a cluster that is down", || {
            Ok(reply_of(&masters[2], "CLUSTER INFO")?.contains("cluster_state:fail"))
        })?;
        drop(supervisors);
        served(world)
    })
}

/// Scenario: A Redis master and its replica die, and only the master comes back. It serves its slots again.
fn lonely(world: &World) -> Result<()> {
    survives(world, || {
        let masters = masters(world)?;
        let _replicas = keep_down(world, &world.replicas(&masters[0])?)?;
        let master = world.keep_down(&masters[0])?;
        world.until("its failure to be agreed", || {
            Ok(reply_of(&masters[1], "CLUSTER NODES")?.contains("master,fail "))
        })?;
        drop(master);
        served(world)
    })
}

/// `left`: how many bytes of the file stay; none if it is deleted.
fn keeps_its_name(world: &World, left: Option<u64>) -> Result<()> {
    survives(world, || {
        let master = world.master("kept0")?;
        let (name, file) = (
            reply_of(&master, "CLUSTER MYID")?,
            world.folder(&master).join("nodes.conf"),
        );
        let down = world.keep_down(&master)?;
        match left {
            Some(bytes) => fs::File::options().write(true).open(file)?.set_len(bytes)?,
            None => fs::remove_file(file)?,
        }
        drop(down);
        world.until("the server under its node id", || {
            Ok(reply_of(&master, "CLUSTER MYID")? == name)
        })
    })
}

/// Scenario: The `nodes.conf` of a Redis master is deleted. It comes back under its node id.
fn deleted(world: &World) -> Result<()> {
    keeps_its_name(world, None)
}

/// Scenario: The `nodes.conf` of a Redis master is cut short, then that of the next one is empty. Both come back under
/// their node ids.
fn truncated(world: &World) -> Result<()> {
    keeps_its_name(world, Some(200))?;
    keeps_its_name(world, Some(0))
}

/// Scenario: A Redis master dies while its agent and all supervisors hang. Redis elects its replica, and the
/// supervisors leave it at that.
fn unaided(world: &World) -> Result<()> {
    survives(world, || {
        let supervisors = world.freeze_supervisors()?;
        let down = world.keep_down(&world.master("kept0")?)?;
        served(world)?;
        let elected = world.master("kept0")?.id;
        drop((supervisors, down));
        world.whole()?;
        ensure!(world.master("kept0")?.id == elected, "{elected} was replaced again");
        Ok(())
    })
}

fn signal_agent(server: &Server, signal: Signal) -> Result<()> {
    Ok(kill_process(
        server.agent_pid.and_then(Pid::from_raw).context("no agent")?,
        signal,
    )?)
}

fn restarted(world: &World, server: &Server) -> Result<()> {
    world.until("a new process", || {
        Ok(world
            .servers()?
            .iter()
            .any(|now| now.id == server.id && now.pid.is_some() && now.pid != server.pid))
    })
}

/// Scenario: All six Redis servers are restarted in turn under load. No client sees an error, and no write is lost.
fn rolling(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Set, 2)?;
    for server in world.servers()? {
        signal_agent(&server, Signal::TERM)?;
        restarted(world, &server)?;
        world.whole()?;
    }
    load.check(world).map(drop)
}

/// Scenario: All Redis servers, their agents and all supervisors are killed at the same moment. Everything comes back
/// with its data.
fn blackout(world: &World) -> Result<()> {
    survives(world, || {
        let servers = world.servers()?;
        for server in &servers {
            persisted(&server.address)?;
        }
        for stopped in [world.freeze_supervisors()?, World::hang(&servers)] {
            stopped.signal(Signal::KILL);
        }
        servers.iter().try_for_each(|server| restarted(world, server))
    })
}

/// Scenario: The AOF of a Redis replica is damaged while its master is down. It is not touched until the master is
/// back; then it is quarantined.
fn damaged(world: &World) -> Result<()> {
    survives(world, || {
        let master = world.master("kept0")?;
        let replica = world.replicas(&master)?.remove(0);
        let (replica_down, master_down) = (world.keep_down(&replica)?, world.keep_down(&master)?);
        let folder = world.folder(&replica);
        for file in fs::read_dir(folder.join("appendonlydir"))? {
            let path = file?.path();
            if path.extension().is_some_and(|it| it == "aof") {
                fs::write(&path, [&b"*2\r\ngarbage\r\n"[..], &fs::read(&path)?].concat())?;
            }
        }
        drop(replica_down);
        let is_quarantined = || {
            Ok(fs::read_dir(&folder)?
                .flatten()
                .any(|it| it.file_name().to_string_lossy().contains(".damaged-")))
        };
        let log = folder.join(format!("../../log/{}.log", replica.id));
        world.until("a finding", || {
            Ok(fs::read_to_string(&log)?.contains("no master is known to have its data"))
        })?;
        ensure!(!is_quarantined()?, "what may be the only copy was quarantined");
        drop(master_down);
        world.until("the AOF to be quarantined", is_quarantined)
    })
}

/// Scenario: After a takeover every Redis node knows the new master by a higher epoch than any other master.
fn epochs(world: &World) -> Result<()> {
    survives(world, || {
        let _down = world.keep_down(&world.master("kept0")?)?;
        served(world)
    })?;
    let new = reply_of(&world.master("kept0")?, "CLUSTER MYID")?;
    for server in world.servers()? {
        world.until("the highest epoch", || {
            let nodes = reply_of(&server, "CLUSTER NODES")?;
            let lines = nodes.lines().filter(|line| line.contains("master"));
            let (own, others): (Vec<&str>, Vec<&str>) = lines.partition(|line| line.starts_with(&new));
            let highest = |lines: Vec<&str>| {
                lines
                    .iter()
                    .filter_map(|line| line.split(' ').nth(6)?.parse::<u64>().ok())
                    .max()
            };
            Ok(highest(own) > highest(others))
        })?;
    }
    Ok(())
}
