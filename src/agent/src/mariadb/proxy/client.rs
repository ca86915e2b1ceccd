//! Relays a client connection. The client cannot acknowledge commits, disable replication, or see OK before a replica
//! has its commit.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_api::clock::Clock;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::commands::{CommandScanner, Remainder};
use super::gate::ConnectionPermit;
use super::login::{forward_server_handshake, payload_len};
use super::login_policy::{Denied, LoginPolicy};
use super::pump::Buffer;
use super::reader::{Request, ServerReplies, serve};
use super::requests::SentCommand;
use crate::mariadb::durability::{Durability, REFUSAL, Replies};

/// Maximum size of a `COM_BINLOG_DUMP` packet, which holds a file name and a few numbers.
const REQUEST_MAX: usize = 4096;

/// Relays until either side closes, the permit is cancelled, or the lease expires. After that no data is forwarded,
/// even if it was already read, so an agent that was frozen cannot serve stale results.
pub(super) async fn relay(
    client: impl AsyncRead + AsyncWrite + Unpin,
    server: UnixStream,
    permit: &ConnectionPermit,
    login_policy: LoginPolicy,
    durability: &Durability,
) -> io::Result<()> {
    tokio::select! {
        biased;
        () = permit.cancel.cancelled() => Ok(()),
        ended = relay_session(client, server, permit, login_policy, durability) => ended,
    }
}

/// Why the proxy stopped forwarding commands.
enum Intercepted {
    Binlog(Request),
    Forbidden(Denied),
}

/// The state that both directions of a connection share.
struct Connection<'a> {
    durability: &'a Durability,
    replies: Mutex<Replies>,
    /// The client has requested the binlog.
    binlog_requested: AtomicBool,
}

impl Connection<'_> {
    fn replies(&self) -> MutexGuard<'_, Replies> {
        self.replies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers commands before the server receives their last byte.
    async fn register(&self, sent: &mut Vec<SentCommand>) -> io::Result<()> {
        if sent.is_empty() {
            return Ok(());
        }
        if sent.iter().any(|command| command.unlogged) {
            self.durability.unlogged.record().await?;
        }
        let since = self.durability.reply_barrier.start_position(Clock.now());
        let mut replies = self.replies();
        for command in sent.drain(..) {
            replies.expect(command.effect, command.sequence, since);
        }
        Ok(())
    }
}

async fn relay_session(
    client: impl AsyncRead + AsyncWrite + Unpin,
    server: UnixStream,
    permit: &ConnectionPermit,
    login_policy: LoginPolicy,
    durability: &Durability,
) -> io::Result<()> {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_server, mut to_server) = server.into_split();
    forward_server_handshake(&mut from_server, &mut to_client).await?;
    let connection = Connection {
        durability,
        replies: Mutex::default(),
        binlog_requested: AtomicBool::new(false),
    };
    let (intercepted, unread_replies) = {
        let mut command_loop = std::pin::pin!(forward_commands(
            &mut from_client,
            &mut to_server,
            permit,
            &connection,
            login_policy
        ));
        let mut reply_loop = std::pin::pin!(forward_replies(&mut from_server, &mut to_client, permit, &connection));
        tokio::select! {
            biased;
            intercepted = &mut command_loop => match intercepted? {
                Some(Intercepted::Binlog(request)) => (Some(Intercepted::Binlog(request)), reply_loop.await?),
                other => (other, None),
            },
            unread_replies = &mut reply_loop => match unread_replies? {
                Some(unread_replies) => (command_loop.await?, Some(unread_replies)),
                None => (None, None),
            },
        }
    };
    let (request, bytes) = match (intercepted, unread_replies) {
        (Some(Intercepted::Binlog(request)), Some(unread_replies)) => (request, unread_replies),
        (Some(Intercepted::Forbidden(denied)), _) => {
            permit.log_denial(&denied.why);
            to_client.write_all(&denied.packet()).await?;
            return to_client.shutdown().await;
        }
        // A clean TLS shutdown shows the client that the server closed the session, not the network. It is not sent
        // once the lease has expired.
        (None, None) if permit.is_valid() => return to_client.shutdown().await,
        (Some(Intercepted::Binlog(_)), None) | (None, _) => return Ok(()),
    };
    let client = (&mut from_client, &mut to_client);
    let server = ServerReplies {
        from: &mut from_server,
        bytes,
        buffer: Buffer::new(),
        barrier: &durability.reply_barrier,
    };
    serve(client, &request, server, &mut to_server, permit).await
}

