//! Logs in to a server on behalf of a client.

use quorate_api::login::ed25519;
use quorate_api::login::native::{self, Scramble};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::Zeroizing;

use super::change::ChangeUser;
use super::fields::Fields;
use super::flags::{CONNECT_ATTRS, CONNECT_WITH_DB, LONG_PASSWORD, PLUGIN_AUTH_LENENC, REQUIRED_FLAGS, SSL};
use super::hello::ServerGreeting;
use super::names::encode;
use super::packet::{HANDSHAKE_PACKET_MAX, PacketError, Packets};
use super::response::Response;
use super::secret::{Secret, UnsupportedPlugin};
use super::server_error::ServerError;
use super::switch::AuthSwitch;

/// Maximum number of round trips in one login. Accounts have two or three methods.
const ROUNDS_MAX: usize = 8;

/// A client's identity and connection options.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) database: Option<String>,
    /// The capabilities negotiated between client and router, with MariaDB's extended flags in the upper half.
    pub(crate) capabilities: u64,
    pub(crate) collation: u8,
    /// Length-encoded keys and values, unparsed.
    pub(crate) attributes: Vec<u8>,
    pub(crate) max_packet: u32,
    pub(crate) secret: Secret,
}

/// The result of a successful login.
#[derive(Debug, Clone)]
pub(crate) struct Accepted {
    /// The server's connection id. [`change_user`] does not change it.
    pub(crate) thread_id: u32,
    /// Status flags of its OK.
    pub(crate) status: u16,
    pub(crate) version: String,
    /// The capabilities negotiated with the server.
    pub(crate) capabilities: u64,
    /// The scramble for the next [`change_user`].
    pub(crate) scramble: Scramble,
}

