//! Differential test of sizes and pacing: seeded clients must receive the same bytes from the router as from one plain server.
//!
//! Clients run concurrently, on their own keys, so that each shares its server connections with others that stall or disconnect.
//! Socket timeouts check progress. `QUORATE_SEED` sets the seed.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router, until};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::buffers::{check_memory, peak_mib};
use crate::cases;
use crate::world::{ANSWER_MAX, Alone};

pub(crate) const CASES: &[cases::Alone] = &[("random_sizes_and_pacing_match_one_server", compare_all)];

/// Sizes at which the router changes buffers or strategy.
const BOUNDARIES: [usize; 7] = [0, 1024, 12 << 10, 16 << 10, 32 << 10, 64 << 10, 256 << 10];
/// Bytes of requests in a long pipeline: more than the socket buffers hold.
const LONG: usize = 24 << 20;
const SHORT: usize = 2 << 20;
/// `k` is a key of any slot, `t` and `l` are keys of one slot, and `v` is a value.
const BLOCKS: [&str; 10] = [
    "SET k v|GET k",
    "SET k v GET",
    "GET k|STRLEN k",
    "MSET k v k v|MGET k k k",
    "ECHO v",
    "DEL k k",
    "MULTI|SET t v|GET t|EXEC",
    "RPUSH l v v|LRANGE l 0 -1|DEL l",
    "RPUSH l v|BLPOP l 0",
    "EVAL return{ARGV[1],ARGV[1]} 1 k v",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Client {
    /// Writes everything before it reads.
    Batch,
    /// Reads while it writes.
    Duplex,
    /// Disconnects in the middle of a request, with replies unread.
    Disconnecting,
    /// Cancels a blocking command by disconnecting.
    Cancelling,
    Subscriber,
}

/// The random choices of one client.
struct Script {
    rng: StdRng,
    id: u64,
}

impl Script {
    fn new(id: u64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(id),
            id,
        }
    }

    /// Near a boundary, with or without the protocol's framing.
    fn size(&mut self) -> usize {
        let boundary = BOUNDARIES[self.rng.random_range(0..BOUNDARIES.len())];
        (boundary + 2).abs_diff(self.rng.random_range(0..72))
    }

    fn encode(&mut self, block: &str) -> Vec<u8> {
        let mut pipeline = redis::pipe();
        for template in block.split('|') {
            let mut command = redis::Cmd::new();
            for word in template.split(' ') {
                match word {
                    "k" => command.arg(format!("{}:{}", self.id, self.rng.random_range(0..6))),
                    "t" | "l" => command.arg(format!("{{{}}}{word}", self.id)),
                    "v" => {
                        let size = self.size();
                        command.arg(&self.rng.random::<[u8; 31]>().repeat(size / 31 + 1)[..size])
                    }
                    word => command.arg(word),
                };
            }
            pipeline.add_command(command);
        }
        pipeline.get_packed_pipeline()
    }

    /// Random `blocks` of at least `bytes`, with bursts of `small` in between.
    fn requests(&mut self, blocks: &[&str], small: &str, bytes: usize) -> Vec<u8> {
        let mut requests = Vec::new();
        while requests.len() < bytes {
            let block = blocks[self.rng.random_range(0..blocks.len())];
            requests.extend(self.encode(block));
            if self.rng.random_ratio(1, 30) {
                requests.extend(self.encode(small).repeat(self.rng.random_range(1..1500)));
            }
        }
        requests
    }

    /// Sometimes pauses, and returns the size of the next read or write.
    fn pace(&mut self) -> usize {
        if self.rng.random_ratio(1, 50) {
            sleep(Duration::from_millis(self.rng.random_range(1..30)));
        }
        self.size().max(1)
    }

    fn write(&mut self, mut stream: &TcpStream, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            let (chunk, rest) = bytes.split_at(self.pace().min(bytes.len()));
            stream.write_all(chunk).context("no progress in writing")?;
            bytes = rest;
        }
        Ok(())
    }

    fn read_until(&mut self, mut stream: &TcpStream, end: &str) -> Result<Vec<u8>> {
        let mut received = Vec::new();
        while !received.ends_with(end.as_bytes()) {
            let mut chunk = vec![0; self.pace()];
            let length = stream.read(&mut chunk).context("no progress in reading")?;
            ensure!(length > 0, "disconnected after {} bytes", received.len());
            received.extend_from_slice(&chunk[..length]);
        }
        Ok(received)
    }
}

