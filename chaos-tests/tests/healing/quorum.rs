//! What the replicated record holds: replica eligibility, policy, pause, maintenance, jobs and events.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_api::client::Client;
use quorate_api::rest::NodeStateView;
use quorate_chaos::redis::{Cluster, Layout, Server, Writer, persisted};
use quorate_chaos::wait::{stays, until};
use quorate_model::redis::SlotSet;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::{SLOT, TAG, WATCHED, explains, promoted, up, write_many};

fn must(cluster: &Cluster, words: &str) -> Result<String> {
    let output = cluster.control.quorate(words)?;
    ensure!(output.status.success(), "{words}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn has_event(cluster: &Cluster, text: &str) -> Result<()> {
    until(text, || {
        let events = cluster.control.output_of("events --limit 100")?;
        ensure!(events.contains(text), "{events}");
        Ok(true)
    })
}

fn data_dir(cluster: &Cluster, supervisor: usize) -> PathBuf {
    cluster.master().folder.with_file_name(format!("s{}", supervisor + 1))
}

fn transfer_leadership(cluster: &Cluster, to: &str) -> Result<Value> {
    let read = |name| fs::read_to_string(cluster.master().folder.with_file_name(name));
    let config: Value = serde_json::from_str(&read("s1.yaml")?)?;
    let apis = (0..3).filter_map(|nth| config["peers"][nth]["api"].as_str().map(str::to_owned));
    let client = Client::new(apis.collect(), read("token")?, read("pki/ca.crt")?.as_bytes())?;
    let body = json!({"to": to, "why": "test"});
    Ok(tokio::runtime::Runtime::new()?.block_on(client.post("/v1/raft/transfer", &body))?)
}

fn own_line(server: &Server) -> Result<String> {
    Ok(server
        .call("CLUSTER NODES")?
        .lines()
        .filter(|it| it.contains("myself"))
        .collect())
}

/// Fails while a slot is open.
fn slots_of(server: &Server) -> Result<usize> {
    Ok(own_line(server)?
        .splitn(9, ' ')
        .nth(8)
        .unwrap_or_default()
        .parse::<SlotSet>()?
        .len())
}

/// Scenario: A Redis replica is frozen under writes. Its master and all supervisors are killed, and the leader loses its disk. The replica
/// is not promoted when it wakes up, and every write returns with the master.
#[test]
fn a_stale_replica_stays_ineligible_after_all_supervisors_restart() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.replica().signal(Signal::STOP)?;
    // More than its socket buffers hold.
    cluster
        .master()
        .call(&format!("SET {TAG}large {}", "x".repeat(16 << 20)))?;
    let count = write_many(&cluster)?;
    let begun = cluster.control.leader()?.1.at_unix_ms;
    until("five seconds of polls", || {
        Ok(cluster.control.leader()?.1.at_unix_ms > begun + 5000)
    })?;
    let (leader, _) = cluster.control.leader()?;
    persisted(&cluster.master().address())?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.master_mut().kill()?;
    fs::remove_dir_all(data_dir(&cluster, leader))?;
    cluster.control.restart_supervisors()?;
    cluster.finds("shard.lost")?;
    let replica = cluster.replica();
    replica.signal(Signal::CONT)?;
    until("a decision", || {
        Ok(replica.leads()? || own_line(replica)?.contains("nofailover"))
    })?;
    ensure!(
        !replica.leads()?,
        "the stale replica was promoted, with {} of 1000 keys",
        replica.call(&count)?
    );
    stays("a replica", WATCHED, || Ok(!replica.leads()?))?;
    has_event(&cluster, "writes are blocked")?;
    let members = cluster.control.leader()?.1.members;
    let down = members
        .iter()
        .filter(|it| it.state == NodeStateView::Down)
        .map(|it| it.name.clone());
    ensure!(
        members.len() == 6 && down.eq([cluster.master().address()]),
        "{members:#?}"
    );
    cluster.master_mut().start()?;
    ensure!(cluster.call(&count)? == "1000");
    until("its readmission", || {
        Ok(!own_line(cluster.replica())?.contains("nofailover"))
    })
}

/// Scenario: A Redis master dies while its cluster is paused, and the supervisors restart. It is replaced only when the pause ends.
#[test]
fn a_pause_holds_a_takeover_back() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    must(&cluster, "pause --cluster cache --why drill")?;
    cluster.master_mut().kill()?;
    cluster.control.restart_supervisors()?;
    explains(&cluster, "since the cluster is paused")?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    must(&cluster, "resume --cluster cache --why done")?;
    promoted(cluster.replica())?;
    has_event(&cluster, &format!("{} took over", cluster.replica().address()))
}

