//! The recipes of `docs/migrate-redis-s3.md`. `recipes/python/run.py` takes them from that page and starts the old servers.

use std::path::Path;

use quorate_chaos::clients::{Clients, output};
use quorate_chaos::lab::{Lab, binary};
use quorate_chaos::setup::set_up_test;

/// How many ports the old servers use.
const PORTS: u16 = 8;

fn run(engine: &str, arguments: &[&str]) {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/backup/recipes");
    // One environment per test, because both may install at the same time.
    let clients = Clients::new(&sources, &format!("recipes-{engine}")).unwrap();
    let mut python = clients.python().unwrap();
    let lab = set_up_test(|| Lab::up_with(&binary()?, arguments)).unwrap();
    let port = quorate_testkit::free_port_block(PORTS).unwrap();
    output(python.arg(engine).arg(lab.dir()).arg(port.to_string())).unwrap();
}

/// Scenario: An operator copies a Redis Cluster of four shards into a tier of three. Every type keeps its value and
/// expiry time, and refused writes, a lost master and changed keys are reported.
#[test]
fn redis_keys_are_copied_with_their_ttls() {
    run("redis", &["--mariadb", "0", "--redis", "6", "--redis-tls"]);
}

/// Scenario: An operator copies buckets from an old SeaweedFS into the tier. Objects keep their content and metadata,
/// and the verification reports damage and the tags that were not copied.
#[test]
fn s3_objects_are_copied_with_their_metadata() {
    quorate_testkit::program("rclone", "rclone").unwrap();
    run("s3", &["--mariadb", "2", "--seaweedfs", "3"]);
}
