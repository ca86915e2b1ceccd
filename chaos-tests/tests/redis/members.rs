//! Servers come and go, slots change hands, and clients notice nothing.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use quorate_chaos::free_port;
use quorate_chaos::lab::Server;
use redis::Value;
use rustix::process::Signal;

use crate::Case;
use crate::failover::another;
use crate::load::{Load, Writes};
use crate::world::{Alone, Wire, World};

pub(crate) const CASES: &[Case] = &[
    ("a_new_master_gets_slots_and_leaves_again", master),
    ("a_new_replica_follows_and_leaves_again", replica),
    ("a_new_server_gets_the_users_and_one_that_lacks_them_is_found", users),
    ("two_operators_move_the_same_slots", rivals),
    ("slots_change_hands_under_load", slots),
    ("a_master_dies_while_its_slots_leave", torn),
    ("a_master_is_restarted_while_its_slots_leave", restarted),
    ("a_master_is_restarted_while_slots_arrive", receiver),
    ("a_master_dies_after_it_had_given_slots_up", given_up),
];

/// Keys that migrate beside those of the load.
const KEYS: usize = 5000;
/// The time until all nodes have received gossip from a master again.
const LEARNT: Duration = Duration::from_secs(2);

/// An empty server that is no part of the cluster yet.
fn spare(world: &World) -> Result<Alone> {
    let bus = free_port()?.to_string();
    let spare = Alone::start(&["--cluster-enabled", "yes", "--cluster-port", &bus])?;
    world.answers(&spare)?;
    Ok(spare)
}

/// Sets many keys.
fn fill(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    (0..KEYS).try_for_each(|key| wire.must(&format!("SET moves:{key} {key}"), &Value::Okay))
}

fn all_there(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    for key in 0..KEYS {
        wire.must(&format!("GET moves:{key}"), &crate::world::text(&key.to_string()))?;
    }
    Ok(())
}

/// Scenario: A server joins a Redis Cluster as a master, gets its share of the slots, gives them back and leaves, under load.
fn master(world: &World) -> Result<()> {
    fill(world)?;
    let loads = [Writes::Set, Writes::Increment, Writes::Watched].map(|writes| Load::start(world, writes, 2));
    let spare = spare(world)?;
    let member = world.servers()?[0].address.clone();
    world.must(&["redis", "add", "--master", &spare.address, &member])?;
    let has = Wire::open(&spare.address)?.call("DBSIZE")?;
    ensure!(
        matches!(has, Value::Int(1..)),
        "nothing came to the new master: {has:?}"
    );
    world.must(&["redis", "remove", &spare.address, &member])?;
    for load in loads {
        ensure!(load?.check(world)? == 0, "a move made a write uncertain");
    }
    all_there(world)?;
    drop(spare);
    world.whole()
}

/// Scenario: A server joins a Redis Cluster as a replica of the master that needs one most, and leaves.
fn replica(world: &World) -> Result<()> {
    let spare = spare(world)?;
    let member = world.servers()?[0].address.clone();
    world.must(&["redis", "add", &spare.address, &member])?;
    let role = Wire::open(&spare.address)?.call("ROLE")?;
    ensure!(
        matches!(&role, Value::Array(role) if role[0] == crate::world::text("slave")),
        "{role:?}"
    );
    world.must(&["redis", "remove", &spare.address, &member])?;
    drop(spare);
    world.whole()
}

/// Without the users, its clients would get `WRONGPASS` as soon as it takes over.
///
/// Scenario: A server that joins a Redis Cluster gets its ACL users; `check` names a server that lacks one.
fn users(world: &World) -> Result<()> {
    let mut admin = Wire::open(&world.router()?)?;
    admin.must(
        "ACL SETUSER shop on >secret ~shop:* +@read (~log:* +@write)",
        &Value::Okay,
    )?;
    let spare = spare(world)?;
    let member = world.master("a")?.address;
    world.must(&["redis", "add", &spare.address, &member])?;
    let mut new = Wire::open(&spare.address)?;
    let (has, wanted) = (
        new.call("ACL GETUSER shop")?,
        Wire::open(&member)?.call("ACL GETUSER shop")?,
    );
    ensure!(has == wanted, "{has:?}, not {wanted:?}");
    new.must("ACL DELUSER shop", &Value::Int(1))?;
    let output = world.output_of(&format!("redis check {member}"))?;
    ensure!(
        output.contains("node.users") && output.contains("WRONGPASS"),
        "{output}"
    );
    admin.call("ACL DELUSER shop")?;
    world.must(&["redis", "remove", &spare.address, &member])?;
    drop(spare);
    world.whole()
}

/// Two concurrent migrations of the same slots would delete each other's keys.
///
/// Scenario: Two operators move the same slots of a Redis Cluster to different masters at the same time: one of them is refused.
fn rivals(world: &World) -> Result<()> {
    fill(world)?;
    let load = Load::start(world, Writes::Increment, 4)?;
    let member = world.servers()?[0].address.clone();
    let mut masters = Vec::new();
    for key in ["a", "b", "c"] {
        masters.push(world.master(key)?.address);
    }
    for round in 0..3 {
        let range = format!("{}-{}", 1000 * round, 1000 * round + 40);
        let moves = |to: &String| world.must(&["redis", "reshard", "--range", &range, "--to", to, &member]);
        std::thread::scope(|scope| {
            // Either may be refused; what counts is what is left.
            for to in [&masters[0], &masters[1]] {
                scope.spawn(move || moves(to).is_ok());
            }
        });
    }
    world.whole()?;
    ensure!(load.check(world)? == 0, "a move made a write uncertain");
    all_there(world)
}