/// Forwards commands to the server until the connection ends, a command is denied, or the client requests the binlog. A
/// binlog request is withheld, and the proxy's own statements are sent in its place.
async fn forward_commands(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    permit: &ConnectionPermit,
    connection: &Connection<'_>,
    login_policy: LoginPolicy,
) -> io::Result<Option<Intercepted>> {
    let mut commands = CommandScanner::new(login_policy);
    commands.requests.allow_unlogged = connection.durability.unlogged.allowed;
    let mut outdated = None;
    let mut buffer = Buffer::new();
    loop {
        let bytes = buffer.read_append(from).await?;
        if bytes.is_empty() || !permit.allows_command() {
            return Ok(None);
        }
        commands.requests.no_backslash_escapes = connection.replies().no_backslash_escapes;
        let mut at = 0;
        loop {
            let scanned = commands.scan(&mut bytes[at..]);
            if commands.outdated_router && outdated.is_none() {
                outdated = permit.track_outdated();
            }
            connection.register(&mut commands.requests.sent).await?;
            to.write_all(&bytes[at..at + scanned.forward_len]).await?;
            at += scanned.forward_len;
            match scanned.rest {
                Remainder::Incomplete => break,
                Remainder::Replaced { len, by } => {
                    permit.log_denial(REFUSAL);
                    to.write_all(&by).await?;
                    at += len;
                }
                Remainder::Denied(denied) => return Ok(Some(Intercepted::Forbidden(denied))),
                Remainder::Dump => {
                    let request = Request::new(read_whole_packet(bytes[at..].to_vec(), from).await?);
                    // Set the flag first, so that `forward_replies` sees it before any reply to these statements.
                    connection.binlog_requested.store(true, Ordering::Release);
                    to.write_all(&request.statements()).await?;
                    return Ok(Some(Intercepted::Binlog(request)));
                }
            }
        }
        buffer.keep_from(at);
    }
}

async fn read_whole_packet(mut packet: Vec<u8>, from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let end = 4 + payload_len(&packet);
    if end > REQUEST_MAX {
        return Err(io::Error::other("a request for the binlog that is too long"));
    }
    let mut buffer = Buffer::new();
    while packet.len() < end {
        let chunk = buffer.read(from).await?;
        if chunk.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        packet.extend_from_slice(chunk);
    }
    packet.truncate(end);
    Ok(packet)
}

