//! A master starts with less data than its replica has, and the replica is not known to be eligible.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server, persisted};
use quorate_chaos::wait::until;
use rustix::process::{Pid, Signal, kill_process};

use crate::{TAG, promoted, up, with_agents, write_many};

const AOF: &str = "appendonlydir/appendonly.aof.1.incr.aof";

/// Master and replica lose power together, and `damage` is applied to the master's folder. The master must wait and
/// report `why`.
fn waits_for_its_replica(damage: fn(&Path) -> Result<()>, why: &str) -> Result<()> {
    let mut cluster = with_agents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
    let folder = cluster.master().folder.clone();
    let length_file = folder.join("quorate-log-end");
    let bytes = fs::metadata(folder.join(AOF))?.len();
    until("the agent to record the AOF's length", || {
        Ok(fs::read_to_string(&length_file)?.contains(&format!(" {bytes}\n")))
    })?;
    // Refused until the child process of the last full sync has ended.
    until("a snapshot", || cluster.master().call("SAVE").map(|_| true))?;
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    damage(&folder)?;
    lets_its_replica_lead(cluster, &count, why)
}

/// Restarts both. The master must wait and report `why`, and following its advice must keep the keys that `count`
/// counts.
fn lets_its_replica_lead(mut cluster: Cluster, count: &str, why: &str) -> Result<()> {
    let folder = cluster.master().folder.clone();
    cluster.replica_mut().start()?;
    cluster.master_mut().launch()?;
    let mut logged = String::new();
    until("the agent's decision", || {
        logged = fs::read_to_string(folder.with_extension("log"))?;
        Ok(logged.contains(" waits: ") || logged.contains(" starts: "))
    })?;
    ensure!(logged.contains(why), "{logged}");
    // As it advises.
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || cluster.master().follows(cluster.replica()))?;
    ensure!(cluster.call(count)? == "1000");
    cluster.heals()
}

/// Stops the master in order while its replica is gone.
fn stop_without_a_replica(cluster: &mut Cluster) -> Result<()> {
    cluster.replica_mut().kill()?;
    cluster.master().terminate()?;
    until("the agent's exit", || cluster.master_mut().has_ended())?;
    cluster.master_mut().kill()
}

/// Regression: it waited for its replica, as a master that has lost its files does.
///
/// Scenario: A Redis master whose shard has no keys is restarted while its replica's host is dead. It serves again.
#[test]
fn a_master_that_was_stopped_without_keys_starts_without_its_replica() -> Result<()> {
    let mut cluster = with_agents()?;
    cluster.master().call("FLUSHALL")?;
    let old_aof = cluster.master().folder.join(AOF);
    cluster.master().call("BGREWRITEAOF")?;
    until("an AOF without the old writes", || Ok(!old_aof.exists()))?;
    stop_without_a_replica(&mut cluster)?;
    cluster.master_mut().start()?;
    until("the shard", || Ok(cluster.call(&format!("EXISTS {TAG}absent"))? == "0"))
}

/// Scenario: A Redis master's files are deleted while it runs, and it is restarted while its replica is gone. It does not
/// count as a master without keys, and does not wipe its replica.
#[test]
fn a_master_that_was_stopped_without_its_files_waits_for_its_replica() -> Result<()> {
    let mut cluster = with_agents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
    fs::remove_dir_all(cluster.master().folder.join("appendonlydir"))?;
    stop_without_a_replica(&mut cluster)?;
    lets_its_replica_lead(cluster, &count, "waits: it has no data")
}

/// Scenario: A Redis master has lost its AOF, and still has a snapshot, which it would not load. It does not wipe its
/// replica.
#[test]
fn a_snapshot_without_its_aof_does_not_count_as_data() -> Result<()> {
    let damage = |folder: &Path| Ok(fs::remove_dir_all(folder.join("appendonlydir"))?);
    waits_for_its_replica(damage, "waits: it has no data")
}

/// Scenario: The AOF of a Redis master has lost its second half. It does not overwrite the replica that has all of it.
#[test]
fn an_aof_that_was_cut_short_does_not_overwrite_a_whole_one() -> Result<()> {
    let damage = |folder: &Path| {
        let log = fs::OpenOptions::new().write(true).open(folder.join(AOF))?;
        Ok(log.set_len(log.metadata()?.len() / 2)?)
    };
    waits_for_its_replica(damage, "waits: its AOF is truncated")
}

/// The child processes that rewrite a server's AOF. They outlive the server, and are killed on drop.
struct Forks(Vec<Pid>);

impl Forks {
    fn of(server: &Server) -> Result<Self> {
        let pid = server.pid()?.as_raw_nonzero();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
        let children = children.split_ascii_whitespace();
        Ok(Self(
            children.filter_map(|pid| Pid::from_raw(pid.parse().ok()?)).collect(),
        ))
    }
}

