//! A relay before each server's cluster bus, which drops the packets between chosen pairs.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::spawn;

/// Where a packet has its sender's name.
const SENDER: Range<usize> = 40..80;

type Cuts = Mutex<BTreeSet<[String; 2]>>;

/// The relays of one cluster. They end with it.
#[derive(Debug, Default)]
pub(super) struct Bus {
    cuts: Arc<Cuts>,
    listeners: Vec<SocketAddr>,
}

impl Bus {
    /// Starts a relay to the bus of the server `id`, and returns its port.
    pub(super) fn relay(&mut self, id: &str, host: &str, port: u16) -> io::Result<u16> {
        let listener = TcpListener::bind((host, 0))?;
        let address = listener.local_addr()?;
        let (id, cuts) = (id.to_owned(), Arc::downgrade(&self.cuts));
        spawn(move || {
            for dialler in listener.incoming().flatten().take_while(|_| cuts.strong_count() > 0) {
                if let Ok(server) = TcpStream::connect((address.ip(), port)) {
                    let (id, cuts) = (id.clone(), cuts.clone());
                    spawn(move || connect(&dialler, &server, id, &cuts));
                }
            }
        });
        self.listeners.push(address);
        Ok(address.port())
    }

    /// Drops all packets between two servers.
    pub(super) fn cut(&self, one: &str, other: &str) {
        locked(&self.cuts).extend([[one, other], [other, one]].map(|pair| pair.map(str::to_owned)));
    }

    /// Ends all cuts.
    pub(super) fn heal(&self) {
        locked(&self.cuts).clear();
    }
}

impl Drop for Bus {
    fn drop(&mut self) {
        self.cuts = Arc::default();
        for listener in &self.listeners {
            // Wakes its thread, which ends then.
            let _ = TcpStream::connect(listener);
        }
    }
}

fn locked(cuts: &Cuts) -> MutexGuard<'_, BTreeSet<[String; 2]>> {
    cuts.lock().unwrap_or_else(PoisonError::into_inner)
}

fn connect(dialler: &TcpStream, server: &TcpStream, id: String, cuts: &Weak<Cuts>) -> io::Result<()> {
    let first = packet(dialler)?;
    let pair = [
        String::from_utf8_lossy(first.get(SENDER).unwrap_or_default()).into_owned(),
        id,
    ];
    let pass = |packet: &[u8], mut to: &TcpStream| match cuts.upgrade() {
        Some(cuts) if locked(&cuts).contains(&pair) => Ok(()),
        _ => to.write_all(packet),
    };
    let carry = |from: &TcpStream, to: &TcpStream| {
        while packet(from).and_then(|packet| pass(&packet, to)).is_ok() {}
        to.shutdown(Shutdown::Both)
    };
    pass(&first, server)?;
    std::thread::scope(|scope| {
        scope.spawn(|| carry(server, dialler));
        carry(dialler, server)
    })
}

/// Four bytes of signature, four of the whole length, and the rest.
fn packet(mut from: &TcpStream) -> io::Result<Vec<u8>> {
    let mut head = [0; 8];
    from.read_exact(&mut head)?;
    let [_, _, _, _, length @ ..] = head;
    let mut packet = head.to_vec();
    from.take(u64::from(u32::from_be_bytes(length)).saturating_sub(8))
        .read_to_end(&mut packet)?;
    Ok(packet)
}