/// Scenario: Two of three supervisors have `repair: manual` for a Redis Cluster. The third obeys as leader too, until an operator runs `fix`.
#[test]
fn the_majority_decides_on_manual_repair() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    for supervisor in [1, 2] {
        let file = data_dir(&cluster, supervisor).with_extension("yaml");
        let mut config: Value = serde_json::from_slice(&fs::read(&file)?)?;
        config["redis"]["cache"]["repair"] = "manual".into();
        fs::write(file, config.to_string())?;
    }
    cluster.control.restart_supervisors()?;
    until("s1 as leader, with the majority's setting", || {
        let reply = transfer_leadership(&cluster, "s1");
        let (leader, status) = cluster.control.leader()?;
        ensure!(leader == 0, "{reply:?}");
        Ok(!status.automatic)
    })?;
    until("a finding", || {
        Ok(cluster.control.output_of("--json doctor")?.contains("config.differs"))
    })?;
    cluster.master_mut().kill()?;
    explains(&cluster, "`repair` is `manual`")?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    let printed = cluster.control.output_of("redis fix")?;
    ensure!(cluster.replica().leads()?, "{printed}");
    has_event(&cluster, "(fix) succeeded")
}

/// Scenario: A Redis master enters maintenance under load. It hands over and cannot be promoted; afterwards a switchover brings it back.
#[test]
fn maintenance_and_switchover_lose_no_write() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let writer = Writer::start(&cluster.control.router)?;
    let (first, second) = (cluster.master(), cluster.replica());
    must(&cluster, &format!("maintenance start {}", first.address()))?;
    until("a barred replica", || {
        Ok(first.follows(second)? && own_line(first)?.contains("nofailover"))
    })?;
    cluster.finds("shard.unprotected")?;
    let back = format!("redis switchover {} --to {}", second.address(), first.address());
    let printed = cluster.control.output_of(&back)?;
    ensure!(printed.contains("is in maintenance mode"), "{printed}");
    must(&cluster, &format!("maintenance end {}", first.address()))?;
    until("its readmission", || Ok(!own_line(first)?.contains("nofailover")))?;
    ensure!(must(&cluster, &format!("{back} --dry-run"))?.contains("hands over") && second.leads()?);
    must(&cluster, &back)?;
    ensure!(first.leads()?);
    writer.lost_nothing()
}

/// Starts a job, and returns its id once it is blocked in the middle of its slots. `CLIENT UNPAUSE` at
/// `cluster.master()` releases it.
fn blocked_reshard(cluster: &Cluster, slots: &str) -> Result<String> {
    let (source, target) = (cluster.master(), cluster.shard_master(1).address());
    source.call("CLIENT PAUSE 600000 WRITE")?;
    let reply: Value = serde_json::from_str(&must(
        cluster,
        &format!("--json redis reshard {slots} --to {target} --no-wait"),
    )?)?;
    until("an open slot", || {
        let is_blocked = source.info("blocked_clients")? != "0";
        let is_open = own_line(source)?.contains("->-");
        // Valkey replicates `CLUSTER SETSLOT`, so the pause blocks that too. This lets it through.
        if is_blocked && !is_open {
            source.call("CLIENT UNPAUSE")?;
            source.call("CLIENT PAUSE 600000 WRITE")?;
        }
        Ok(is_blocked && is_open)
    })?;
    Ok(reply["job"]["id"].to_string())
}

/// Scenario: The leading supervisor freezes during a Redis reshard. The next one finishes it, and exactly the requested slots have moved.
#[test]
fn a_reshard_survives_a_leader_change() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (source, target) = (cluster.master(), cluster.shard_master(1));
    let before = slots_of(target)?;
    let job = blocked_reshard(&cluster, &format!("--slots 200 --from {}", source.address()))?;
    let (leader, status) = cluster.control.leader()?;
    until("a newer status during the job", || {
        Ok(cluster.control.leader()?.1.at_unix_ms > status.at_unix_ms)
    })?;
    cluster.control.signal(leader, Signal::STOP)?;
    source.call("CLIENT UNPAUSE")?;
    until("the next leader's attempt", || {
        Ok(!cluster
            .control
            .logged("continuing with the remaining slots")?
            .is_empty())
    })?;
    cluster.control.signal(leader, Signal::CONT)?;
    must(&cluster, &format!("job wait {job}"))?;
    stays("the requested slots", Duration::from_secs(2), || {
        Ok(slots_of(target)? == before + 200)
    })?;
    has_event(&cluster, "(reshard) succeeded")?;
    cluster.heals()
}

/// Scenario: An operator cancels a Redis reshard. It stops after the open slots, and no second job starts meanwhile.
#[test]
fn a_cancelled_reshard_leaves_no_slot_open() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (count, before) = (write_many(&cluster)?, slots_of(cluster.shard_master(1))?);
    let job = blocked_reshard(&cluster, &format!("--range {SLOT}-{}", SLOT + 999))?;
    let printed = cluster.control.output_of("redis rebalance")?;
    ensure!(printed.contains("one job at a time"), "{printed}");
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.control.output_of(&format!("job cancel {job}")));
        has_event(&cluster, "cancelling job")?;
        cluster.master().call("CLIENT UNPAUSE")
    })?;
    has_event(&cluster, "stopped after 16 of 1000 slots")?;
    ensure!(slots_of(cluster.shard_master(1))? == before + 16 && cluster.call(&count)? == "1000");
    cluster.heals()
}
