//! An agent with a link to the supervisors: its orders, reports, health and metrics.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::redis::{Cluster, persisted};
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{promoted, with_agents};

/// After a failover, `cluster.replica()` is the master and has the linked agent. `cluster.master()` replicates from it.
fn with_a_linked_master() -> Result<(Cluster, LinkedAgent)> {
    let mut cluster = with_agents()?;
    let server = cluster.replica_mut();
    let agent = LinkedAgent::new(server.folder.parent().context("no folder")?, Role::Redis, "cache", "c3")?;
    server.kill()?;
    server.agent_arguments.clone_from(&agent.arguments);
    server.start()?;
    agent.shows("/metrics", "quorate_agent_supervisors_linked 3")?;
    cluster.heals()?;
    persisted(&cluster.replica().address())?;
    cluster.replica().call("CLUSTER FAILOVER")?;
    promoted(cluster.replica())?;
    cluster.heals()?;
    until("a stored order and an eligible replica", || {
        Ok(order(&cluster)?.contains(r#""ineligible":[]"#) && cluster.master().info("slave_priority")? == "100")
    })?;
    Ok((cluster, agent))
}

fn order(cluster: &Cluster) -> Result<String> {
    Ok(fs::read_to_string(cluster.replica().folder.join("quorate-order.json"))?)
}

fn kill_supervisors(cluster: &Cluster) -> Result<()> {
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))
}

fn succeeds(cluster: &Cluster, command: &str) -> Result<()> {
    until(command, || {
        let output = cluster.control.quorate(command)?;
        ensure!(output.status.success(), "{output:?}");
        Ok(true)
    })
}

/// Scenario: A Redis cluster is paused and all supervisors die. A master's agent promotes no replica, also after its own restart.
#[test]
fn a_pause_holds_without_supervisors_and_across_a_restart() -> Result<()> {
    let (mut cluster, agent) = with_a_linked_master()?;
    succeeds(&cluster, "pause --cluster cache --why inspection")?;
    until("a stored pause", || Ok(order(&cluster)?.contains("inspection")))?;
    kill_supervisors(&cluster)?;
    let master = cluster.replica_mut();
    let log = master.folder.with_extension("log");
    let logs = |text: &str| until(text, || Ok(fs::read_to_string(&log)?.contains(text)));
    master.signal(Signal::STOP)?;
    logs("is frozen and is not replaced, because the cluster is paused")?;
    master.signal(Signal::KILL)?;
    until("the agent's exit", || master.has_ended())?;
    // Without its AOF, only a takeover lets it start.
    fs::remove_dir_all(master.folder.join("appendonlydir"))?;
    master.launch()?;
    logs("is not promoted because the cluster is paused")?;
    agent.shows("/metrics", "quorate_agent_paused 1")?;
    agent.shows("/readyz", "`waiting`")?;
    ensure!(!cluster.master().leads()?, "the replica was promoted");

    cluster.control.restart_supervisors()?;
    succeeds(&cluster, "resume --cluster cache")?;
    promoted(cluster.master())?;
    agent.shows("/metrics", "quorate_agent_paused 0")?;
    agent.shows("/readyz", "200 OK")?;
    cluster.heals()
}

/// Scenario: A Redis master crashes while all supervisors are down. Its agent promotes the replica and reports that later, and is not ready while loading.
#[test]
fn a_takeover_needs_no_supervisor_and_is_reported_afterwards() -> Result<()> {
    let (mut cluster, agent) = with_a_linked_master()?;
    kill_supervisors(&cluster)?;
    agent.shows("/metrics", "quorate_agent_supervisors_linked 0")?;
    agent.shows("/readyz", "200 OK")?;
    cluster.replica().signal(Signal::KILL)?;
    promoted(cluster.master())?;

    let server = cluster.replica_mut();
    until("the agent's exit", || server.has_ended())?;
    let slowly = "--key-load-delay 3000 --loading-process-events-interval-bytes 1024";
    server.arguments = slowly.split(' ').map(str::to_owned).collect();
    cluster
        .master()
        .call(&format!("DEBUG POPULATE 50000 {} 100", crate::TAG))?;
    cluster.replica_mut().launch()?;
    until("a server that is loading and not ready", || {
        let response = agent.get("/readyz")?;
        let is_loading = cluster.replica().info("loading")? == "1";
        Ok(is_loading && response.contains("503 Service") && response.contains("`loading`"))
    })?;
    agent.shows("/healthz", "200 OK")?;
    cluster.replica().call("CONFIG SET key-load-delay 0")?;
    agent.shows("/readyz", "200 OK")?;
    agent.shows(
        "/metrics",
        "quorate_agent_last_takeover_timestamp_seconds{cause=\"exited\"}",
    )?;

    cluster.control.restart_supervisors()?;
    until("the agent's takeover among the events", || {
        let events = cluster.control.output_of("events")?;
        ensure!(events.contains("agent c3"), "{events}");
        Ok(true)
    })
}

/// Scenario: A Redis replica in maintenance mode restarts while all supervisors are down. Its agent bars it from elections again.
#[test]
fn maintenance_bars_a_restarted_replica_without_supervisors() -> Result<()> {
    let (mut cluster, _agent) = with_a_linked_master()?;
    let node = cluster.replica().address();
    succeeds(
        &cluster,
        &format!("maintenance start {node} --cluster cache --why kernel"),
    )?;
    until("a stored order", || Ok(order(&cluster)?.contains("kernel")))?;
    until("a handover", || cluster.replica().follows(cluster.master()))?;
    kill_supervisors(&cluster)?;
    let replica = cluster.replica_mut();
    replica.kill()?;
    replica.start()?;
    until("the bar", || {
        Ok(replica.call("CONFIG GET cluster-replica-no-failover")?.ends_with("yes"))
    })
}
