//! `quorate redis` on real servers: six of them, with a node timeout so long that Redis starts no failover.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command as Process, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::{run, text};

/// Redis starts no failover of its own within this time.
const NODE_TIMEOUT_MS: &str = "60000";
/// Keys that must all be there in the end.
const KEYS: usize = 500;

struct Server {
    process: Child,
    port: u16,
    dir: PathBuf,
}

/// Three masters with a replica each. They are killed when this is dropped, or when the test's process exits.
struct Cluster {
    servers: Vec<Server>,
    _folder: tempfile::TempDir,
}

/// A client port whose default cluster bus port, 10,000 higher, is free as well.
fn free_port() -> u16 {
    let mut ports = std::iter::repeat_with(|| quorate_testkit::free_port().unwrap());
    ports
        .find(|port| TcpListener::bind(("127.0.0.1", port + 10_000)).is_ok())
        .unwrap()
}

fn start(port: u16, dir: &PathBuf) -> Child {
    start_under(port, dir, &["setpriv", "--pdeathsig", "KILL"])
}

/// Runs the command `wrapper` with the server's command line appended.
fn start_under(port: u16, dir: &PathBuf, wrapper: &[&str]) -> Child {
    const SETTINGS: &str = "--cluster-enabled yes --appendonly yes --cluster-require-full-coverage no --repl-diskless-sync-delay 0 \
                            --logfile log --cluster-node-timeout";
    fs::create_dir_all(dir).unwrap();
    let mut command = Process::new(wrapper[0]);
    command
        .args(&wrapper[1..])
        .args(["redis-server", "--port", &port.to_string()]);
    command
        .args(["--dir", text(dir)])
        .args(SETTINGS.split_whitespace())
        .arg(NODE_TIMEOUT_MS);
    command.stdout(Stdio::null()).spawn().unwrap()
}

impl Cluster {
    fn empty() -> Self {
        let folder = quorate_testkit::scratch().unwrap();
        let servers = (0..6).map(|nth| {
            let (port, dir) = (free_port(), folder.path().join(nth.to_string()));
            let process = start(port, &dir);
            Server { process, port, dir }
        });
        let cluster = Self {
            servers: servers.collect(),
            _folder: folder,
        };
        (0..6).for_each(|nth| cluster.until(nth, &["PING"], |reply| reply == "PONG"));
        cluster
    }