/// Forwards replies to the client, each once the reply barrier releases it. After a binlog request, returns the next
/// bytes instead, because they may be replies to the proxy's own statements.
async fn forward_replies(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    permit: &ConnectionPermit,
    connection: &Connection<'_>,
) -> io::Result<Option<Vec<u8>>> {
    let Durability {
        reply_barrier,
        unlogged,
    } = connection.durability;
    let mut buffer = Buffer::new();
    loop {
        let bytes = buffer.read(from).await?;
        let binlog_requested = connection.binlog_requested.load(Ordering::Acquire);
        let release = connection.replies().inspect(bytes);
        if let Some(since) = release.since.filter(|_| !binlog_requested) {
            reply_barrier.wait(since, release.last_gtid).await;
        }
        if release.binlog_disabled_at.is_some() {
            unlogged.record().await?;
        }
        if bytes.is_empty() || !permit.is_valid() {
            return Ok(None);
        }
        if binlog_requested {
            return Ok(Some(bytes.to_vec()));
        }
        if let Some(at) = release.binlog_disabled_at.filter(|_| !unlogged.allowed) {
            // A stored procedure or dynamic SQL disabled the binlog. Closing the session prevents further unlogged
            // writes.
            permit.log_denial(REFUSAL);
            to.write_all(&[&bytes[..at], &Denied::unlogged(0).packet()].concat())
                .await?;
            return Ok(None);
        }
        to.write_all(bytes).await?;
        to.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use std::alloc::System;
    use std::sync::Arc;

    use quorate_api::link::LoginAs;
    use quorate_mariadb::Layout;
    use quorate_model::mariadb::{Admission, ProxyState};
    use quorate_model::{Epoch, Finding, Moment, Severity};
    use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
    use tokio::io::AsyncReadExt as _;

    use super::super::gate::{AdmissionGate, ConnectionKind};
    use super::*;
    use crate::mariadb::machine::ProxyPolicy;

    #[global_allocator]
    static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

    /// The maximum number of measurements. Other tests allocate meanwhile, so one without an allocation is enough.
    const COUNTS_MAX: u32 = 5_000;
    /// The number of commands in one measurement.
    const COMMANDS: u32 = 10;

    /// Sends `bytes` in two pieces at one end, and reads them at the other into `read`.
    async fn send_through(from: &mut UnixStream, to: &mut UnixStream, bytes: &[u8], cut: usize, read: &mut [u8]) {
        from.write_all(&bytes[..cut]).await.unwrap();
        tokio::task::yield_now().await;
        from.write_all(&bytes[cut..]).await.unwrap();
        let read = &mut read[..bytes.len()];
        to.read_exact(read).await.unwrap();
        assert!(read == bytes);
    }

    async fn exchange_commands(mut client: UnixStream, mut server: UnixStream) {
        let mut read = vec![0; 64 * 1024];
        send_through(&mut server, &mut client, b"\x01\0\0\0\x09", 5, &mut read).await;
        send_through(&mut client, &mut server, b"\x04\0\0\x01\0\0\0\0", 8, &mut read).await;
        let short = b"\x09\0\0\0\x03SELECT 1";
        let mut long = vec![b' '; 4 + 40_000];
        long[..5].copy_from_slice(&[0x40, 0x9c, 0, 0, 3]);
        for _ in 0..COUNTS_MAX {
            let region = Region::new(ALLOCATOR);
            for _ in 0..COMMANDS {
                for (bytes, cut) in [(short.as_slice(), 2), (long.as_slice(), 4), (short.as_slice(), 13)] {
                    send_through(&mut client, &mut server, bytes, cut, &mut read).await;
                    send_through(&mut server, &mut client, bytes, cut, &mut read).await;
                }
            }
            let change = region.change();
            if change.allocations + change.reallocations == 0 {
                return;
            }
        }
        panic!("the proxy allocates for each command");
    }

    #[tokio::test]
    async fn commands_and_replies_pass_without_an_allocation() {
        let gate = AdmissionGate::new(1, Arc::default());
        let epoch = Epoch(1);
        gate.apply(ProxyPolicy {
            state: ProxyState::Open { epoch },
            ..ProxyPolicy::closed()
        });
        gate.set_lease_deadline(Moment::from_micros(u64::MAX));
        let guest = ConnectionKind::Client {
            router: None,
            write: true,
            epoch,
        };
        let permit = gate.admit(guest, None).unwrap();
        let durability = Durability::new(&Layout::below("unused"), false);
        let (client, outside) = UnixStream::pair().unwrap();
        let (inside, server) = UnixStream::pair().unwrap();
        tokio::select! {
            () = exchange_commands(client, server) => {}
            ended = relay(outside, inside, &permit, LoginPolicy::DIRECT, &durability) => panic!("{ended:?}"),
        }
    }

    /// The finding after router r1 has relayed a login as `user`.
    async fn finding_after_login(login: Option<&LoginAs>, user: &str) -> Option<Finding> {
        let gate = AdmissionGate::new(1, Arc::default());
        let epoch = Epoch(1);
        gate.apply(ProxyPolicy {
            state: ProxyState::Open { epoch },
            admitted: Admission::Any,
            ..ProxyPolicy::closed()
        });
        gate.set_lease_deadline(Moment::from_micros(u64::MAX));
        let guest = ConnectionKind::Client {
            router: Some("r1".into()),
            write: true,
            epoch,
        };
        let permit = gate.admit(guest, None).unwrap();
        let durability = Durability::new(&Layout::below("unused"), false);
        let (mut client, outside) = UnixStream::pair().unwrap();
        let (inside, mut server) = UnixStream::pair().unwrap();
        let mut packet = vec![u8::try_from(32 + user.len() + 1).unwrap(), 0, 0, 1, 0, 2];
        packet.resize(4 + 32, 0);
        packet.extend(user.bytes().chain([0]));
        let log_in = async {
            let mut read = [0; 128];
            send_through(&mut server, &mut client, b"\x01\0\0\0\x09", 5, &mut read).await;
            send_through(&mut client, &mut server, &packet, 8, &mut read).await;
            gate.outdated_routers_finding()
        };
        tokio::select! {
            finding = log_in => finding,
            ended = relay(outside, inside, &permit, LoginPolicy::of(login), &durability) => panic!("{ended:?}"),
        }
    }

    #[tokio::test]
    async fn only_a_router_that_reads_password_hashes_is_reported_as_outdated() {
        let finding = finding_after_login(None, "quorate_router").await.unwrap();
        assert_eq!(finding.code.as_str(), "router.outdated");
        assert_eq!(finding.severity, Severity::Critical);
        assert!(finding.problem.contains("router r1"), "{finding:?}");
        assert!(finding.remedy.contains("upgrade"), "{finding:?}");
        assert_eq!(finding_after_login(None, "app").await, None);
        let current = finding_after_login(Some(&LoginAs::Router), "quorate_router");
        assert_eq!(current.await, None);
    }
}
