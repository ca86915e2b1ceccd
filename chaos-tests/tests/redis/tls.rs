//! Encrypted: the nodes among themselves, their connections to routers and supervisors, and clients that want it.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::{Lab, binary};
use redis::Value;
use rustix::process::Signal;

use crate::Case;
use crate::world::{ANSWER_MAX, Wire, World};

pub(crate) const CASES: &[Case] = &[("everything_is_encrypted", encrypted)];

/// Sends a command as a client with a certificate.
fn call(lab: &Lab, address: &str, words: &[&str]) -> Result<String> {
    let (host, port) = address.rsplit_once(':').context("no port")?;
    let file = |name: &str| lab.dir().join("pki").join(name);
    let mut command = Command::new("redis-cli");
    command.arg("--tls").arg("--cacert").arg(file("ca.crt"));
    command
        .arg("--cert")
        .arg(file("s1.crt"))
        .arg("--key")
        .arg(file("s1.key"));
    command.args(["-h", host, "-p", port]).args(words);
    Ok(String::from_utf8(command.output()?.stdout)?.trim().to_owned())
}

/// Scenario: A Redis Cluster accepts only TLS connections: it is formed, served, repaired and rebalanced, for clients
/// with and without TLS.
fn encrypted(world: &World) -> Result<()> {
    let lab = Lab::up_with(&binary()?, &["--redis", "6", "--redis-tls", "--restart-delay", "1s"])?;
    let info = lab.info()?;
    let router = info.routers[0].redis.clone().context("no Redis in the lab")?;
    let plain = Wire::open(&info.redis[0].address)?.call("PING");
    ensure!(
        !matches!(plain, Ok(Value::SimpleString(_))),
        "a node answers without encryption: {plain:?}"
    );
    world.until("replicas that have everything", || {
        let roles: Result<Vec<String>> = info.redis.iter().map(|it| call(&lab, &it.address, &["ROLE"])).collect();
        Ok(roles?
            .iter()
            .all(|role| role.starts_with("master") || role.contains("connected")))
    })?;
    let large = "x".repeat(100_000);
    // The same port serves who does not encrypt.
    let mut plain = Wire::open(&router)?;
    plain.must(&format!("SET a {large}"), &Value::Okay)?;
    // An empty shard has nothing that a replica could take over.
    plain.must("SET b before", &Value::Okay)?;
    plain.must("WAIT 1 60000", &Value::Int(1))?;
    World::signal(&info.redis[0], Signal::KILL)?;
    for (words, expected) in [(["SET", "b", "after"].as_slice(), "OK"), (&["GET", "a"], &large)] {
        let printed = call(&lab, &router, words)?;
        ensure!(printed == expected, "{words:?}: {printed:.200}");
    }
    lab.await_output(&["redis", "check"], "nothing was found", ANSWER_MAX)?;
    let owner = call(&lab, &info.redis[1].address, &["CLUSTER", "MYID"])?;
    let moved = lab.run(&["redis", "reshard", "--range", "0-20", "--to", &owner])?;
    let printed = String::from_utf8_lossy(&moved.stderr).into_owned();
    // Roles may have changed by now.
    ensure!(
        moved.status.success() || printed.contains("is not a master"),
        "{printed}"
    );
    let found = call(&lab, &router, &["GET", "b"])?;
    ensure!(found == "after", "{found}");
    Ok(())
}
