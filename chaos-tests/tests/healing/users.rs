//! ACL users across restarts, absences and lost disks.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::redis::{Cluster, Server};
use quorate_chaos::wait::until;

use crate::with_agents;

/// With `reset`, a node that gets the command late, after copying the user, does not add the selector again.
const RULES: &str = "reset on >secret ~shöp:* &shop:* +@all -@dangerous (~log:* +get)";

fn accepts(server: &Server, login: &str) -> bool {
    server.call(&format!("AUTH {login}")).is_ok()
}

fn everywhere(cluster: &Cluster, what: &str, holds: impl Fn(&Server) -> bool) -> Result<()> {
    until(what, || Ok(cluster.servers.iter().filter(|it| it.runs()).all(&holds)))
}

fn stop(server: &mut Server) -> Result<()> {
    server.terminate()?;
    until("the agent's exit", || server.has_ended())?;
    server.kill()
}

/// Scenario: A Redis user is created through the router, and all six nodes are stopped and started. Each has the user with the same rules.
#[test]
fn a_user_survives_the_restart_of_all_nodes() -> Result<()> {
    let mut cluster = with_agents()?;
    cluster.call(&format!("ACL SETUSER shop {RULES}"))?;
    let rules = |server: &Server| {
        server
            .call("ACL LIST")
            .unwrap_or_default()
            .replace(" sanitize-payload", "")
    };
    let expected = rules(cluster.master());
    cluster.servers.iter_mut().rev().try_for_each(stop)?;
    let file = cluster.master().folder.join("quorate-users.json");
    ensure!(file.exists(), "the user was not persisted");
    ensure!(fs::metadata(&file)?.permissions().mode() & 0o077 == 0 && !fs::read_to_string(file)?.contains("secret"));
    cluster.servers.iter_mut().try_for_each(Server::start)?;
    everywhere(&cluster, "the user", |it| {
        accepts(it, "shop secret") && rules(it) == expected
    })
}

/// Scenario: Redis users are created through the router, and each is at once changed or deleted on one node. The later change applies everywhere.
#[test]
fn a_change_on_one_node_is_not_reverted_by_an_earlier_one_through_the_router() -> Result<()> {
    let cluster = with_agents()?;
    for (nth, server) in cluster.servers.iter().enumerate() {
        cluster.call(&format!("ACL SETUSER deleted{nth} {RULES}"))?;
        for server in &cluster.servers {
            let record = fs::read_to_string(server.folder.join("quorate-users.json")).unwrap_or_default();
            ensure!(
                record.contains(&format!("deleted{nth}")),
                "acknowledged, but not recorded"
            );
        }
        server.call(&format!("ACL DELUSER deleted{nth}"))?;
        cluster.call(&format!("ACL SETUSER rotated{nth} {RULES}"))?;
        server.call(&format!("ACL SETUSER rotated{nth} resetpass >rotated"))?;
    }
    everywhere(&cluster, "the later changes", |it| {
        (0..cluster.servers.len()).all(|nth| {
            accepts(it, &format!("rotated{nth} rotated"))
                && !accepts(it, &format!("rotated{nth} secret"))
                && !accepts(it, &format!("deleted{nth} secret"))
        })
    })
}

/// Scenario: Redis users are created, changed and deleted while one node is down and another loses its disk. Both get the current users.
#[test]
fn changes_reach_returning_and_new_nodes() -> Result<()> {
    let mut cluster = with_agents()?;
    for user in ["shop", "former"] {
        cluster.call(&format!("ACL SETUSER {user} {RULES}"))?;
    }
    cluster.servers[3..5].iter_mut().try_for_each(stop)?;
    for change in [
        "SETUSER shop resetpass >rotated",
        "DELUSER former",
        "SETUSER später on >new",
    ] {
        cluster.master().call(&format!("ACL {change}"))?;
    }
    fs::remove_dir_all(&cluster.shard_replica(1).folder)?;
    fs::create_dir(&cluster.shard_replica(1).folder)?;
    cluster.servers[3..5].iter_mut().try_for_each(Server::start)?;
    cluster.announce(cluster.shard_replica(1))?;
    let logins = ["shop rotated", "später new", "shop secret", "former secret"];
    everywhere(&cluster, "the current users", |it| {
        logins.map(|login| accepts(it, login)) == [true, true, false, false]
    })
    .with_context(|| {
        let accepted = cluster.servers.iter().map(|it| logins.map(|login| accepts(it, login)));
        format!("{logins:?} by node: {:?}", accepted.collect::<Vec<_>>())
    })
}

/// Scenario: A Redis user from an `aclfile` is changed at run time, and later in the file. After each restart the later change applies.
#[test]
fn the_later_of_a_command_and_a_configuration_edit_wins() -> Result<()> {
    let mut cluster = with_agents()?;
    let server = cluster.replica_mut();
    let file = server.folder.join("users.acl");
    server.arguments = vec!["--aclfile".to_owned(), file.display().to_string()];
    fs::write(&file, "user shop on >first\n")?;
    stop(server)?;
    server.start()?;
    cluster.master().call("ACL SETUSER shop on >second")?;
    everywhere(&cluster, "the new password", |it| accepts(it, "shop second"))?;
    for (configured, valid, revoked) in [
        ("first", "shop second", "shop first"),
        ("third", "shop third", "shop second"),
    ] {
        stop(cluster.replica_mut())?;
        fs::write(&file, format!("user shop on >{configured}\n"))?;
        cluster.replica_mut().start()?;
        everywhere(&cluster, valid, |it| accepts(it, valid) && !accepts(it, revoked))?;
    }
    Ok(())
}
