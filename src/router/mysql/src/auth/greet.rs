//! The server side of the handshake with a client: greeting, TLS and authentication.
//!
//! The MariaDB server has the final verdict. After this handshake the session logs in as the client and forwards the
//! server's OK or ERR with the next sequence number, so locked accounts, missing databases and connection limits give
//! the same errors as without a router.

use quorate_api::login::native::{self, Scramble};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;

use super::accounts::Unread;
use super::change::Change;
use super::flags::{CONNECT_ATTRS, CONNECT_WITH_DB, PHASE, PLUGIN_AUTH_LENENC, SECURE_CONNECTION, SSL};
use super::front::Front;
use super::hello::Hello;
use super::identify::{Claim, Verdict, identify, scramble};
use super::login::Login;
use super::names;
use super::packet::{PHASE_MAX, PacketError, Packets};
use super::patience::{GreetError, Patience};
use super::peer::Peer;
use super::response::{self, Response};
use super::server_error::ServerError;
use super::stream::ClientStream;

/// SERVER_STATUS_AUTOCOMMIT.
const AUTOCOMMIT: u16 = 2;

/// The sequence number that a client expects after its handshake response.
const BEHIND_ANSWER: u8 = 2;

/// An authenticated client that waits for an OK or ERR packet.
#[derive(Debug)]
pub(crate) struct Greeted<S> {
    pub(crate) stream: ClientStream<S>,
    pub(crate) login: Login,
    /// The sequence number that the client expects next.
    pub(crate) sequence: u8,
    /// The scramble for the client's next COM_CHANGE_USER.
    pub(crate) scramble: Scramble,
}

/// Greets and authenticates a client. If `stopping` is cancelled before its handshake response, the client is refused.
pub(crate) async fn greet<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    front: &Front,
    peer: &Peer,
    stopping: &CancellationToken,
) -> Result<Greeted<S>, GreetError> {
    let mut patience = Patience::new(front.handshake());
    let known = stopping.run_until_cancelled(front.accounts.any(front.patience()));
    let version = match known.await {
        Some(Ok(snapshot)) => snapshot.version.clone(),
        Some(Err(unread)) => {
            farewell(&mut stream, 0, &unavailable(&unread), &mut patience).await;
            return Err(unread.into());
        }
        None => {
            farewell(&mut stream, 0, &stops(), &mut patience).await;
            return Err(GreetError::Stopping);
        }
    };
    let hello = Hello {
        version,
        connection: peer.connection,
        scramble: scramble(),
        capabilities: offered(front),
        collation: front.collation,
        status: AUTOCOMMIT,
        plugin: native::PLUGIN.to_owned(),
    };
    let mut packets = Packets::new(&mut stream, 0);
    patience.spend(packets.write(&hello.packet())).await?;
    let Some(answer) = stopping
        .run_until_cancelled(patience.spend(packets.read(PHASE_MAX)))
        .await
    else {
        farewell(&mut stream, BEHIND_ANSWER, &stops(), &mut patience).await;
        return Err(GreetError::Stopping);
    };
    let mut packet = answer?;
    let mut next = packets.next();
    let mut stream = match &front.tls {
        Some(tls) if response::asks_for_tls(&packet) => {
            let acceptor = tls.acceptor();
            let accepted = async { acceptor.accept(stream).await.map_err(GreetError::Tls) };
            let mut stream = ClientStream::Tls(Box::new(patience.spend(accepted).await?));
            let mut packets = Packets::new(&mut stream, next);
            packet = patience.spend(packets.read(PHASE_MAX)).await?;
            next = packets.next();
            stream
        }
        Some(_) | None => ClientStream::Plain(stream),
    };
    let asked = receive(&mut stream, front, peer, (&packet, next), &hello, &mut patience).await;
    match asked {
        Ok((login, sequence)) => Ok(Greeted {
            stream,
            login,
            sequence,
            scramble: hello.scramble,
        }),
        Err((error, sequence)) => {
            match &error {
                GreetError::Refused(refusal) => farewell(&mut stream, sequence, refusal, &mut patience).await,
                GreetError::Unread(unread) => {
                    farewell(&mut stream, sequence, &unavailable(unread), &mut patience).await;
                }
                GreetError::Gone(_) | GreetError::TooSlow(_) | GreetError::Tls(_) | GreetError::Stopping => {}
            }
            Err(error)
        }
    }
}

