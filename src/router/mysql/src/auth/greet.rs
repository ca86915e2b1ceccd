//! The server side of the handshake with a client: greeting, TLS and authentication.
//!
//! The MariaDB server makes the final decision. After this handshake the session logs in as the client and forwards the
//! server's OK or ERR with the next sequence number, so locked accounts, missing databases and connection limits give
//! the same errors as without a router.

use quorate_api::login::native::{self, Scramble};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;

use super::accounts::AccountsUnavailable;
use super::change::ChangeUser;
use super::context::HandshakeContext;
use super::flags::{CONNECT_ATTRS, CONNECT_WITH_DB, PLUGIN_AUTH_LENENC, REQUIRED_FLAGS, SECURE_CONNECTION, SSL};
use super::handshake_budget::{ClientHandshakeError, HandshakeBudget};
use super::hello::ServerGreeting;
use super::identify::{AuthResult, PresentedCredentials, authenticate, scramble};
use super::login::Login;
use super::names;
use super::packet::{HANDSHAKE_PACKET_MAX, PacketError, Packets};
use super::peer::Peer;
use super::response::{self, Response};
use super::server_error::ServerError;
use super::stream::ClientStream;

/// SERVER_STATUS_AUTOCOMMIT.
const AUTOCOMMIT: u16 = 2;

/// The sequence number that a client expects after its handshake response.
const SEQUENCE_AFTER_RESPONSE: u8 = 2;

/// An authenticated client that waits for an OK or ERR packet.
#[derive(Debug)]
pub(crate) struct AuthenticatedClient<S> {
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
    context: &HandshakeContext,
    peer: &Peer,
    stopping: &CancellationToken,
) -> Result<AuthenticatedClient<S>, ClientHandshakeError> {
    let mut budget = HandshakeBudget::new(context.handshake_timeout());
    let known = stopping.run_until_cancelled(context.accounts.latest(context.lookup_timeout()));
    let version = match known.await {
        Some(Ok(snapshot)) => snapshot.version.clone(),
        Some(Err(cause)) => {
            refuse_and_close(&mut stream, 0, &unavailable(&cause), &mut budget).await;
            return Err(cause.into());
        }
        None => {
            refuse_and_close(&mut stream, 0, &shutting_down(), &mut budget).await;
            return Err(ClientHandshakeError::Stopping);
        }
    };
    let hello = ServerGreeting {
        version,
        connection_id: peer.connection_id,
        scramble: scramble(),
        capabilities: offered_capabilities(context),
        collation: context.collation,
        status: AUTOCOMMIT,
        plugin: native::PLUGIN.to_owned(),
    };
    let mut packets = Packets::new(&mut stream, 0);
    budget.spend(packets.write(&hello.packet())).await?;
    let Some(auth_response) = stopping
        .run_until_cancelled(budget.spend(packets.read(HANDSHAKE_PACKET_MAX)))
        .await
    else {
        refuse_and_close(&mut stream, SEQUENCE_AFTER_RESPONSE, &shutting_down(), &mut budget).await;
        return Err(ClientHandshakeError::Stopping);
    };
    let mut packet = auth_response?;
    let mut next = packets.next();
    let mut stream = match &context.tls {
        Some(tls) if response::is_tls_request(&packet) => {
            let acceptor = tls.acceptor();
            let accepted = async { acceptor.accept(stream).await.map_err(ClientHandshakeError::Tls) };
            let mut stream = ClientStream::Tls(Box::new(budget.spend(accepted).await?));
            let mut packets = Packets::new(&mut stream, next);
            packet = budget.spend(packets.read(HANDSHAKE_PACKET_MAX)).await?;
            next = packets.next();
            stream
        }
        Some(_) | None => ClientStream::Plain(stream),
    };
    match receive(&mut stream, context, peer, (&packet, next), &hello, &mut budget).await {
        Ok((login, sequence)) => Ok(AuthenticatedClient {
            stream,
            login,
            sequence,
            scramble: hello.scramble,
        }),
        Err((error, sequence)) => {
            match &error {
                ClientHandshakeError::Refused(refusal) => {
                    refuse_and_close(&mut stream, sequence, refusal, &mut budget).await;
                }
                ClientHandshakeError::AccountsUnavailable(cause) => {
                    refuse_and_close(&mut stream, sequence, &unavailable(cause), &mut budget).await;
                }
                ClientHandshakeError::Disconnected(_)
                | ClientHandshakeError::Timeout(_)
                | ClientHandshakeError::Tls(_)
                | ClientHandshakeError::Stopping => {}
            }
            Err(error)
        }
    }
}