    fn up() -> Self {
        let cluster = Self::empty();
        let addresses = (0..6).map(|nth| cluster.address(nth));
        let mut create = Process::new("redis-cli");
        create.args(["--cluster", "create"]).args(addresses);
        let created = create
            .args(["--cluster-replicas", "1", "--cluster-yes"])
            .output()
            .unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stdout));
        // The nodes learn of each other gradually.
        for nth in 0..6 {
            cluster.until(nth, &["CLUSTER", "INFO"], |reply| {
                reply.contains("cluster_state:ok") && reply.contains("cluster_known_nodes:6")
            });
            cluster.until(nth, &["CLUSTER", "NODES"], |reply| !reply.contains("handshake"));
        }
        (3..6).for_each(|nth| {
            cluster.until(nth, &["INFO", "replication"], |reply| {
                reply.contains("master_link_status:up")
            });
        });
        cluster
    }

    fn address(&self, nth: usize) -> String {
        format!("127.0.0.1:{}", self.servers[nth].port)
    }

    fn redis_cli(&self, nth: usize, words: &[&str]) -> String {
        let port = self.servers[nth].port.to_string();
        let output = Process::new("redis-cli")
            .args(["-p", &port])
            .args(words)
            .output()
            .unwrap();
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    fn until(&self, nth: usize, words: &[&str], reached: impl Fn(&str) -> bool) {
        let mut last = String::new();
        for _ in 0..300 {
            last = self.redis_cli(nth, words);
            if reached(&last) {
                return;
            }
            thread::sleep(Duration::from_millis(100));
        }
        panic!("{words:?} at server {nth} returned: {last}");
    }

    /// Runs commands through a cluster-aware client.
    fn client(&self, commands: &str) -> String {
        let alive = self
            .servers
            .iter()
            .find(|server| TcpListener::bind(("127.0.0.1", server.port)).is_err());
        let port = alive.unwrap().port.to_string();
        let mut client = Process::new("redis-cli");
        let mut child = client
            .args(["-c", "-p", &port])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        std::io::Write::write_all(&mut child.stdin.take().unwrap(), commands.as_bytes()).unwrap();
        String::from_utf8_lossy(&child.wait_with_output().unwrap().stdout).into_owned()
    }

    fn fill(&self) {
        let reply = self.client(
            &(0..KEYS)
                .map(|key| format!("SET key:{key} {key}\n"))
                .collect::<String>(),
        );
        assert_eq!(reply.lines().filter(|line| *line == "OK").count(), KEYS, "{reply}");
        // WAIT would not do: it counts only what its own connection wrote.
        (0..3).for_each(|nth| self.until(nth, &["INFO", "replication"], has_replicated));
    }

    fn assert_all_keys(&self) {
        let reply = self.client(&(0..KEYS).map(|key| format!("GET key:{key}\n")).collect::<String>());
        let found = reply.lines().filter(|line| line.parse::<usize>().is_ok()).count();
        assert_eq!(found, KEYS, "{reply}");
    }

    fn kill(&mut self, nth: usize) {
        self.servers[nth].process.kill().unwrap();
        self.servers[nth].process.wait().unwrap();
    }

    fn restart(&mut self, nth: usize) {
        let server = &mut self.servers[nth];
        server.process = start(server.port, &server.dir);
        self.until(nth, &["PING"], |reply| reply == "PONG");
    }

    /// Restarts a server under its agent, without its data.
    fn restart_empty(&mut self, nth: usize) {
        let server = &mut self.servers[nth];
        fs::remove_dir_all(server.dir.join("appendonlydir")).unwrap();
        let _ = fs::remove_file(server.dir.join("dump.rdb"));
        let program = crate::program();
        let wrapper = [
            "setpriv",
            "--pdeathsig",
            "KILL",
            program.to_str().unwrap(),
            "redis",
            "serve",
            "--",
        ];
        server.process = start_under(server.port, &server.dir, &wrapper);
        self.until(nth, &["PING"], |reply| reply == "PONG");
    }

    /// Promotes a replica with `CLUSTER FAILOVER`, and retries: on a busy machine it times out after five seconds.
    fn promote(&self, nth: usize) {
        let is_master = || {
            thread::sleep(Duration::from_millis(100));
            let role = self.redis_cli(nth, &["ROLE"]);
            role.starts_with("master") && role.contains("127.0.0.1")
        };
        let is_promoted =
            (0..6).any(|_| self.redis_cli(nth, &["CLUSTER", "FAILOVER"]) == "OK" && (0..60).any(|_| is_master()));
        assert!(is_promoted, "{}", self.redis_cli(nth, &["CLUSTER", "NODES"]));
    }

    /// The role that the server reports to `ROLE`.
    fn role(&self, nth: usize) -> String {
        self.redis_cli(nth, &["ROLE"])
            .lines()
            .next()
            .unwrap_or_default()
            .to_owned()
    }

    fn quorate(&self, verb: &str, nodes: &[usize]) -> (i32, Value) {
        let addresses: Vec<String> = nodes.iter().map(|nth| self.address(*nth)).collect();
        let mut words = vec!["--json", "redis", verb];
        words.extend(addresses.iter().map(String::as_str));
        let (code, out, err) = run(&words);
        let found = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}{err}"));
        (code, found)
    }

    /// Repairs the cluster, and checks that all slots are served and all keys are present.
    fn assert_repaired(&self, nodes: &[usize]) -> Value {
        let (_, found) = self.quorate("fix", nodes);
        assert_eq!(found["served"], 16_384, "{found:#}");
        let critical = |finding: &Value| finding["severity"] == "critical";
        assert!(!found["troubles"].as_array().unwrap().iter().any(critical), "{found:#}");
        self.assert_all_keys();
        found
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.process.kill();
            let _ = server.process.wait();
        }
    }
}

/// Whether the only replica has all that its master wrote, by the master's `INFO replication`.
fn has_replicated(info: &str) -> bool {
    let value = |name: &str| info.lines().find_map(|line| line.trim_end().strip_prefix(name));
    let written = format!(",offset={},", value("master_repl_offset:").unwrap_or_default());
    value("slave0:").is_some_and(|replica| replica.contains(&written))
}

