//! A master starts with less than its replica has, and that one is not known to be fit.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server, persisted};
use quorate_chaos::wait::until;
use rustix::process::{Pid, Signal, kill_process};

use crate::{promoted, up, with_parents, write_many};

const LOG: &str = "appendonlydir/appendonly.aof.1.incr.aof";

/// Master and replica lose power together, and `damage` is applied to the master's folder. The master must wait and
/// report `why`.
fn waits_for_its_replica(damage: fn(&Path) -> Result<()>, why: &str) -> Result<()> {
    let mut cluster = with_parents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
    let folder = cluster.servers[0].folder.clone();
    let note = folder.join("quorate-log-end");
    let bytes = fs::metadata(folder.join(LOG))?.len();
    until("a note of the log's end", || {
        Ok(fs::read_to_string(&note)?.contains(&format!(" {bytes}\n")))
    })?;
    // Refused until the child process of the last full sync has ended.
    until("a snapshot", || cluster.servers[0].ask("SAVE").map(|_| true))?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    damage(&folder)?;
    lets_its_replica_lead(cluster, &count, why)
}

/// Restarts both. The master must wait and report `why`, and following its advice must keep the keys that `count`
/// counts.
fn lets_its_replica_lead(mut cluster: Cluster, count: &str, why: &str) -> Result<()> {
    let folder = cluster.servers[0].folder.clone();
    cluster.servers[3].start()?;
    cluster.servers[0].launch()?;
    let mut said = String::new();
    until("the parent's word", || {
        said = fs::read_to_string(folder.with_extension("log"))?;
        Ok(said.contains(" waits: ") || said.contains(" starts: "))
    })?;
    ensure!(said.contains(why), "{said}");
    // As it advises.
    cluster.servers[3].ask("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || cluster.servers[0].follows(&cluster.servers[3]))?;
    ensure!(cluster.ask(count)? == "1000");
    cluster.heals()
}

/// Scenario: A Redis master has lost its log, and still has a snapshot, which it would not load. It does not wipe its replica.
#[test]
fn a_snapshot_without_its_aof_does_not_count_as_data() -> Result<()> {
    let damage = |folder: &Path| Ok(fs::remove_dir_all(folder.join("appendonlydir"))?);
    waits_for_its_replica(damage, "waits: it has no data")
}

/// Scenario: The log of a Redis master has lost its second half. It does not overwrite the replica that has all of it.
#[test]
fn a_log_that_was_cut_short_does_not_overwrite_a_whole_one() -> Result<()> {
    let damage = |folder: &Path| {
        let log = fs::OpenOptions::new().write(true).open(folder.join(LOG))?;
        Ok(log.set_len(log.metadata()?.len() / 2)?)
    };
    waits_for_its_replica(damage, "waits: its AOF is truncated")
}

/// What a server has forked to write its log. It outlives the server, and ends with this.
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
    let mut cluster = with_parents()?;
    for setting in settings {
        cluster.servers[0].ask(&format!("CONFIG SET {setting}"))?;
    }
    let forks = Forks::of(&cluster.servers[0])?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    until("the master's note", || is_ready(&cluster.servers[0].folder))?;
    persisted(&cluster.servers[3].address())?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    drop(forks);
    lets_its_replica_lead(cluster, &count, "waits: its AOF is truncated")
}

/// Every replica rewrites its AOF after a restart, which can take minutes, and may be promoted meanwhile.
///
/// Scenario: A Redis master dies while it writes its first AOF. It does not start from the previous one and overwrite
/// its replica.
#[test]
fn a_master_that_has_not_finished_its_first_log_does_not_overwrite_its_replica() -> Result<()> {
    let slowly = ["rdb-key-save-delay 3000000", "appendonly no", "appendonly yes"];
    misses_writes(&slowly, |_| Ok(true))
}

/// In a rolling restart the replica was started a moment ago. It led at once, and its crash then needed a person.
///
/// Scenario: A Redis master is stopped while its replica writes its first log. It hands over only when that is written.
#[test]
fn a_master_hands_over_once_its_replica_has_a_log() -> Result<()> {
    let cluster = with_parents()?;
    write_many(&cluster)?;
    let (master, replica) = (&cluster.servers[0], &cluster.servers[3]);
    Cluster::replicated(master)?;
    for setting in ["rdb-key-save-delay 3000000", "appendonly no", "appendonly yes"] {
        replica.ask(&format!("CONFIG SET {setting}"))?;
    }
    let forks = Forks::of(replica)?;
    master.terminate()?;
    let log = master.folder.with_extension("log");
    until("the parent's word, or a handover", || {
        Ok(fs::read_to_string(&log)?.contains("the handover waits") || replica.leads()?)
    })?;
    ensure!(!replica.leads()?, "it leads without a log");
    for setting in ["rdb-key-save-delay 0", "appendonly no", "appendonly yes"] {
        replica.ask(&format!("CONFIG SET {setting}"))?;
    }
    drop(forks);
    until("a handover", || replica.leads())
}

/// Scenario: The log of a Redis master was switched off for a while. It does not start from that one, and overwrite its replica.
#[test]
fn a_master_whose_log_was_switched_off_does_not_overwrite_its_replica() -> Result<()> {
    misses_writes(&["appendonly no"], |folder| {
        Ok(fs::read_to_string(folder.join("quorate-log-end"))? == "2 0\n")
    })
}