/// Checks the handshake response. An error comes with the sequence number for its ERR packet.
async fn receive<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut ClientStream<S>,
    context: &HandshakeContext,
    peer: &Peer,
    (packet, next): (&[u8], u8),
    hello: &ServerGreeting,
    handshake_budget: &mut HandshakeBudget,
) -> Result<(Login, u8), (ClientHandshakeError, u8)> {
    let refuse = |refusal| (ClientHandshakeError::Refused(refusal), next);
    let response = Response::parse(packet).ok_or_else(|| refuse(bad_handshake()))?;
    let tls = stream.is_tls();
    if !tls && context.tls.as_ref().is_some_and(|tls| tls.required()) {
        return Err(refuse(insecure()));
    }
    if response.capabilities & SECURE_CONNECTION == 0 {
        return Err(refuse(too_old()));
    }
    let user = names::user(response.user, response.collation);
    let presented = PresentedCredentials {
        user: &user,
        collation: response.collation,
        plugin: response.plugin,
        auth_response: response.auth_response,
        scramble: &hello.scramble,
        peer,
        tls,
    };
    let mut packets = Packets::new(stream, next);
    let auth_result = authenticate(&mut packets, context, &presented, handshake_budget).await;
    let sequence = packets.next();
    let secret = into_secret(auth_result, sequence)?;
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
    context: &HandshakeContext,
    peer: &Peer,
    packet: &[u8],
    before: &Login,
    scramble: &Scramble,
) -> Result<(Login, u8), ClientHandshakeError> {
    let mut handshake_budget = HandshakeBudget::new(context.handshake_timeout());
    let tls = stream.is_tls();
    let mut packets = Packets::new(stream, 1);
    let Some(change) = ChangeUser::parse(packet, before.capabilities | REQUIRED_FLAGS) else {
        let refusal = bad_handshake();
        handshake_budget.spend(packets.write(&refusal.packet())).await?;
        return Err(ClientHandshakeError::Refused(refusal));
    };
    let collation = change
        .collation
        .and_then(|it| u8::try_from(it).ok())
        .unwrap_or(before.collation);
    let user = names::decode(change.user, collation);
    let presented = PresentedCredentials {
        user: &user,
        collation,
        plugin: change.plugin,
        auth_response: change.auth_response,
        scramble,
        peer,
        tls,
    };
    let auth_result = authenticate(&mut packets, context, &presented, &mut handshake_budget).await;
    let sequence = packets.next();
    let secret = match into_secret(auth_result, sequence) {
        Ok(secret) => secret,
        Err((error, _)) => {
            let refusal = match &error {
                ClientHandshakeError::Refused(refusal) => refusal.clone(),
                ClientHandshakeError::AccountsUnavailable(cause) => unavailable(cause),
                ClientHandshakeError::Disconnected(_)
                | ClientHandshakeError::Timeout(_)
                | ClientHandshakeError::Tls(_)
                | ClientHandshakeError::Stopping => {
                    return Err(error);
                }
            };
            handshake_budget.spend(packets.write(&refusal.packet())).await?;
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

fn into_secret(
    auth_result: Result<AuthResult, ClientHandshakeError>,
    sequence: u8,
) -> Result<super::secret::Secret, (ClientHandshakeError, u8)> {
    match auth_result {
        Ok(AuthResult::Authenticated(secret)) => Ok(secret),
        Ok(AuthResult::Refused(refusal)) => Err((ClientHandshakeError::Refused(refusal), sequence)),
        Err(error) => Err((error, sequence)),
    }
}

fn offered_capabilities(context: &HandshakeContext) -> u64 {
    let tls = if context.tls.is_some() { SSL } else { 0 };
    context.offered_capabilities & !SSL | tls | REQUIRED_FLAGS | PLUGIN_AUTH_LENENC | CONNECT_ATTRS | CONNECT_WITH_DB
}

/// Sends the error and closes the connection. Failures are ignored, since the client may have left.
async fn refuse_and_close<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    sequence: u8,
    refusal: &ServerError,
    handshake_budget: &mut HandshakeBudget,
) {
    let sent = handshake_budget
        .spend(Packets::new(stream, sequence).write(&refusal.packet()))
        .await;
    if sent.is_ok() {
        let closed = async { stream.shutdown().await.map_err(PacketError::Io) };
        let _ = handshake_budget.spend(closed).await;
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
fn shutting_down() -> ServerError {
    ServerError::new(
        1053,
        *b"08S01",
        "quorate router: this router is being stopped; connect again",
    )
}

/// ER_SERVER_SHUTDOWN, which drivers and pools retry.
fn unavailable(cause: &AccountsUnavailable) -> ServerError {
    ServerError::new(1053, *b"08S01", format!("quorate router: {cause}"))
}