fn codes(found: &Value) -> Vec<&str> {
    let findings = found["troubles"].as_array().unwrap().iter();
    findings.map(|finding| finding["code"].as_str().unwrap()).collect()
}

#[test]
fn an_interrupted_creation_is_resumed_by_host_name() {
    // Interrupted before the last master has joined, after the first replica has, and after all have met.
    for joined in [2, 4, 6] {
        let cluster = Cluster::empty();
        for (nth, [from, to]) in [["0", "5460"], ["5461", "10921"], ["10922", "16383"]]
            .into_iter()
            .enumerate()
        {
            assert_eq!(cluster.redis_cli(nth, &["CLUSTER", "ADDSLOTSRANGE", from, to]), "OK");
        }
        for server in &cluster.servers[1..joined] {
            cluster.redis_cli(0, &["CLUSTER", "MEET", "127.0.0.1", &server.port.to_string()]);
        }
        for nth in 0..joined {
            cluster.until(nth, &["CLUSTER", "NODES"], |nodes| {
                nodes.matches("master").count() == joined
            });
        }
        if joined == 4 {
            let master = cluster.redis_cli(0, &["CLUSTER", "MYID"]);
            assert_eq!(cluster.redis_cli(3, &["CLUSTER", "REPLICATE", &master]), "OK");
            for nth in 0..joined {
                cluster.until(nth, &["CLUSTER", "NODES"], |nodes| nodes.contains("slave"));
                cluster.until(nth, &["CLUSTER", "INFO"], |info| info.contains("cluster_state:ok"));
            }
        }
        let names = Vec::from_iter(cluster.servers.iter().map(|it| format!("localhost:{}", it.port)));
        let mut words = vec!["redis", "create", "--wait"];
        words.extend(names.iter().map(String::as_str));
        let (code, output, error) = run(&words);
        assert_eq!(code, 0, "{joined} joined: {output}{error}");
        assert_eq!((0..6).filter(|nth| cluster.role(*nth) == "slave").count(), 3);
        assert_eq!(cluster.quorate("check", &[5]).1["served"], 16_384);
    }
}

#[test]
fn a_healthy_cluster_passes_and_two_dead_masters_are_replaced() {
    let mut cluster = Cluster::up();
    cluster.fill();
    let (code, found) = cluster.quorate("check", &[4]);
    assert_eq!((code, codes(&found)), (0, vec![]), "{found:#}");

    // With two of three masters down, Redis has no majority for a failover.
    cluster.kill(0);
    cluster.kill(1);
    let (code, found) = cluster.quorate("check", &[4]);
    assert_eq!(codes(&found), ["master.dead", "master.dead"], "{found:#}");
    assert_eq!(code, 5);
    assert_eq!(cluster.role(4), "slave", "a check changes nothing");
    cluster.assert_repaired(&[4]);

    cluster.restart(0);
    cluster.restart(1);
    for nth in [0, 1] {
        cluster.until(nth, &["ROLE"], |reply| reply.starts_with("slave"));
        cluster.until(nth, &["INFO", "replication"], |reply| {
            reply.contains("master_link_status:up")
        });
    }
    let found = cluster.assert_repaired(&[4]);
    assert_eq!(codes(&found), Vec::<&str>::new(), "{found:#}");
}

#[test]
fn abandoned_slot_migrations_are_closed_with_all_their_keys() {
    let cluster = Cluster::up();
    cluster.fill();
    let names: Vec<String> = (0..2).map(|nth| cluster.redis_cli(nth, &["CLUSTER", "MYID"])).collect();
    let slot = (0..2000).map(|slot: u16| slot.to_string());
    let count = |nth, slot: &str| cluster.redis_cli(nth, &["CLUSTER", "COUNTKEYSINSLOT", slot]);
    let full: Vec<String> = slot.filter(|slot| count(0, slot) != "0").take(2).collect();
    let [forward, back] = &full[..] else {
        panic!("no slot with keys");
    };
    for slot in [forward, back] {
        assert_eq!(
            cluster.redis_cli(1, &["CLUSTER", "SETSLOT", slot, "IMPORTING", &names[0]]),
            "OK"
        );
        assert_eq!(
            cluster.redis_cli(0, &["CLUSTER", "SETSLOT", slot, "MIGRATING", &names[1]]),
            "OK"
        );
    }
    // One key has been migrated, and the source has lost its `MIGRATING` state.
    let key = cluster.redis_cli(0, &["CLUSTER", "GETKEYSINSLOT", back, "1"]);
    let port = cluster.servers[1].port.to_string();
    assert_eq!(
        cluster.redis_cli(0, &["MIGRATE", "127.0.0.1", &port, &key, "0", "1000"]),
        "OK"
    );
    assert_eq!(cluster.redis_cli(0, &["CLUSTER", "SETSLOT", back, "STABLE"]), "OK");

    let (_, found) = cluster.quorate("check", &[0]);
    assert_eq!(codes(&found), ["slot.stranded", "slot.open"], "{found:#}");
    let found = cluster.assert_repaired(&[0]);
    assert_eq!(codes(&found), Vec::<&str>::new(), "{found:#}");
    assert_eq!((count(0, forward), count(1, back)), ("0".to_owned(), "0".to_owned()));
}