impl Drop for Forks {
    fn drop(&mut self) {
        for pid in &self.0 {
            // It may have ended already.
            let _ = kill_process(*pid, Signal::KILL);
        }
    }
}

/// Applies these settings to the master and writes keys. Once `is_ready` holds, the master and its replica lose power.
fn misses_writes(settings: &[&str], is_ready: fn(&Path) -> Result<bool>) -> Result<()> {
    let mut cluster = with_agents()?;
    for setting in settings {
        cluster.master().call(&format!("CONFIG SET {setting}"))?;
    }
    let forks = Forks::of(cluster.master())?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    until("the agent to record the AOF's state", || {
        is_ready(&cluster.master().folder)
    })?;
    persisted(&cluster.replica().address())?;
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    drop(forks);
    lets_its_replica_lead(cluster, &count, "waits: its AOF is truncated")
}

/// Every replica rewrites its AOF after a restart, which can take minutes, and may be promoted meanwhile.
///
/// Scenario: A Redis master dies while it writes its first AOF. It does not start from the previous one and overwrite
/// its replica.
#[test]
fn a_master_that_has_not_finished_its_first_aof_does_not_overwrite_its_replica() -> Result<()> {
    let slowly = ["rdb-key-save-delay 3000000", "appendonly no", "appendonly yes"];
    misses_writes(&slowly, |_| Ok(true))
}

/// In a rolling restart the replica has just started. If it were promoted without an AOF, its crash would need an
/// operator.
///
/// Scenario: A Redis master is stopped while its replica writes its first AOF. It hands over only when that is written.
#[test]
fn a_master_hands_over_once_its_replica_has_an_aof() -> Result<()> {
    let cluster = with_agents()?;
    write_many(&cluster)?;
    let (master, replica) = (cluster.master(), cluster.replica());
    Cluster::replicated(master)?;
    for setting in ["rdb-key-save-delay 3000000", "appendonly no", "appendonly yes"] {
        replica.call(&format!("CONFIG SET {setting}"))?;
    }
    let forks = Forks::of(replica)?;
    master.terminate()?;
    let log = master.folder.with_extension("log");
    until("the agent's decision, or a handover", || {
        Ok(fs::read_to_string(&log)?.contains("the handover waits") || replica.leads()?)
    })?;
    ensure!(!replica.leads()?, "the replica was promoted without an AOF");
    for setting in ["rdb-key-save-delay 0", "appendonly no", "appendonly yes"] {
        replica.call(&format!("CONFIG SET {setting}"))?;
    }
    drop(forks);
    until("a handover", || replica.leads())
}

/// Scenario: The AOF of a Redis master was switched off for a while. It does not start from that one, and overwrite its
/// replica.
#[test]
fn a_master_whose_aof_was_switched_off_does_not_overwrite_its_replica() -> Result<()> {
    misses_writes(&["appendonly no"], |folder| {
        Ok(fs::read_to_string(folder.join("quorate-log-end"))? == "2 0\n")
    })
}

/// Regression: the advice was to delete its data.
///
/// Scenario: A Redis master has lost `nodes.conf` and its copy, and its replica is gone. By following the guide, it
/// gets its node id back, with every key.
#[test]
fn a_master_that_has_lost_its_id_gets_it_back() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    let file = cluster.master().folder.join("nodes.conf");
    fs::remove_file(&file)?;
    cluster.master_mut().start()?;
    let logged = cluster.finds("node.stray")?;
    ensure!(
        logged.contains("delete nothing") && !logged.contains("--delete"),
        "{logged}"
    );

    cluster.master_mut().kill()?;
    let theirs = fs::read_to_string(cluster.shard_master(1).folder.join("nodes.conf"))?.replace("myself,", "");
    let own = |line: &str| {
        let mut words: Vec<&str> = line.split(' ').collect();
        if words[0] == cluster.master().id {
            words[2] = "myself,master";
        }
        words.join(" ") + "\n"
    };
    fs::write(&file, theirs.lines().map(own).collect::<String>())?;
    cluster.master_mut().start()?;
    cluster.replica_mut().start()?;
    // Valkey marks a node as failed when another id answers at its address, and clears that after two node timeouts.
    for server in &cluster.servers {
        server.call("CONFIG SET cluster-node-timeout 5000")?;
    }
    cluster.heals()
}

/// Valkey 9's checker reports every AOF as damaged. The agent must not quarantine it, or advise promoting a replica.
///
/// Scenario: A Redis server cannot start because its port is taken. Its intact AOF is not reported as damaged.
#[test]
fn an_intact_aof_is_not_blamed_for_another_error() -> Result<()> {
    let mut cluster = with_agents()?;
    let server = cluster.replica_mut();
    server.kill()?;
    let _taken = std::net::TcpListener::bind(server.address())?;
    server.launch()?;
    let logged = || fs::read_to_string(server.folder.with_extension("log"));
    until("the agent's exit", || Ok(logged()?.contains("exit status: 1")))?;
    ensure!(!logged()?.contains("damaged"), "{}", logged()?);
    Ok(())
}

