//! Authenticates a client.
//!
//! Inputs: its user name, origin and auth response, and the accounts snapshot. Rule: the matching account's methods are
//! tried in order, and a failure is tried again against a fresh snapshot. Invariant: unknown users, wrong passwords and
//! unusable accounts take the same path (request a response, compare it, reload the accounts, compare again) before the
//! client is refused.
//!
//! Where password hashes are withheld from routers, an agent checks the client's response; see `withheld.rs`.

use quorate_api::login::Proof;
use quorate_api::login::ed25519::{self, RESPONSE_LEN, SCRAMBLE_LEN};
use quorate_api::login::native::{self, Scramble, Stage2};
use rand::RngExt as _;
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::Zeroizing;

use super::account::{Account, Method};
use super::accounts::Snapshot;
use super::context::HandshakeContext;
use super::handshake_budget::{ClientHandshakeError, HandshakeBudget};
use super::packet::{HANDSHAKE_PACKET_MAX, Packets};
use super::peer::Peer;
use super::secret::Secret;
use super::server_error::ServerError;
use super::switch::AuthSwitch;
use super::withheld::Verifier;

/// A dummy for the stored hash, SHA1(SHA1(password)), of users who do not exist, so that their responses are compared
/// too.
const DUMMY_HASH: Stage2 = [0x5a; 20];

/// The identity and credentials that a client presents.
#[derive(Debug)]
pub(super) struct PresentedCredentials<'a> {
    pub(super) user: &'a str,
    pub(super) collation: u8,
    /// The plugin of the auth response. Old clients name none and use `mysql_native_password`.
    pub(super) plugin: Option<&'a [u8]>,
    pub(super) auth_response: &'a [u8],
    /// The scramble that the client responded to.
    pub(super) scramble: &'a Scramble,
    pub(super) peer: &'a Peer,
    pub(super) tls: bool,
}

/// The result of authentication.
#[derive(Debug)]
pub(super) enum AuthResult {
    /// The client is authenticated, and this secret logs it in to servers.
    Authenticated(Secret),
    /// The error to send to the client.
    Refused(ServerError),
}

/// The client's auth responses so far, each with its scramble.
#[derive(Debug, Default)]
struct AuthResponses {
    native: Option<(Scramble, Zeroizing<Vec<u8>>)>,
    ed25519: Option<([u8; SCRAMBLE_LEN], Zeroizing<Vec<u8>>)>,
    /// The methods that an agent has already checked, each with the version of the account's passwords.
    checked: Vec<(u64, Method)>,
}

impl AuthResponses {
    /// The scramble and response that an agent must check for a method whose hash only the agents have. `None` if they
    /// were already checked.
    fn take_unchecked_proof(&mut self, account: &Account, method: &Method) -> Option<Proof> {
        let (scramble, auth_response) = match method {
            Method::Native(None) => self
                .native
                .as_ref()
                .map(|(scramble, auth_response)| (scramble.to_vec(), auth_response))?,
            Method::Ed25519(None) => self
                .ed25519
                .as_ref()
                .map(|(scramble, auth_response)| (scramble.to_vec(), auth_response))?,
            _ => return None,
        };
        let check_key = (account.version?, method.clone());
        if !(1..=RESPONSE_LEN).contains(&auth_response.len()) || self.checked.contains(&check_key) {
            return None;
        }
        self.checked.push(check_key);
        Some(Proof {
            scramble,
            response: auth_response.to_vec(),
        })
    }
}

/// The result of one authentication method.
enum Outcome {
    Correct(Secret),
    Wrong,
    /// The password is right, but the router cannot log in to servers with it. Holds the explanation for the client.
    Unusable(String),
    /// The router does not support this plugin.
    UnsupportedPlugin(String),
}

