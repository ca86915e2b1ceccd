//! A Redis Cluster under the supervisors.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use quorate_api::rest::{RedisStatus, StatusView};

use super::{Alone, RECOVERY};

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
    status.served == SLOTS && status.troubles.iter().all(|trouble| trouble.code == "disk.filling")
}

/// Redis alone waits for ever then: nobody can be elected.
///
/// Scenario: Two of three masters of a Redis Cluster die at once, and come back later.
#[tokio::test(flavor = "multi_thread")]
async fn two_of_three_redis_masters_are_replaced_without_being_asked() {
    let alone = Alone::up(&["--redis", "6", "--restart-delay", "never"]);
    let before = alone.redis_until("a whole cluster", is_whole);
    let writes: String = (0..KEYS).map(|key| format!("SET key:{key} {key}\n")).collect();
    let said = alone.redis_client(&writes);
    assert_eq!(said.lines().filter(|line| *line == "OK").count(), KEYS, "{said}");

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
        status.served == SLOTS && status.troubles.iter().any(|trouble| trouble.code == "node.down")
    });
    let reads: String = (0..KEYS).map(|key| format!("GET key:{key}\n")).collect();
    let said = alone.redis_client(&reads);
    let found = said.lines().filter(|line| line.parse::<usize>().is_ok()).count();
    assert_eq!(found, KEYS, "{said}");

    for id in &dead {
        alone.lab.must(&["lab", "restart", id]).unwrap();
    }
    alone.redis_until("a whole cluster again", is_whole);
}
