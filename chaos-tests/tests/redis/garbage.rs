//! Clients that send what is no RESP, beside others that share their connection to the master.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Masters, Router};

use crate::Case;
use crate::world::{ANSWER_MAX, World};

pub(crate) const CASES: &[Case] = &[("malformed_requests_disturb_nobody_else", malformed)];

const VALID: &[u8] = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nab\r\n";

/// The request with each of its bytes left out, and with each of some signs before each byte.
fn damaged() -> impl Iterator<Item = Vec<u8>> {
    (0..VALID.len()).flat_map(|at| {
        let (before, after) = VALID.split_at(at);
        let longer = b"\r\n0-*$".iter().map(move |sign| [before, &[*sign], after].concat());
        longer.chain([[before, &after[1..]].concat()])
    })
}

/// Scenario: Redis clients send malformed requests, and one requests a status line of 100 KB: the connection that they
/// share with others stays open and in sync.
fn malformed(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut master, mut other) = (masters.open(0)?, router.open()?);
    // The router opens a shared connection only for a command.
    other.must("SET counted 0", "OK")?;
    let shared = master.shared_connections()?;
    for (nth, request) in damaged().enumerate() {
        let mut client = TcpStream::connect(&router.store)?;
        client.set_read_timeout(Some(ANSWER_MAX))?;
        client.write_all(&request)?;
        client.shutdown(Shutdown::Write)?;
        // The router has read it all when it closes the connection; that may be a reset.
        let _ = client.read_to_end(&mut Vec::new());
        let counted = other.must("INCR counted", &(nth + 1).to_string());
        counted.with_context(|| format!("after `{}`", request.escape_ascii()))?;
    }
    other.must("EVAL return{ok=string.rep('x',100000)} 0", &"x".repeat(100_000))?;
    let now = master.clients(|_| true)?;
    ensure!(now.is_superset(&shared), "connections {shared:?} became {now:?}");
    Ok(())
}