#[test]
fn nodes_find_each_other_again_after_all_have_new_addresses() {
    let mut cluster = Cluster::up();
    cluster.fill();
    // With `everysec` even the write waits behind a slow sync.
    let idle = [
        "aof_rewrite_in_progress:0",
        "aof_rewrite_scheduled:0",
        "aof_buffer_length:0",
    ];
    let is_written = |reply: &str| idle.iter().all(|field| reply.contains(field));
    (0..6).for_each(|nth| cluster.until(nth, &["INFO", "persistence"], is_written));
    (0..6).for_each(|nth| cluster.kill(nth));
    for nth in 0..6 {
        cluster.servers[nth].port = free_port();
        cluster.restart(nth);
    }
    cluster.assert_repaired(&[0, 1, 2, 3, 4, 5]);
    (3..6).for_each(|nth| {
        cluster.until(nth, &["INFO", "replication"], |reply| {
            reply.contains("master_link_status:up")
        });
    });
}

#[test]
fn a_forgotten_replica_and_slots_given_up_by_their_owner_come_back() {
    let cluster = Cluster::up();
    cluster.fill();
    let name = cluster.redis_cli(5, &["CLUSTER", "MYID"]);
    for nth in 0..5 {
        assert_eq!(cluster.redis_cli(nth, &["CLUSTER", "FORGET", &name]), "OK");
    }
    let range = cluster.redis_cli(0, &["CLUSTER", "NODES"]);
    assert!(range.contains("0-5460"), "{range}");
    assert_eq!(cluster.redis_cli(0, &["CLUSTER", "DELSLOTSRANGE", "100", "199"]), "OK");
    let (_, found) = cluster.quorate("check", &[0, 5]);
    assert_eq!(codes(&found), ["node.unknown", "slots.given_up"], "{found:#}");
    let found = cluster.assert_repaired(&[0, 5]);
    assert_eq!(codes(&found), Vec::<&str>::new(), "{found:#}");
}

/// Without the agent, the replica would sync from the empty master and lose the keys.
#[test]
fn a_master_that_lost_its_data_starts_as_a_replica_and_hands_over_when_it_is_stopped() {
    let mut cluster = Cluster::up();
    cluster.fill();
    cluster.kill(0);
    cluster.restart_empty(0);
    cluster.until(0, &["ROLE"], |reply| {
        reply.starts_with("slave") && reply.contains("connected")
    });
    cluster.assert_all_keys();

    cluster.promote(0);
    let agent = i32::try_from(cluster.servers[0].process.id()).unwrap();
    let agent = rustix::process::Pid::from_raw(agent).unwrap();
    rustix::process::kill_process(agent, rustix::process::Signal::TERM).unwrap();
    assert!(cluster.servers[0].process.wait().unwrap().success());
    // The handover needed no failure detection.
    assert_eq!((1..6).filter(|nth| cluster.role(*nth) == "master").count(), 3);
    cluster.assert_all_keys();
}

#[test]
fn a_non_cluster_gets_a_readable_error() {
    let free = free_port();
    let (code, _, err) = run(&["redis", "check", &format!("127.0.0.1:{free}")]);
    assert_eq!(code, 1);
    assert!(err.contains("connection refused"), "{err}");
    let (code, _, err) = run(&["redis", "check", "nonsense"]);
    assert_eq!(code, 2);
    assert!(err.contains("host:port"), "{err}");
}