/// Regression: the advice was to delete its data.
///
/// Scenario: A Redis master has lost `nodes.conf` and its copy, and its replica is gone. By following the guide, it
/// gets its node id back, with every key.
#[test]
fn a_master_that_has_lost_its_name_gets_it_back() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    let file = cluster.servers[0].folder.join("nodes.conf");
    fs::remove_file(&file)?;
    cluster.servers[0].start()?;
    let said = cluster.finds("node.stray")?;
    ensure!(said.contains("delete nothing") && !said.contains("--delete"), "{said}");

    cluster.servers[0].kill()?;
    let theirs = fs::read_to_string(cluster.servers[1].folder.join("nodes.conf"))?.replace("myself,", "");
    let own = |line: &str| {
        let mut words: Vec<&str> = line.split(' ').collect();
        if words[0] == cluster.servers[0].id {
            words[2] = "myself,master";
        }
        words.join(" ") + "\n"
    };
    fs::write(&file, theirs.lines().map(own).collect::<String>())?;
    cluster.servers[0].start()?;
    cluster.servers[3].start()?;
    // Valkey marks a node as failed when another id answers at its address, and clears that after two node timeouts.
    for server in &cluster.servers {
        server.ask("CONFIG SET cluster-node-timeout 5000")?;
    }
    cluster.heals()
}

/// The checker of Valkey 9 calls every log damaged. The parent put it aside, or advised to promote a replica.
///
/// Scenario: A Redis server cannot start because its port is taken. Its sound log is not called damaged.
#[test]
fn a_sound_log_is_not_blamed_for_another_error() -> Result<()> {
    let mut cluster = with_parents()?;
    let server = &mut cluster.servers[3];
    server.kill()?;
    let _taken = std::net::TcpListener::bind(server.address())?;
    server.launch()?;
    let said = || fs::read_to_string(server.folder.with_extension("log"));
    until("the parent's end", || Ok(said()?.contains("exit status: 1")))?;
    ensure!(!said()?.contains("damaged"), "{}", said()?);
    Ok(())
}

/// Scenario: A Redis master without a parent comes back empty under a new name at its old address. Its replica leads before it has copied that.
#[test]
fn a_master_restarted_empty_does_not_wipe_the_replica() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    // Freeze the supervisors so that they miss the restart, and the replica so that it reconnects only once a full sync
    // is slow.
    let signal_others = |cluster: &Cluster, signal| {
        cluster.servers[3].signal(signal)?;
        (0..3).try_for_each(|nth| cluster.control.signal(nth, signal))
    };
    signal_others(&cluster, Signal::STOP)?;
    let impostor = &mut cluster.servers[0];
    impostor.kill()?;
    fs::remove_file(impostor.folder.join("nodes.conf"))?;
    fs::remove_dir_all(impostor.folder.join("appendonlydir"))?;
    impostor.start()?;
    impostor.ask("CONFIG SET repl-diskless-sync yes repl-diskless-sync-delay 600")?;
    signal_others(&cluster, Signal::CONT)?;
    promoted(&cluster.servers[3])?;
    until("all keys", || Ok(cluster.ask(&count)? == "1000"))
}

/// Scenario: A Redis master comes back with garbage in the middle of its log. Its replica leads, and it follows with the log kept aside.
#[test]
fn a_master_with_a_corrupt_log_is_rebuilt_as_a_replica() -> Result<()> {
    let mut cluster = with_parents()?;
    let master = &mut cluster.servers[0];
    persisted(&master.address())?;
    master.kill()?;
    let mut log = fs::read(master.folder.join(LOG))?;
    let middle = log.len() / 2;
    log[middle..middle + 100].fill(b'?');
    fs::write(master.folder.join(LOG), log)?;
    master.launch()?;
    until("the log to be put aside", || {
        let mut files = fs::read_dir(&master.folder)?.flatten();
        Ok(files.any(|it| it.file_name().to_string_lossy().contains(".damaged-")))
    })?;
    // As its service manager would.
    master.kill()?;
    master.start()?;
    until("a replica", || cluster.servers[0].follows(&cluster.servers[3]))?;
    cluster.heals()
}

/// Scenario: A whole Redis shard loses power, and its AOFs end in half a command and zeros. It returns by itself with all its keys.
#[test]
fn a_shard_with_zero_filled_aofs_returns_by_itself() -> Result<()> {
    let mut cluster = with_parents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
    for nth in [3, 0] {
        cluster.servers[nth].kill()?;
        for entry in fs::read_dir(cluster.servers[nth].folder.join("appendonlydir"))? {
            let path = entry?.path();
            if path.to_string_lossy().ends_with(".incr.aof") {
                fs::write(
                    &path,
                    [&fs::read(&path)?[..], b"*3\r\n$3\r\nSET\r\n", &[0; 3000]].concat(),
                )?;
            }
        }
    }
    for nth in [3, 0] {
        cluster.servers[nth].start()?;
    }
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "1000");
    ensure!(fs::read_dir(cluster.servers[0].folder.join("torn"))?.count() == 1);
    Ok(())
}