/// Checks the handshake response. An error comes with the sequence number for its ERR packet.
async fn receive<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut ClientStream<S>,
    front: &Front,
    peer: &Peer,
    (packet, next): (&[u8], u8),
    hello: &Hello,
    patience: &mut Patience,
) -> Result<(Login, u8), (GreetError, u8)> {
    let refuse = |refusal| (GreetError::Refused(refusal), next);
    let response = Response::parse(packet).ok_or_else(|| refuse(bad_handshake()))?;
    let tls = stream.is_tls();
    if !tls && front.tls.as_ref().is_some_and(|tls| tls.required()) {
        return Err(refuse(insecure()));
    }
    if response.capabilities & SECURE_CONNECTION == 0 {
        return Err(refuse(too_old()));
    }
    let user = names::user(response.user, response.collation);
    let claim = Claim {
        user: &user,
        collation: response.collation,
        plugin: response.plugin,
        answer: response.answer,
        scramble: &hello.scramble,
        peer,
        tls,
    };
    let mut packets = Packets::new(stream, next);
    let verdict = identify(&mut packets, front, &claim, patience).await;
    let sequence = packets.next();
    let secret = settle(verdict, sequence)?;
    let login = Login {
        user,
        database: response.database.map(|name| names::decode(name, response.collation)),
        capabilities: response.capabilities & hello.capabilities,
        collation: response.collation,
        attributes: response.attributes.to_vec(),
        max_packet: response.max_packet,
        secret,
    };
    Ok((login, sequence))
}

/// Handles a client's COM_CHANGE_USER on a session logged in as `before`. Returns the new login and the sequence number
/// that the client expects. A refused client is sent the error and keeps its session, as on a server.
pub(crate) async fn change<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut ClientStream<S>,
    front: &Front,
    peer: &Peer,
    packet: &[u8],
    before: &Login,
    scramble: &Scramble,
) -> Result<(Login, u8), GreetError> {
    let mut patience = Patience::new(front.handshake());
    let tls = stream.is_tls();
    let mut packets = Packets::new(stream, 1);
    let Some(change) = Change::parse(packet, before.capabilities | PHASE) else {
        let refusal = bad_handshake();
        patience.spend(packets.write(&refusal.packet())).await?;
        return Err(GreetError::Refused(refusal));
    };
    let collation = change
        .collation
        .and_then(|it| u8::try_from(it).ok())
        .unwrap_or(before.collation);
    let user = names::decode(change.user, collation);
    let claim = Claim {
        user: &user,
        collation,
        plugin: change.plugin,
        answer: change.answer,
        scramble,
        peer,
        tls,
    };
    let verdict = identify(&mut packets, front, &claim, &mut patience).await;
    let sequence = packets.next();
    let secret = match settle(verdict, sequence) {
        Ok(secret) => secret,
        Err((error, _)) => {
            let refusal = match &error {
                GreetError::Refused(refusal) => refusal.clone(),
                GreetError::Unread(unread) => unavailable(unread),
                GreetError::Gone(_) | GreetError::TooSlow(_) | GreetError::Tls(_) | GreetError::Stopping => {
                    return Err(error);
                }
            };
            patience.spend(packets.write(&refusal.packet())).await?;
            return Err(error);
        }
    };
    let login = Login {
        user,
        database: change.database.map(|name| names::decode(name, collation)),
        capabilities: before.capabilities,
        collation,
        attributes: change.attributes.to_vec(),
        max_packet: before.max_packet,
        secret,
    };
    Ok((login, sequence))
}

fn settle(verdict: Result<Verdict, GreetError>, sequence: u8) -> Result<super::secret::Secret, (GreetError, u8)> {
    match verdict {
        Ok(Verdict::Known(secret)) => Ok(secret),
        Ok(Verdict::Refused(refusal)) => Err((GreetError::Refused(refusal), sequence)),
        Err(error) => Err((error, sequence)),
    }
}

fn offered(front: &Front) -> u64 {
    let tls = if front.tls.is_some() { SSL } else { 0 };
    front.offered & !SSL | tls | PHASE | PLUGIN_AUTH_LENENC | CONNECT_ATTRS | CONNECT_WITH_DB
}

/// Sends the error and closes the connection. Failures are ignored, since the client may have left.
async fn farewell<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    sequence: u8,
    refusal: &ServerError,
    patience: &mut Patience,
) {
    let told = patience
        .spend(Packets::new(stream, sequence).write(&refusal.packet()))
        .await;
    if told.is_ok() {
        let closed = async { stream.shutdown().await.map_err(PacketError::Io) };
        let _ = patience.spend(closed).await;
    }
}

fn bad_handshake() -> ServerError {
    ServerError::new(1043, *b"08S01", "Bad handshake")
}

fn too_old() -> ServerError {
    let text = "Client does not support authentication protocol requested by server; consider upgrading MariaDB client";
    ServerError::new(1251, *b"08004", text)
}

fn insecure() -> ServerError {
    let text = "Connections using insecure transport are prohibited by the router (`client_tls.required`); use TLS";
    ServerError::new(3159, *b"08004", text)
}

/// ER_SERVER_SHUTDOWN, for clients that connect while the router shuts down.
fn stops() -> ServerError {
    ServerError::new(
        1053,
        *b"08S01",
        "quorate router: this router is being stopped; connect again",
    )
}

/// ER_SERVER_SHUTDOWN, which drivers and pools retry.
fn unavailable(unread: &Unread) -> ServerError {
    ServerError::new(1053, *b"08S01", format!("quorate router: {unread}"))
}
