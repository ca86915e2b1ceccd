//! A Redis Cluster under the supervisors.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use quorate_api::rest::{RedisStatus, StatusView};
use quorate_chaos::wait::until;

use super::{Alone, RECOVERY, SUPERVISORS};

/// Keys that must all be there in the end.
const KEYS: usize = 300;
const POLL: Duration = Duration::from_millis(100);
const SLOTS: u32 = 16_384;

impl Alone {
    fn redis(&self) -> RedisStatus {
        let output = self.lab.run(&["--json", "status"]).unwrap();
        let status: StatusView = serde_json::from_slice(&output.stdout).unwrap();
        status.redis.into_iter().next().unwrap()
    }

    fn redis_until(&self, what: &str, reached: impl Fn(&RedisStatus) -> bool) -> RedisStatus {
        let mut status = self.redis();
        for _ in 0..=RECOVERY.as_millis() / POLL.as_millis() {
            if reached(&status) {
                break;
            }
            thread::sleep(POLL);
            status = self.redis();
        }
        assert!(reached(&status), "{what}: never; last {status:#?}");
        status
    }

    fn each_supervisor(&self, verb: &str) {
        for id in SUPERVISORS {
            self.lab.must(&["lab", verb, id]).unwrap();
        }
    }

    /// Kills the master of a shard that has a replica, and waits until its agent has replaced it. Returns its address.
    fn loses_a_redis_master(&self, status: &RedisStatus) -> String {
        let shard = status.shards.iter().find(|shard| shard.replicas.len() == 1).unwrap();
        let (master, info) = (shard.master.clone().unwrap(), self.lab.info().unwrap());
        assert_eq!(Self::redis_client_at(&master, "WAIT 1 10000\n").trim(), "1");
        let server = info.redis.iter().find(|server| server.address == master).unwrap();
        self.lab.must(&["lab", "kill", &server.id]).unwrap();
        let leads = || Ok(Self::redis_client_at(&shard.replicas[0], "ROLE\n").starts_with("master"));
        until("a takeover", leads).unwrap();
        master
    }

    /// As an application that knows of clusters, by way of any server that lives.
    fn redis_client(&self, commands: &str) -> String {
        let info = self.lab.info().unwrap();
        let server = info.redis.iter().find(|server| server.pid.is_some()).unwrap();
        Self::redis_client_at(&server.address, commands)
    }

    fn redis_client_at(address: &str, commands: &str) -> String {
        let (_, port) = address.rsplit_once(':').unwrap();
        let mut child = Command::new("redis-cli")
            .args(["-c", "-p", port])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(commands.as_bytes()).unwrap();
        String::from_utf8_lossy(&child.wait_with_output().unwrap().stdout).into_owned()
    }
}

fn is_whole(status: &RedisStatus) -> bool {
    // How full the disk is under the lab is not the lab's affair.
    status.served == SLOTS
        && status
            .findings
            .iter()
            .all(|finding| finding.code.as_str() == "disk.filling")
}

/// Redis alone would wait indefinitely, because no election can get a majority.
///
/// Scenario: Two of three masters of a Redis Cluster die at once, and come back later.
#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_redis_masters_are_replaced_automatically() {
    let alone = Alone::up(&["--redis", "6", "--restart-delay", "never"]);
    let before = alone.redis_until("a whole cluster", is_whole);
    let writes: String = (0..KEYS).map(|key| format!("SET key:{key} {key}\n")).collect();
    let replies = alone.redis_client(&writes);
    assert_eq!(replies.lines().filter(|line| *line == "OK").count(), KEYS, "{replies}");

    let info = alone.lab.info().unwrap();
    let masters: Vec<&String> = before.shards.iter().filter_map(|shard| shard.master.as_ref()).collect();
    // Redis acknowledges before any replica has a write.
    for address in &masters {
        assert_eq!(Alone::redis_client_at(address, "WAIT 1 10000\n").trim(), "1");
    }
    let masters = masters
        .into_iter()
        .map(|address| info.redis.iter().find(|server| server.address == *address).unwrap());
    let dead: Vec<&str> = masters.take(2).map(|server| server.id.as_str()).collect();
    for id in &dead {
        alone.lab.must(&["lab", "kill", id]).unwrap();
    }
    // The dead ones are missed as replicas only now.
    alone.redis_until("every slot served again", |status| {
        status.served == SLOTS
            && status
                .findings
                .iter()
                .any(|finding| finding.code.as_str() == "node.down")
    });
    let reads: String = (0..KEYS).map(|key| format!("GET key:{key}\n")).collect();
    let replies = alone.redis_client(&reads);
    let found = replies.lines().filter(|line| line.parse::<usize>().is_ok()).count();
    assert_eq!(found, KEYS, "{replies}");

    for id in &dead {
        alone.lab.must(&["lab", "restart", id]).unwrap();
    }
    alone.redis_until("a whole cluster again", is_whole);
}

fn takeovers_from(status: &RedisStatus, master: &str) -> usize {
    let repairs = status.repairs.iter();
    // Repairs of the cluster bus name the address too.
    let named = repairs.filter(|repair| repair.problem.contains(master));
    named
        .filter(|repair| !repair.problem.contains(" cannot reach "))
        .count()
}

/// Scenario: All supervisors are restarted. They still report a Redis takeover from before the restart and one during
/// it, and find the cluster although no configured address leads to it. So does a router that is started then.
#[tokio::test(flavor = "multi_thread")]
async fn the_map_of_a_redis_cluster_outlasts_all_supervisors() {
    let alone = Alone::up(&["--redis", "6", "--restart-delay", "never"]);
    alone.raise_the_format_soon();
    alone.each_supervisor("restart");
    alone.lab.wait_healthy(RECOVERY).unwrap();
    let writes: String = (0..KEYS).map(|key| format!("SET key:{key} {key}\n")).collect();
    alone.redis_client(&writes);
    let whole = alone.redis_until("a map", |status| is_whole(status) && status.generation.is_some());

    let first = alone.loses_a_redis_master(&whole);
    let before = alone.redis_until("a map with the takeover", |status| {
        status.generation > whole.generation && takeovers_from(status, &first) == 1
    });
    alone.each_supervisor("kill");
    let second = alone.loses_a_redis_master(&before);
    for (port, server) in (1..).zip(alone.lab.info().unwrap().redis) {
        alone.configure_supervisors(&server.address, &format!("127.0.0.1:{port}"));
    }
    alone.each_supervisor("restart");
    alone.lab.wait_healthy(RECOVERY).unwrap();

    let after = alone.redis_until("the cluster, and a newer map", |status| {
        status.served == SLOTS && status.generation > before.generation
    });
    let counts = [&first, &second].map(|master| takeovers_from(&after, master));
    assert_eq!(counts, [1, 1], "{after:#?}");

    let (info, path) = (alone.lab.info().unwrap(), alone.lab.dir().join("conf/r1.yaml"));
    alone.lab.must(&["lab", "kill", "r1"]).unwrap();
    let conf = std::fs::read_to_string(&path).unwrap();
    let astray = info
        .redis
        .iter()
        .fold(conf, |conf, server| conf.replace(&server.address, "127.0.0.1:1"));
    std::fs::write(&path, astray).unwrap();
    alone.lab.must(&["lab", "restart", "r1"]).unwrap();
    let router = info.routers[0].redis.as_ref().unwrap();
    until("a router that finds the cluster", || {
        Ok(quorate_chaos::redis::call(router, "DBSIZE")? == KEYS.to_string())
    })
    .unwrap();
}