/// Authenticates the client, switching to another plugin if its account needs one.
pub(super) async fn authenticate<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    context: &HandshakeContext,
    presented: &PresentedCredentials<'_>,
    handshake_budget: &mut HandshakeBudget,
) -> Result<AuthResult, ClientHandshakeError> {
    let mut responses = AuthResponses::default();
    if presented
        .plugin
        .is_none_or(|plugin| plugin == native::PLUGIN.as_bytes())
    {
        responses.native = Some((*presented.scramble, Zeroizing::new(presented.auth_response.to_vec())));
    }
    let known = context.accounts.latest(context.lookup_timeout()).await?;
    if let SnapshotAuthResult::Authenticated(secret) =
        check_against_snapshot(packets, context, presented, &known, &mut responses, handshake_budget).await?
    {
        return Ok(AuthResult::Authenticated(secret));
    }
    // The password or the account may be newer than the snapshot.
    let fresh = context.accounts.fresh(context.lookup_timeout()).await?;
    let auth_result =
        check_against_snapshot(packets, context, presented, &fresh, &mut responses, handshake_budget).await?;
    let text = match auth_result {
        SnapshotAuthResult::Authenticated(secret) => return Ok(AuthResult::Authenticated(secret)),
        SnapshotAuthResult::Denied => {
            if let Some(lockout) = &context.lockout
                && let Some(blocked) = lockout
                    .report(presented.user, presented.collation, presented.peer)
                    .await
            {
                return Ok(AuthResult::Refused(blocked));
            }
            denied(presented, &responses)
        }
        SnapshotAuthResult::Unusable(why) => format!("{}: {why}", denied(presented, &responses)),
    };
    let text = super::names::encode(&text, presented.collation);
    Ok(AuthResult::Refused(ServerError::new(1045, *b"28000", text)))
}

/// The result of authenticating against one snapshot.
enum SnapshotAuthResult {
    Authenticated(Secret),
    Denied,
    Unusable(String),
}

async fn check_against_snapshot<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    context: &HandshakeContext,
    presented: &PresentedCredentials<'_>,
    snapshot: &Snapshot,
    responses: &mut AuthResponses,
    handshake_budget: &mut HandshakeBudget,
) -> Result<SnapshotAuthResult, ClientHandshakeError> {
    let dummy_methods = [Method::Native(None)];
    let account = snapshot.find(presented.user, &presented.peer.origin);
    let methods = account.map_or(dummy_methods.as_slice(), |account| &account.methods);
    let mut unsupported_plugin = None;
    let mut native = false;
    for method in methods {
        native |= matches!(method, Method::NoPassword | Method::Native(_));
        let mut outcome = try_method(packets, context, presented, method, responses, handshake_budget).await?;
        if let Some(account) = account
            && let Some(proof) = responses.take_unchecked_proof(account, method)
            && let Some(verifier) = snapshot.verifier(account, &proof, context.lookup_timeout()).await?
        {
            let method = match verifier {
                Verifier::Native(hash) => Method::Native(Some(hash)),
                Verifier::Ed25519(key) => Method::Ed25519(Some(key)),
            };
            // The proof was right, so allow it to be checked again against a fresh snapshot.
            responses.checked.pop();
            outcome = try_method(packets, context, presented, &method, responses, handshake_budget).await?;
        }
        match outcome {
            Outcome::Correct(secret) => {
                return Ok(check_tls_requirement(account.map(AsRef::as_ref), presented, secret));
            }
            Outcome::Wrong => {}
            Outcome::Unusable(why) => return Ok(SnapshotAuthResult::Unusable(why)),
            Outcome::UnsupportedPlugin(plugin) => unsupported_plugin = Some(plugin),
        }
    }
    Ok(match unsupported_plugin {
        Some(plugin) if !native => SnapshotAuthResult::Unusable(format!(
            "the account uses the plugin `{plugin}`, which a router cannot carry; \
             ALTER USER … IDENTIFIED VIA mysql_native_password or ed25519"
        )),
        Some(_) | None => SnapshotAuthResult::Denied,
    })
}

async fn try_method<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    context: &HandshakeContext,
    presented: &PresentedCredentials<'_>,
    method: &Method,
    responses: &mut AuthResponses,
    handshake_budget: &mut HandshakeBudget,
) -> Result<Outcome, ClientHandshakeError> {
    match method {
        Method::NoPassword | Method::Native(_) => {
            let (scramble, auth_response) = match responses.native.take() {
                Some(given) => given,
                None => {
                    // Like a server, reuse the greeting's scramble: the client keeps it to verify a self-signed
                    // certificate and for COM_CHANGE_USER.
                    let scramble = *presented.scramble;
                    (
                        scramble,
                        request_auth_switch(packets, native::PLUGIN, &nul_terminated(&scramble), handshake_budget)
                            .await?,
                    )
                }
            };
            let outcome = check_native(method, &scramble, &auth_response);
            responses.native = Some((scramble, auth_response));
            Ok(outcome)
        }
        Method::Ed25519(public) => {
            let (scramble, auth_response) = match responses.ed25519.take() {
                Some(given) => given,
                None => {
                    let scramble: [u8; SCRAMBLE_LEN] = rand::rng().random();
                    (
                        scramble,
                        request_auth_switch(packets, ed25519::PLUGIN, &scramble, handshake_budget).await?,
                    )
                }
            };
            let outcome = public.map_or(Outcome::Wrong, |public| {
                check_ed25519(context, presented.user, &public, &scramble, &auth_response)
            });
            responses.ed25519 = Some((scramble, auth_response));
            Ok(outcome)
        }
        Method::Other(plugin) => Ok(Outcome::UnsupportedPlugin(plugin.clone())),
    }
}

