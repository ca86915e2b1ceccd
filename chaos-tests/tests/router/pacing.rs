//! Seeded differential test that varies sizes and pacing: each client runs against one plain server and through a router.
//!
//! The replies must be equal and the router's memory bounded. A hang fails by the client's socket timeout.

mod clients;
mod sizes;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::caps;
use quorate_testkit::{Mariadb, free_address, scratch};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::Case;
use crate::sidecar::Sidecar;
use crate::world::{DATABASE, PASSWORD, USER, World};
use clients::{CLIENTS, Transcript};

pub(crate) const CASES: &[Case] = &[
    ("sizes_and_pacing_match_a_plain_server", |world| run(world, 1)),
    ("sizes_and_pacing_match_a_plain_server_for_many_rounds", |world| {
        run(world, 5)
    }),
];

const TABLE: &str = "CREATE OR REPLACE TABLE pacing (id INT PRIMARY KEY, body LONGBLOB)";
/// Allowed growth of the router's peak memory: half of what a stalled client leaves unread.
const GROWTH_MAX_KIB: u64 = clients::STALLED_BYTES as u64 / 2 / 1024;

fn run(world: &World, rounds: u64) -> Result<()> {
    let first_seed: u64 = std::env::var("QUORATE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let (dir, address) = (scratch()?, free_address()?);
    let (host, port) = (
        format!("--bind-address={}", address.ip()),
        format!("--port={}", address.port()),
    );
    let mut server = Mariadb::start(
        dir.path(),
        &[&host, &port, "--skip-name-resolve", "--max-allowed-packet=128M"],
    )?;
    world.make(&[TABLE])?;
    let router = Sidecar::start(world, &format!("pacing{rounds}"), |_| {})?;
    server.wait_until_ready()?;
    server.sql(&format!(
        "CREATE DATABASE {DATABASE} CHARACTER SET utf8mb4; USE {DATABASE}; {TABLE}; \
         GRANT ALL ON {DATABASE}.* TO {USER} IDENTIFIED BY '{PASSWORD}'"
    ))?;
    quorate_chaos::wire::Session::open(&World::login(&router.rw))?.run("SELECT 1")?;
    let baseline = router.memory_kib("VmHWM")?;
    for seed in (0..rounds).map(|round| first_seed.wrapping_add(round)) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut clients = CLIENTS;
        clients.shuffle(&mut rng);
        for (name, client) in clients {
            let context = format!("client `{name}`; repeat with QUORATE_SEED={seed}");
            let (client_seed, eof_packets) = (rng.random(), rng.random());
            let transcript = |address: &str| {
                let mut login = World::login(address);
                login.caps =
                    caps::MULTI_STATEMENTS | caps::LOCAL_FILES | if eof_packets { 0 } else { caps::DEPRECATE_EOF };
                client(&login, &mut StdRng::seed_from_u64(client_seed))
            };
            let expected = transcript(&address.to_string()).with_context(|| format!("plain server, {context}"))?;
            let actual = transcript(&router.rw).with_context(|| format!("router, {context}"))?;
            compare(&expected, &actual).with_context(|| context.clone())?;
            let growth = router.memory_kib("VmHWM")?.saturating_sub(baseline);
            ensure!(growth < GROWTH_MAX_KIB, "the router grew by {growth} KiB, {context}");
        }
    }
    Ok(())
}

fn compare(expected: &Transcript, actual: &Transcript) -> Result<()> {
    ensure!(!expected.is_empty(), "no reply was recorded");
    let show = |packet: &[u8]| {
        format!(
            "{} bytes: {}",
            packet.len(),
            packet[..packet.len().min(120)].escape_ascii()
        )
    };
    for (index, (expected, actual)) in expected.iter().zip(actual).enumerate() {
        ensure!(
            expected == actual,
            "packet {index}\n  plain:  {}\n  router: {}",
            show(expected),
            show(actual)
        );
    }
    ensure!(
        expected.len() == actual.len(),
        "{} packets instead of {}",
        actual.len(),
        expected.len()
    );
    Ok(())
}
