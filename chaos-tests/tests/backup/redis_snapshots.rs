//! Redis snapshots during a slot migration, and their restore.

use std::collections::BTreeMap;

use quorate_chaos::wait::until;
use redis::{Connection, FromRedisValue, Value, cmd};

use crate::harness::{RECOVERY, Tier, quorate, succeeded};

const KEYS: usize = 2000;
const LIBRARY: &str = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

fn connect(address: &str) -> Connection {
    let connection = redis::Client::open(format!("redis://{address}"))
        .unwrap()
        .get_connection()
        .unwrap();
    connection.set_read_timeout(Some(RECOVERY)).unwrap();
    connection
}

fn run<T: FromRedisValue>(address: &str, command: &str) -> T {
    redis::Cmd::new()
        .arg(Vec::from_iter(command.split(' ')))
        .query(&mut connect(address))
        .unwrap()
}

fn fill(router: &str) {
    let mut pipeline = redis::pipe();
    for index in 0..KEYS {
        pipeline.set(format!("t:{index}"), index);
    }
    pipeline
        .set(b"t:\xff\0\r\n".as_slice(), vec![0xfe_u8; 300_000])
        .cmd("FUNCTION")
        .arg("LOAD")
        .arg(LIBRARY);
    pipeline.exec(&mut connect(router)).unwrap();
    for command in [
        "SET t:ttl v EX 9000",
        "HSET t:hash a 1",
        "RPUSH t:list a b",
        "SADD t:set 1 2",
        "ZADD t:zset 1.5 a",
        "XADD t:stream 1-1 a 1",
        "XGROUP CREATE t:stream g 0",
        "XREADGROUP GROUP g c STREAMS t:stream >",
        "ACL SETUSER shop on >secret ~t:* +get (~x:* +set)",
    ] {
        run::<Value>(router, command);
    }
}

/// The serialized value and the expiry of each test key.
fn content(router: &str) -> BTreeMap<Vec<u8>, Vec<Value>> {
    let keys: Vec<Vec<u8>> = run(router, "KEYS t:*");
    let mut pipeline = redis::pipe();
    for key in &keys {
        if key == b"t:stream" {
            // Its DUMP differs between master and replica: Redis 7.0 does not replicate a group's entries-read.
            pipeline
                .cmd("XRANGE")
                .arg(key)
                .arg(&["-", "+"])
                .cmd("XPENDING")
                .arg(key)
                .arg("g");
        } else {
            pipeline.cmd("DUMP").arg(key).cmd("PEXPIRETIME").arg(key);
        }
    }
    let replies: Vec<Value> = pipeline.query(&mut connect(router)).unwrap();
    keys.into_iter().zip(replies.chunks(2).map(<[Value]>::to_vec)).collect()
}

/// Waits until a node other than `except` holds back an RDB, and returns it with its shard's master.
fn waiting_source(nodes: &[String], except: &str) -> (String, String) {
    let mut found = None;
    until("the worker requests an RDB", || {
        let mut infos = nodes
            .iter()
            .map(|node| (node.clone(), run::<String>(node, "INFO replication")));
        found = infos.find(|(node, info)| node != except && info.contains("port=0,state=wait_bgsave"));
        Ok(found.is_some())
    })
    .unwrap();
    let (node, info) = found.unwrap();
    let port = info.lines().find_map(|line| line.strip_prefix("master_port:"));
    let master = port.map_or_else(|| node.clone(), |port| format!("127.0.0.1:{port}"));
    (node, master)
}

/// Moves slots from a shard that is not yet copied to one that is, so that their keys are in neither RDB.
fn back_up_during_migration(tier: &Tier, nodes: &[String]) {
    let delay = |nodes: &[String], seconds: u32| {
        for node in nodes {
            run::<()>(node, &format!("CONFIG SET repl-diskless-sync-delay {seconds}"));
        }
    };
    delay(nodes, 60);
    std::thread::scope(|scope| {
        scope.spawn(|| tier.ok(&["backup", "create"]));
        let (first, to) = waiting_source(nodes, "");
        delay(std::slice::from_ref(&first), 0);
        let (_, from) = waiting_source(nodes, &first);
        // With an address, the migration bypasses the supervisors' jobs.
        let moved = quorate(&["redis", "reshard", "--slots", "100", "--from", &from, "--to", &to, &to]);
        delay(nodes, 0);
        succeeded(&moved);
    });
}

/// Scenario: slots migrate during a Redis backup, and the cluster is flushed later. The restore returns every key, TTL, function and user.
#[test]
fn a_snapshot_during_a_slot_migration_restores_every_key() {
    let tier = Tier::up(&["--mariadb", "0", "--redis", "6"]);
    let info = tier.lab.info().unwrap();
    let router = info.routers[0].redis.as_deref().unwrap();
    fill(router);
    let expected = content(router);
    assert_eq!(expected.len(), KEYS + 7);
    back_up_during_migration(
        &tier,
        &Vec::from_iter(info.redis.iter().map(|node| node.address.clone())),
    );

    for command in [
        "FLUSHALL",
        "FUNCTION FLUSH",
        "ACL DELUSER shop",
        "SET t:1 changed",
        "SET later kept",
    ] {
        run::<Value>(router, command);
    }
    let error = tier.fails(&["restore", "--redis"]);
    assert!(error.contains("--overwrite"), "{error}");
    tier.ok(&["restore", "--redis", "--overwrite", "--dry-run"]);
    assert_eq!(content(router).len(), 1);

    let report = tier.ok(&["restore", "--redis", "--overwrite"]);
    assert!(report.contains("snapshot of 2"), "{report}");
    let restored = content(router);
    assert_eq!(restored.len(), expected.len());
    for (key, value) in &expected {
        assert_eq!(restored.get(key), Some(value), "{}", key.escape_ascii());
    }
    assert_eq!(tier.redis(&["GET", "later"]), "kept");
    assert_eq!(tier.redis(&["FCALL", "answer", "1", "t:1"]), "42");
    let mut user = connect(&format!("shop:secret@{router}"));
    assert_eq!(cmd("GET").arg("t:1").query::<u32>(&mut user).unwrap(), 1);
    assert!(cmd("GET").arg("later").exec(&mut user).is_err());

    // Without conflicts, no confirmation is needed, and the marker key is removed.
    tier.redis(&["FLUSHALL"]);
    tier.ok(&["restore", "--redis"]);
    assert_eq!(content(router).len(), expected.len());
    assert_eq!(tier.redis(&["KEYS", "quorate:restore:*"]), "");
}