/// Scenario: A Redis master without an agent comes back empty with a new node id at its old address. Its replica is
/// promoted before it syncs from it.
#[test]
fn a_master_restarted_empty_does_not_wipe_the_replica() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    // Freeze the supervisors so that they miss the restart, and the replica so that it reconnects only once a full sync
    // is slow.
    let signal_others = |cluster: &Cluster, signal| {
        cluster.replica().signal(signal)?;
        (0..3).try_for_each(|nth| cluster.control.signal(nth, signal))
    };
    signal_others(&cluster, Signal::STOP)?;
    let impostor = cluster.master_mut();
    impostor.kill()?;
    fs::remove_file(impostor.folder.join("nodes.conf"))?;
    fs::remove_dir_all(impostor.folder.join("appendonlydir"))?;
    impostor.start()?;
    impostor.call("CONFIG SET repl-diskless-sync yes repl-diskless-sync-delay 600")?;
    signal_others(&cluster, Signal::CONT)?;
    promoted(cluster.replica())?;
    until("all keys", || Ok(cluster.call(&count)? == "1000"))
}

/// Regression: the agent looked for the lost master at its server's local address, which no other node knows.
///
/// Scenario: A Redis master returns on an empty disk and joins the cluster while its replica is suspended. It does not
/// wipe that replica.
#[test]
fn an_empty_server_that_has_joined_does_not_wipe_a_suspended_replica() -> Result<()> {
    let mut cluster = with_agents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::STOP))?;
    cluster.replica().signal(Signal::STOP)?;
    let emptied = cluster.master_mut();
    emptied.kill()?;
    fs::remove_dir_all(&emptied.folder)?;
    fs::create_dir(&emptied.folder)?;
    // Only the bus port differs afterwards. The other nodes then keep the lost master's address, as they do until their
    // next ping.
    emptied.change_port()?;
    emptied.change_port()?;
    emptied.start()?;
    cluster.master().meet(cluster.shard_master(1))?;
    let log = cluster.master().folder.with_extension("log");
    let delay = || cluster.master().call("CONFIG GET repl-diskless-sync-delay");
    until("the agent's decision", || {
        Ok(delay()?.ends_with(" 0") || fs::read_to_string(&log)?.contains("withholds full synchronization"))
    })?;
    cluster.replica().signal(Signal::CONT)?;
    until("the replica's next role", || {
        Ok(cluster.replica().leads()? || cluster.replica().call("DBSIZE")? == "0")
    })?;
    ensure!(cluster.replica().call("DBSIZE")? != "0", "the replica was wiped");
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::CONT))?;
    until("all keys", || Ok(cluster.call(&count)? == "1000"))
}

/// Scenario: A Redis master comes back with garbage in the middle of its AOF. Its replica is promoted, and it rejoins
/// as a replica with the AOF quarantined.
#[test]
fn a_master_with_a_corrupt_aof_is_rebuilt_as_a_replica() -> Result<()> {
    let mut cluster = with_agents()?;
    let master = cluster.master_mut();
    persisted(&master.address())?;
    master.kill()?;
    let mut log = fs::read(master.folder.join(AOF))?;
    let middle = log.len() / 2;
    log[middle..middle + 100].fill(b'?');
    fs::write(master.folder.join(AOF), log)?;
    master.launch()?;
    until("the AOF to be quarantined", || {
        let mut files = fs::read_dir(&master.folder)?.flatten();
        Ok(files.any(|it| it.file_name().to_string_lossy().contains(".damaged-")))
    })?;
    // As its service manager would.
    master.kill()?;
    master.start()?;
    until("a replica", || cluster.master().follows(cluster.replica()))?;
    cluster.heals()
}

/// Scenario: A whole Redis shard loses power, and its AOFs end in half a command and zeros. It returns by itself with all its keys.
#[test]
fn a_shard_with_zero_filled_aofs_returns_by_itself() -> Result<()> {
    let mut cluster = with_agents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
    for role in [Cluster::replica_mut, Cluster::master_mut] {
        let server = role(&mut cluster);
        server.kill()?;
        for entry in fs::read_dir(server.folder.join("appendonlydir"))? {
            let path = entry?.path();
            if path.to_string_lossy().ends_with(".incr.aof") {
                fs::write(
                    &path,
                    [&fs::read(&path)?[..], b"*3\r\n$3\r\nSET\r\n", &[0; 3000]].concat(),
                )?;
            }
        }
    }
    cluster.replica_mut().start()?;
    cluster.master_mut().start()?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "1000");
    ensure!(fs::read_dir(cluster.master().folder.join("torn"))?.count() == 1);
    Ok(())
}
