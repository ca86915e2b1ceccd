//! The port allocator.
//!
//! A process reserves a chunk of ports by binding an abstract Unix socket named after the chunk. The kernel releases the name
//! when the process ends, however it ends. Until then a port stays reserved even while its server is down. All ports are below
//! Linux's ephemeral range, so outgoing connections do not take them either.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, Result, bail, ensure};

/// Ports per reservation, and the size of the largest block.
const CHUNK: u16 = 100;
/// Contains no default port of the product, and none that `quorate lab up` picks by itself.
const PREFERRED: Range<u16> = 3_400..6_300;
/// For a process that runs a whole suite and uses up the preferred range.
const OVERFLOW: Range<u16> = 10_000..32_000;

static ALLOCATOR: Mutex<Allocator> = Mutex::new(Allocator::new());

struct Allocator {
    reservations: Vec<UnixDatagram>,
    /// The rest of the newest chunk.
    unused: Range<u16>,
}

impl Allocator {
    const fn new() -> Self {
        Self {
            reservations: Vec::new(),
            unused: 0..0,
        }
    }

    fn take(&mut self, host: &str, count: u16) -> Result<u16> {
        ensure!(
            (1..=CHUNK).contains(&count),
            "a block has 1 to {CHUNK} ports, not {count}"
        );
        loop {
            if self.unused.len() < usize::from(count) {
                self.reserve_chunk()?;
            }
            let first = self.unused.start;
            self.unused.start += count;
            match (first..first + count).try_for_each(|port| TcpListener::bind((host, port)).map(drop)) {
                Ok(()) => return Ok(first),
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                Err(error) => return Err(error).with_context(|| format!("cannot listen on {host}")),
            }
        }
    }

    fn reserve_chunk(&mut self) -> Result<()> {
        for first in chunks(PREFERRED).chain(chunks(OVERFLOW)) {
            let name = net::SocketAddr::from_abstract_name(format!("quorate-test-ports-{first}"))?;
            match UnixDatagram::bind_addr(&name) {
                Ok(reservation) => {
                    self.reservations.push(reservation);
                    self.unused = first..first + CHUNK;
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                Err(error) => return Err(error).context("cannot reserve ports"),
            }
        }
        bail!("all test ports in {PREFERRED:?} and {OVERFLOW:?} are reserved or in use")
    }
}

/// The first port of each chunk. The order depends on the pid, so a test rarely gets the ports of the one that just ended.
fn chunks(range: Range<u16>) -> impl Iterator<Item = u16> {
    let mut firsts: Vec<u16> = range.step_by(usize::from(CHUNK)).collect();
    let start = std::process::id() as usize % firsts.len();
    firsts.rotate_left(start);
    firsts.into_iter()
}

fn take(host: &str, count: u16) -> Result<u16> {
    let mut allocator = ALLOCATOR.lock().unwrap_or_else(PoisonError::into_inner);
    allocator.take(host, count)
}

/// A free port of `127.0.0.1`, reserved until this process ends.
pub fn free_port() -> Result<u16> {
    free_port_block(1)
}

/// As [`free_port`], with the host.
pub fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

/// As [`free_port`], for another loopback address.
pub fn free_port_at(host: &str) -> Result<u16> {
    take(host, 1)
}

/// The first of `count` (at most 100) consecutive free ports of `127.0.0.1`, for `quorate lab up --base-port`.
pub fn free_port_block(count: u16) -> Result<u16> {
    take("127.0.0.1", count)
}

#[cfg(test)]
mod unit {
    use std::collections::BTreeSet;

    use super::*;

    /// Allocators share nothing but the kernel's socket names, as two processes do.
    #[test]
    fn two_allocators_never_return_the_same_port() {
        let mut allocators = [Allocator::new(), Allocator::new()];
        let mut seen = BTreeSet::new();
        for count in [1, 60, 60, 1, CHUNK] {
            for allocator in &mut allocators {
                let first = allocator.take("127.0.0.1", count).unwrap();
                assert!((first..first + count).all(|port| seen.insert(port)));
            }
        }
    }

    #[test]
    fn a_port_in_use_is_skipped() {
        let mut allocator = Allocator::new();
        let first = allocator.take("127.0.0.1", 1).unwrap();
        let _listener = TcpListener::bind(("127.0.0.1", first)).unwrap();
        allocator.unused.start = first;
        assert_ne!(allocator.take("127.0.0.1", 1).unwrap(), first);
    }
}
