//! An agent with a link to the supervisors: its orders, reports, health and metrics.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::lab::binary;
use quorate_chaos::seaweedfs::{Layout, Store};
use quorate_chaos::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::up;

fn succeeds(store: &Store, command: &str) -> Result<()> {
    until(command, || {
        let output = store.group()?.quorate(command)?;
        ensure!(output.status.success(), "{output:?}");
        Ok(true)
    })
}

/// Scenario: SeaweedFS is paused, all supervisors die and an agent restarts. It leaves its frozen server alone until the cluster is resumed.
#[test]
fn a_pause_holds_without_supervisors_and_across_a_restart() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    store.supervise(&json!({}))?;
    let dir = store.server().dir.clone();
    let agent = LinkedAgent::new(dir.parent().context("no folder")?, Role::Seaweedfs, "store", "v1")?;
    store.kill(0)?;
    let server = store.server_mut();
    server.wrapper = vec![
        binary()?.display().to_string(),
        "storage".to_owned(),
        "serve".to_owned(),
    ];
    server.wrapper.extend(agent.arguments.iter().cloned());
    server
        .wrapper
        .extend(["--", "sh", "-c", r#"echo $$ >pid; exec "$@""#, "sh"].map(str::to_owned));
    server.arguments.push("-minFreeSpace=3MiB".to_owned());
    store.start(0)?;
    agent.shows("/metrics", r#"quorate_agent_disk_min_free_bytes{dir="."} 3145728"#)?;
    until("the agent's report", || {
        Ok(store.status()?.members.iter().any(|it| it.host == "host-of-v1"))
    })?;
    succeeds(&store, "pause --cluster store --why inspection")?;
    until("a stored pause", || {
        Ok(fs::read_to_string(dir.join("quorate-order.json"))?.contains("inspection"))
    })?;

    (0..3).try_for_each(|nth| store.group()?.signal(nth, Signal::KILL))?;
    store.kill(0)?;
    store.start(0)?;
    agent.shows("/readyz", "200 OK")?;
    let pid = Pid::from_raw(fs::read_to_string(dir.join("pid"))?.trim().parse()?);
    kill_process(pid.context("no pid")?, Signal::STOP)?;
    agent.shows("/readyz", "`frozen`")?;
    agent.shows("/healthz", "200 OK")?;
    agent.shows("/metrics", "quorate_agent_server_starts_total 1")?;

    store.restart_supervisors()?;
    succeeds(&store, "resume --cluster store")?;
    agent.shows("/metrics", "quorate_agent_server_starts_total 2")?;
    agent.shows("/readyz", "200 OK")
}