/// Why a login to a server failed.
#[derive(Debug, Error)]
pub(crate) enum LoginError {
    /// The server's error, to be forwarded to the client.
    #[error("the server refuses the login: {0}")]
    Refused(ServerError),
    /// The server requires a plugin that the router cannot use.
    #[error(transparent)]
    UnsupportedPlugin(#[from] UnsupportedPlugin),
    /// The connection broke.
    #[error("the login at the server did not complete")]
    Packet(#[from] PacketError),
    /// A packet that is not valid during a login.
    #[error("the server sent an unexpected packet during the login ({0})")]
    Unexpected(&'static str),
}

/// Logs in on a stream whose next byte is the server's greeting. `wanted` are the capabilities beyond those that the
/// login needs; those that the server lacks are dropped.
pub(crate) async fn login<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    login: &Login,
    wanted: u64,
) -> Result<Accepted, LoginError> {
    let mut packets = Packets::new(stream, 0);
    let packet = packets.read(HANDSHAKE_PACKET_MAX).await?;
    if let Some(error) = ServerError::parse(&packet) {
        return Err(LoginError::Refused(error));
    }
    let hello = ServerGreeting::parse(&packet).ok_or(LoginError::Unexpected("no greeting of protocol 10"))?;
    let capabilities = negotiate_capabilities(login, wanted, hello.capabilities);
    let plugin = login.secret.plugin();
    let auth_response = initial_response(&login.secret, &hello.scramble)?;
    let database = login.database.as_deref().map(|name| encode(name, login.collation));
    let response = Response {
        capabilities,
        max_packet: login.max_packet,
        collation: login.collation,
        user: &encode(&login.user, login.collation),
        auth_response: &auth_response,
        database: database.as_deref(),
        plugin: Some(plugin.as_bytes()),
        attributes: &login.attributes,
    };
    packets.write(&Zeroizing::new(response.packet())).await?;
    let (ok, scramble) = exchange_auth(&mut packets, &login.secret, hello.scramble).await?;
    accepted(hello.connection_id, hello.version, capabilities, scramble, &ok)
}

/// Logs in again on an idle connection with COM_CHANGE_USER, which resets its session state. A refusal leaves the
/// connection unusable.
pub(crate) async fn change_user<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    login: &Login,
    before: &Accepted,
) -> Result<Accepted, LoginError> {
    let mut packets = Packets::new(stream, 0);
    let auth_response = initial_response(&login.secret, &before.scramble)?;
    let database = login.database.as_deref().map(|name| encode(name, login.collation));
    let change = ChangeUser {
        user: &encode(&login.user, login.collation),
        auth_response: &auth_response,
        database: database.as_deref(),
        collation: Some(u16::from(login.collation)),
        plugin: Some(login.secret.plugin().as_bytes()),
        attributes: &login.attributes,
    };
    packets
        .write(&Zeroizing::new(change.packet(before.capabilities)))
        .await?;
    let (ok, scramble) = exchange_auth(&mut packets, &login.secret, before.scramble).await?;
    accepted(
        before.thread_id,
        before.version.clone(),
        before.capabilities,
        scramble,
        &ok,
    )
}

/// The initial auth response. It is empty for `ed25519`, which signs only the scramble of an auth switch request.
fn initial_response(secret: &Secret, scramble: &Scramble) -> Result<Zeroizing<Vec<u8>>, UnsupportedPlugin> {
    if secret.plugin() == ed25519::PLUGIN {
        return Ok(Zeroizing::default());
    }
    secret.auth_response(native::PLUGIN, scramble)
}

/// The capabilities to request. `LONG_PASSWORD` is cleared, which signals that MariaDB's extended flags follow.
fn negotiate_capabilities(login: &Login, wanted: u64, offered: u64) -> u64 {
    let mut wanted =
        wanted & !(LONG_PASSWORD | SSL | CONNECT_WITH_DB) | REQUIRED_FLAGS | PLUGIN_AUTH_LENENC | CONNECT_ATTRS;
    if login.database.is_some() {
        wanted |= CONNECT_WITH_DB;
    }
    wanted & (offered | REQUIRED_FLAGS)
}

/// Responds to auth switch requests until the server sends OK or ERR. Returns the OK packet and the current scramble.
async fn exchange_auth<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    secret: &Secret,
    mut scramble: Scramble,
) -> Result<(Vec<u8>, Scramble), LoginError> {
    for _ in 0..ROUNDS_MAX {
        let packet = packets.read(HANDSHAKE_PACKET_MAX).await?;
        match packet.first() {
            Some(0) => return Ok((packet.to_vec(), scramble)),
            Some(0xff) => {
                let error =
                    ServerError::parse(&packet).ok_or(LoginError::Unexpected("an ERR packet without a code"))?;
                return Err(LoginError::Refused(error));
            }
            Some(0xfe) => {
                let switch =
                    AuthSwitch::parse(&packet).ok_or(LoginError::Unexpected("a malformed request to switch"))?;
                if switch.plugin == native::PLUGIN
                    && let Some(fresh) = switch.scramble.first_chunk()
                {
                    scramble = *fresh;
                }
                // The server tries an account's methods in turn, so a dummy response moves on to the next one. If all
                // fail, its refusal is the right error: the password for a supported method may be wrong.
                let auth_response = secret
                    .auth_response(switch.plugin, switch.scramble)
                    .unwrap_or_else(|_| Zeroizing::new(vec![0; ed25519::RESPONSE_LEN]));
                packets.write(&auth_response).await?;
            }
            _ => return Err(LoginError::Unexpected("neither OK, ERR nor a request to switch")),
        }
    }
    Err(LoginError::Unexpected("too many requests to switch"))
}

fn accepted(
    thread_id: u32,
    version: String,
    capabilities: u64,
    scramble: Scramble,
    ok: &[u8],
) -> Result<Accepted, LoginError> {
    let status = status(ok).ok_or(LoginError::Unexpected("a malformed OK"))?;
    Ok(Accepted {
        thread_id,
        status,
        version,
        capabilities,
        scramble,
    })
}

fn status(ok: &[u8]) -> Option<u16> {
    let mut fields = Fields::new(ok);
    fields.u8()?;
    fields.number()?;
    fields.number()?;
    fields.u16()
}