/// Regression: the next master did not know of the migration. It took back migrated slots, whose keys were then
/// deleted, and recreated keys that had already moved.
///
/// Scenario: A Redis master is killed while slots migrate from it to another one.
fn torn(world: &World) -> Result<()> {
    amid_moves(world, |master| World::signal(master, Signal::KILL))
}

/// Scenario: A Redis master is restarted, and hands over, while slots move from it to another one.
fn restarted(world: &World) -> Result<()> {
    amid_moves(world, |master| world.must(&["lab", "restart", &master.id]).map(drop))
}

/// Scenario: A Redis master is restarted, and hands over, while slots move to it: its successor gets the rest.
fn receiver(world: &World) -> Result<()> {
    fill(world)?;
    let (from, to) = (world.master("a")?, another(world, "a")?);
    let (leaves, comes) = (from.address.as_str(), to.address.as_str());
    let words = [
        "redis", "reshard", "--slots", "1000", "--from", leaves, "--to", comes, leaves,
    ];
    std::thread::scope(|scope| {
        let moving = scope.spawn(|| world.must(&words));
        world.until("a slot migration", || Ok(imports(&to)? || moving.is_finished()))?;
        world.must(&["lab", "restart", &to.id])?;
        moving.join().map_err(|_| anyhow!("the move panicked"))?
    })?;
    world.whole()?;
    all_there(world)
}

fn imports(server: &Server) -> Result<bool> {
    let nodes = Wire::open(&server.address)?.call("CLUSTER NODES")?;
    Ok(matches!(nodes, Value::BulkString(text) if String::from_utf8_lossy(&text).contains("-<-")))
}

fn amid_moves(world: &World, end: impl Fn(&Server) -> Result<()>) -> Result<()> {
    fill(world)?;
    let load = Load::start(world, Writes::Increment, 3)?;
    let member = world.master("c")?.address;
    for key in ["a", "b"] {
        world.whole()?;
        let (from, to) = (world.master(key)?, another(world, key)?);
        let (leaves, comes) = (from.address.as_str(), to.address.as_str());
        let words = [
            "redis", "reshard", "--slots", "300", "--from", leaves, "--to", comes, comes,
        ];
        std::thread::scope(|scope| {
            let moving = scope.spawn(|| world.must(&words));
            world.until("a slot migration", || Ok(imports(&to)? || moving.is_finished()))?;
            end(&from)?;
            // It may have come to its end all the same.
            drop(moving.join());
            anyhow::Ok(())
        })?;
        world.whole()?;
        world.until("every key", || Ok(all_there(world).is_ok()))?;
        world.must(&["redis", "fix", &member])?;
        let output = world.must(&["redis", "check", &member])?;
        ensure!(!output.contains("slot."), "{output}");
        all_there(world)?;
    }
    load.check(world)?;
    Ok(())
}

/// Regression: its replica remembered the unassignment, and returned the slots to it, empty, when it came back.
///
/// Scenario: An administrator unassigns slots of a Redis master (`CLUSTER DELSLOTS`), which gets them back, and is
/// killed later.
fn given_up(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    for round in 0..2 {
        for tag in ["a", "b", "c"] {
            let key = |nth: i32| format!("{{{tag}}}given{round}:{nth}");
            (0..40).try_for_each(|nth| wire.must(&format!("SET {} 1", key(nth)), &Value::Okay))?;
            wire.must("WAIT 1 5000", &Value::Int(1))?;
            let master = world.master(tag)?;
            let mut there = Wire::open(&master.address)?;
            let Value::Int(slot) = there.call(&format!("CLUSTER KEYSLOT {tag}"))? else {
                anyhow::bail!("no slot");
            };
            let supervisors = world.freeze_supervisors()?;
            there.must(&format!("CLUSTER DELSLOTS {slot}"), &Value::Okay)?;
            std::thread::sleep(LEARNT);
            drop(supervisors);
            world.until("the slot to be served again", || {
                let reply = Wire::open(&master.address)?.call(&format!("EXISTS {}", key(0)))?;
                Ok(reply == Value::Int(1))
            })?;
            std::thread::sleep(LEARNT);
            world.kill(&master)?;
            world.whole()?;
            for nth in 0..40 {
                wire.must(&format!("EXISTS {}", key(nth)), &Value::Int(1))?;
            }
        }
    }
    Ok(())
}

/// Scenario: Slots are brought to one Redis master and shared out again, while clients count.
fn slots(world: &World) -> Result<()> {
    fill(world)?;
    let load = Load::start(world, Writes::Increment, 4)?;
    let (member, to) = (world.servers()?[0].address.clone(), world.master("a")?.address);
    world.must(&["redis", "reshard", "--slots", "600", "--to", &to, &member])?;
    let output = world.must(&["redis", "rebalance", "--dry-run", &member])?;
    ensure!(output.contains("slots go from"), "{output}");
    world.must(&["redis", "rebalance", &member])?;
    let output = world.must(&["redis", "rebalance", "--dry-run", &member])?;
    ensure!(output.contains("nothing would move"), "{output}");
    ensure!(load.check(world)? == 0, "a move made a write uncertain");
    all_there(world)?;
    world.whole()
}
