//! A DNS server on loopback for one lab. The lab's processes find it through a `resolv.conf` in their own mount namespace.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result};
use regex::Regex;

use super::Lab;

/// The length of a DNS header (RFC 1035, 4.1.1).
const HEADER: usize = 12;
/// How soon the server's thread notices that the lab is gone.
const POLL: Duration = Duration::from_millis(200);

/// Answers every name with one address, or drops all queries.
#[derive(Debug)]
pub struct Dns {
    listens: IpAddr,
    answer: Arc<Mutex<Option<Ipv4Addr>>>,
}

impl Dns {
    pub(super) fn start() -> Result<Self> {
        // `resolv.conf` cannot name a port, so concurrent labs differ by address.
        let socket = (1..=254).find_map(|nth| UdpSocket::bind((Ipv4Addr::new(127, 53, 0, nth), 53)).ok());
        let socket = socket.context("cannot bind port 53 on loopback: DNS faults need root")?;
        socket.set_read_timeout(Some(POLL))?;
        let dns = Self {
            listens: socket.local_addr()?.ip(),
            answer: Arc::new(Mutex::new(Some(Ipv4Addr::LOCALHOST))),
        };
        let answer = Arc::downgrade(&dns.answer);
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Some(answer) = answer.upgrade() {
                let Ok((length, client)) = socket.recv_from(&mut query) else {
                    continue;
                };
                let address = *answer.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(reply) = address.and_then(|address| reply(&query[..length], address)) {
                    // The client may have been killed.
                    let _ = socket.send_to(&reply, client);
                }
            }
        });
        Ok(dns)
    }

    /// Drops all queries, like a server on a lost machine.
    pub fn stop(&self) {
        *self.answer.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Answers with `address` from now on. The lab listens on [`Ipv4Addr::LOCALHOST`].
    pub fn answer(&self, address: Ipv4Addr) {
        *self.answer.lock().unwrap_or_else(PoisonError::into_inner) = Some(address);
    }

    /// The same program and arguments, in a private mount namespace that uses this server.
    pub(super) fn wrap(&self, command: &Command, resolv_conf: &Path) -> Result<Command> {
        fs::write(resolv_conf, format!("nameserver {}\n", self.listens))?;
        let script = r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#;
        let mut wrapped = Command::new("unshare");
        wrapped.args(["--mount", "--propagation", "private", "sh", "-c", script]);
        wrapped
            .arg(resolv_conf)
            .arg(command.get_program())
            .args(command.get_args());
        Ok(wrapped)
    }
}

/// One record for a question of type A, and none for other types.
fn reply(query: &[u8], address: Ipv4Addr) -> Option<Vec<u8>> {
    let name_length = query.get(HEADER..)?.iter().position(|byte| *byte == 0)? + 1;
    let question = query.get(HEADER..HEADER + name_length + 4)?;
    let is_a = question.ends_with(&[0, 1, 0, 1]);
    let flags_and_counts = [0x85, 0x80, 0, 1, 0, u8::from(is_a), 0, 0, 0, 0];
    let mut reply = [query.get(..2)?, &flags_and_counts, question].concat();
    if is_a {
        // A pointer to the question's name, type A, class IN, a TTL of 0, and four bytes of data.
        reply.extend([0xC0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
        reply.extend(address.octets());
    }
    Some(reply)
}

/// Replaces every address that supervisors, agents and routers dial with a name, and restarts them. Each port gets its own name, so
/// that dialling one peer reveals nothing about another.
pub(super) fn address_by_name(lab: &Lab) -> Result<()> {
    let info = lab.info()?;
    let dialled = Regex::new(r"(?m)^( *(?:-|(?:- )?address:|door:|raft:|link:|s\d:) )127\.0\.0\.1:(\d+)")?;
    let supervisors = info.supervisors.iter().map(|it| &it.id);
    let agents = info.mariadb.iter().map(|it| &it.id);
    let ids: Vec<_> = supervisors
        .chain(agents)
        .chain(info.routers.iter().map(|it| &it.id))
        .collect();
    for id in &ids {
        let path = lab.dir().join(format!("conf/{id}.yaml"));
        let (mut named, mut is_listener) = (String::new(), false);
        for line in fs::read_to_string(&path)?.split_inclusive('\n') {
            is_listener = line.starts_with("listen:") || (is_listener && line.starts_with(' '));
            let replacement = if is_listener {
                "$0"
            } else {
                "${1}p${2}.quorate.test:${2}"
            };
            named.push_str(&dialled.replace(line, replacement));
        }
        anyhow::ensure!(named.contains(".quorate.test"), "{id} dials no address: {named}");
        fs::write(path, named)?;
    }
    for id in ids {
        lab.must(&["lab", "restart", id])?;
        lab.wait_healthy(super::START_MAX)?;
    }
    Ok(())
}