fn connect(address: &str) -> Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(ANSWER_MAX))?;
    stream.set_write_timeout(Some(ANSWER_MAX))?;
    Ok(stream)
}

/// Runs one client and returns what it received.
fn run(address: &str, client: Client, protocol: u8, id: u64) -> Result<Vec<u8>> {
    const END: &str = "the-end\r\n";
    // The number of reads depends on timing, so the reader has its own generator.
    let (mut script, mut reader) = (Script::new(id), Script::new(!id));
    let stream = connect(address)?;
    let hello = script.encode(&format!("HELLO {protocol}|ECHO the-end"));
    script.write(&stream, &hello)?;
    reader.read_until(&stream, END)?;
    if client == Client::Subscriber {
        let subscribe = script.encode("SUBSCRIBE t");
        script.write(&stream, &subscribe)?;
        let (mut received, publisher) = (reader.read_until(&stream, ":1\r\n")?, connect(address)?);
        for bytes in [1, 1, SHORT, 1, 3 * SHORT, 1] {
            let burst = [
                script.requests(&["PUBLISH t v"], "PUBLISH t 1", bytes),
                script.encode("PUBLISH t the-end"),
            ];
            script.write(&publisher, &burst.concat())?;
            received.extend(reader.read_until(&stream, END)?);
        }
        return Ok(received);
    }
    let mut requests = script.requests(&BLOCKS, "EXISTS k", if client == Client::Batch { LONG } else { SHORT });
    requests.extend(script.encode("ECHO the-end"));
    match client {
        Client::Duplex => {
            return scope(|scope| {
                let writer = scope.spawn(|| script.write(&stream, &requests));
                let received = reader.read_until(&stream, END);
                writer.join().map_err(|_| anyhow!("the writer panicked"))?.and(received)
            });
        }
        Client::Cancelling => requests.extend(script.encode("BLPOP l 0")),
        Client::Batch | Client::Disconnecting | Client::Subscriber => {}
    }
    script.write(&stream, &requests)?;
    let received = reader.read_until(&stream, END)?;
    if client == Client::Disconnecting {
        requests.truncate(script.rng.random_range(1..requests.len()));
        script.write(&stream, &requests)?;
    }
    Ok(received)
}

fn compare([plain, router]: [&str; 2], client: Client, protocol: u8, id: u64) -> Result<()> {
    let expected = run(plain, client, protocol, id).context("on the plain server")?;
    let found = run(router, client, protocol, id)?;
    ensure!(
        found == expected,
        "received {} bytes instead of {}; the first {} are equal",
        found.len(),
        expected.len(),
        found.iter().zip(&expected).take_while(|(a, b)| a == b).count()
    );
    Ok(())
}

/// Scenario: Redis clients send values around buffer boundaries in bursts and long pipelines, pause, cancel and disconnect. They receive what one server sends, and the router's memory is bounded.
fn compare_all() -> Result<()> {
    let seed = std::env::var("QUORATE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let mut rng = StdRng::seed_from_u64(seed);
    let (plain, masters) = (Alone::start(&["--bind", "127.0.0.1"])?, Masters::start(3, &[])?);
    until("the plain server", || {
        Ok(Connection::open(&plain.address)?.call("PING")? == "PONG")
    })?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (addresses, before) = ([&*plain.address, &*router.store], peak_mib(&router)?);
    for protocol in [2, 3] {
        let clients = [
            Client::Batch,
            Client::Duplex,
            Client::Disconnecting,
            Client::Cancelling,
            Client::Subscriber,
        ];
        scope(|scope| {
            let threads = clients.map(|client| {
                let id = rng.random();
                (client, scope.spawn(move || compare(addresses, client, protocol, id)))
            });
            threads.into_iter().try_for_each(|(client, thread)| {
                let result = thread.join().map_err(|_| anyhow!("a client panicked"))?;
                result.with_context(|| {
                    format!("{client:?}, RESP{protocol}; repeat with `make verify TEST=random_sizes SEED={seed}`")
                })
            })
        })?;
    }
    until("the end of all sessions", || Ok(router.metric("redis_clients")? == 0))?;
    for nth in 0..masters.addresses.len() {
        let mut master = masters.open(nth)?;
        until("no blocked client", || {
            Ok(master.field("INFO clients", "blocked_clients")? == "0")
        })?;
    }
    check_memory(&router, before, 96)
}