async fn request_auth_switch<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    plugin: &str,
    scramble: &[u8],
    handshake_budget: &mut HandshakeBudget,
) -> Result<Zeroizing<Vec<u8>>, ClientHandshakeError> {
    let switch = AuthSwitch { plugin, scramble };
    handshake_budget.spend(packets.write(&switch.packet())).await?;
    handshake_budget.spend(packets.read(HANDSHAKE_PACKET_MAX)).await
}

fn check_native(method: &Method, scramble: &Scramble, auth_response: &[u8]) -> Outcome {
    if matches!(method, Method::NoPassword) {
        return if auth_response.is_empty() {
            Outcome::Correct(Secret::Empty)
        } else {
            Outcome::Wrong
        };
    }
    let hash = match method {
        Method::Native(Some(hash)) => Some(hash),
        _ => None,
    };
    // A response of another length cannot be right, but is still compared so that it takes the same path.
    let whole = <&[u8; 20]>::try_from(auth_response).ok();
    let found = native::verify(whole.unwrap_or(&DUMMY_HASH), scramble, hash.unwrap_or(&DUMMY_HASH));
    match found.filter(|_| whole.is_some() && hash.is_some()) {
        Some(stage1) => Outcome::Correct(Secret::Native(stage1)),
        None => Outcome::Wrong,
    }
}

fn check_ed25519(
    context: &HandshakeContext,
    user: &str,
    public: &ed25519::PublicKey,
    scramble: &[u8; SCRAMBLE_LEN],
    auth_response: &[u8],
) -> Outcome {
    let right = <&[u8; RESPONSE_LEN]>::try_from(auth_response)
        .is_ok_and(|auth_response| ed25519::verify(auth_response, scramble, public));
    if !right {
        return Outcome::Wrong;
    }
    let Some(credentials) = &context.credentials else {
        return Outcome::Unusable(remedy(user, "no `credentials_file` is configured"));
    };
    match credentials.find(user) {
        Ok(Some(Secret::Password(password))) if ed25519::public_key(&password) == *public => {
            Outcome::Correct(Secret::Password(password))
        }
        Ok(Some(_)) => Outcome::Unusable(remedy(user, "`credentials_file` has another password")),
        Ok(None) => Outcome::Unusable(remedy(user, "`credentials_file` has no entry")),
        Err(error) => Outcome::Unusable(error.to_string()),
    }
}

fn remedy(user: &str, problem: &str) -> String {
    format!(
        "the password is right, but {problem} for `{user}`, so the router cannot log in with `ed25519` for it; \
         add {{\"{user}\": \"…\"}} to that file, or use mysql_native_password"
    )
}

fn check_tls_requirement(
    account: Option<&Account>,
    presented: &PresentedCredentials<'_>,
    secret: Secret,
) -> SnapshotAuthResult {
    match account {
        Some(account) if account.needs_tls && presented.tls => SnapshotAuthResult::Unusable(
            "the account requires TLS up to the server, which a router cannot provide; \
             ALTER USER … REQUIRE NONE and set the router's `client_tls.required`"
                .to_owned(),
        ),
        Some(account) if account.needs_tls => SnapshotAuthResult::Denied,
        Some(_) | None => SnapshotAuthResult::Authenticated(secret),
    }
}

/// The server's text for error 1045.
fn denied(presented: &PresentedCredentials<'_>, responses: &AuthResponses) -> String {
    let given = responses
        .native
        .as_ref()
        .is_some_and(|(_, auth_response)| !auth_response.is_empty())
        || responses.ed25519.is_some();
    let using = if given { "YES" } else { "NO" };
    format!(
        "Access denied for user '{}'@'{}' (using password: {using})",
        presented.user, presented.peer.origin.display_name
    )
}

/// Generates twenty printable characters, because some clients treat a scramble as text.
pub(super) fn scramble() -> Scramble {
    let mut rng = rand::rng();
    std::array::from_fn(|_| rng.random_range(b'%'..=b'~'))
}

/// The scramble with a terminating NUL.
fn nul_terminated(scramble: &Scramble) -> [u8; 21] {
    let mut nul_terminated = [0; 21];
    for (to, from) in nul_terminated.iter_mut().zip(scramble) {
        *to = *from;
    }
    nul_terminated
}
