//! Authenticates a client.
//!
//! Inputs: its user name, origin and auth response, and the accounts snapshot. Rule: the matching account's methods are
//! tried in order, and a failure is tried again against a fresh snapshot. Invariant: unknown users, wrong passwords and
//! unusable accounts take the same path (request a response, compare it, reload the accounts, compare again) before the
//! client is refused.

use quorate_api::login::Proof;
use quorate_api::login::ed25519::{self, ANSWER_LEN, SCRAMBLE_LEN};
use quorate_api::login::native::{self, Scramble, Stage2};
use rand::Rng as _;
use tokio::io::{AsyncRead, AsyncWrite};
use zeroize::Zeroizing;

use super::account::{Account, Method};
use super::accounts::Snapshot;
use super::front::Front;
use super::packet::{PHASE_MAX, Packets};
use super::patience::{GreetError, Patience};
use super::peer::Peer;
use super::secret::Secret;
use super::server_error::ServerError;
use super::switch::Switch;
use super::withheld::Verifier;

/// A dummy hash for users who do not exist, so that their responses are compared too.
const NOBODY: Stage2 = [0x5a; 20];

/// The identity and credentials that a client presents.
#[derive(Debug)]
pub(super) struct Claim<'a> {
    pub(super) user: &'a str,
    pub(super) collation: u8,
    /// The plugin of the auth response. Old clients name none and use `mysql_native_password`.
    pub(super) plugin: Option<&'a [u8]>,
    pub(super) answer: &'a [u8],
    /// The scramble that the client responded to.
    pub(super) scramble: &'a Scramble,
    pub(super) peer: &'a Peer,
    pub(super) tls: bool,
}

/// The result of authentication.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The client is authenticated, and this secret logs it in to servers.
    Known(Secret),
    /// The error to send to the client.
    Refused(ServerError),
}

/// The client's auth responses so far, each with its scramble.
#[derive(Debug, Default)]
struct Answers {
    native: Option<(Scramble, Zeroizing<Vec<u8>>)>,
    ed25519: Option<([u8; SCRAMBLE_LEN], Zeroizing<Vec<u8>>)>,
    /// The methods that an agent has already checked, each with the version of the account's passwords.
    checked: Vec<(u64, Method)>,
}

impl Answers {
    /// The proof for a method whose hash only the agents have, unless they have already checked it.
    fn unchecked(&mut self, account: &Account, method: &Method) -> Option<Proof> {
        let (scramble, answer) = match method {
            Method::Native(None) => self
                .native
                .as_ref()
                .map(|(scramble, answer)| (scramble.to_vec(), answer))?,
            Method::Ed25519(None) => self
                .ed25519
                .as_ref()
                .map(|(scramble, answer)| (scramble.to_vec(), answer))?,
            _ => return None,
        };
        let question = (account.version?, method.clone());
        if !(1..=ANSWER_LEN).contains(&answer.len()) || self.checked.contains(&question) {
            return None;
        }
        self.checked.push(question);
        Some(Proof {
            scramble,
            answer: answer.to_vec(),
        })
    }
}

/// The result of one authentication method.
enum Outcome {
    Right(Secret),
    Wrong,
    /// The password is right, but the router cannot log in to servers with it. Holds the explanation for the client.
    Useless(String),
    /// The router does not support this plugin.
    Strange(String),
}

/// Authenticates the client, switching to another plugin if its account needs one.
pub(super) async fn identify<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    front: &Front,
    claim: &Claim<'_>,
    patience: &mut Patience,
) -> Result<Verdict, GreetError> {
    let mut answers = Answers::default();
    if claim.plugin.is_none_or(|plugin| plugin == native::PLUGIN.as_bytes()) {
        answers.native = Some((*claim.scramble, Zeroizing::new(claim.answer.to_vec())));
    }
    let known = front.accounts.any(front.patience()).await?;
    if let Judged::Known(secret) = judge(packets, front, claim, &known, &mut answers, patience).await? {
        return Ok(Verdict::Known(secret));
    }
    // The password or the account may be newer than the snapshot.
    let fresh = front.accounts.fresh(front.patience()).await?;
    let judged = judge(packets, front, claim, &fresh, &mut answers, patience).await?;
    let text = match judged {
        Judged::Known(secret) => return Ok(Verdict::Known(secret)),
        Judged::Unknown => {
            if let Some(lockout) = &front.lockout
                && let Some(blocked) = lockout.report(claim.user, claim.collation, claim.peer).await
            {
                return Ok(Verdict::Refused(blocked));
            }
            denied(claim, &answers)
        }
        Judged::Hindered(why) => format!("{}: {why}", denied(claim, &answers)),
    };
    let text = super::names::encode(&text, claim.collation);
    Ok(Verdict::Refused(ServerError::new(1045, *b"28000", text)))
}

/// The result of authenticating against one snapshot.
enum Judged {
    Known(Secret),
    Unknown,
    Hindered(String),
}

async fn judge<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    front: &Front,
    claim: &Claim<'_>,
    snapshot: &Snapshot,
    answers: &mut Answers,
    patience: &mut Patience,
) -> Result<Judged, GreetError> {
    let nobody = [Method::Native(None)];
    let account = snapshot.find(claim.user, &claim.peer.origin);
    let methods = account.map_or(nobody.as_slice(), |account| &account.methods);
    let mut strange = None;
    let mut native = false;
    for method in methods {
        native |= matches!(method, Method::Nothing | Method::Native(_));
        let mut outcome = attempt(packets, front, claim, method, answers, patience).await?;
        if let Some(account) = account
            && let Some(proof) = answers.unchecked(account, method)
            && let Some(verifier) = snapshot.verifier(account, &proof, front.patience()).await?
        {
            let method = match verifier {
                Verifier::Native(hash) => Method::Native(Some(hash)),
                Verifier::Ed25519(key) => Method::Ed25519(Some(key)),
            };
            // The proof was right, so allow it to be checked again against a fresh snapshot.
            answers.checked.pop();
            outcome = attempt(packets, front, claim, &method, answers, patience).await?;
        }
        match outcome {
            Outcome::Right(secret) => return Ok(admit(account.map(AsRef::as_ref), claim, secret)),
            Outcome::Wrong => {}
            Outcome::Useless(why) => return Ok(Judged::Hindered(why)),
            Outcome::Strange(plugin) => strange = Some(plugin),
        }
    }
    Ok(match strange {
        Some(plugin) if !native => Judged::Hindered(format!(
            "the account uses the plugin `{plugin}`, which a router cannot carry; \
             ALTER USER … IDENTIFIED VIA mysql_native_password or ed25519"
        )),
        Some(_) | None => Judged::Unknown,
    })
}

async fn attempt<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    front: &Front,
    claim: &Claim<'_>,
    method: &Method,
    answers: &mut Answers,
    patience: &mut Patience,
) -> Result<Outcome, GreetError> {
    match method {
        Method::Nothing | Method::Native(_) => {
            let (scramble, answer) = match answers.native.take() {
                Some(given) => given,
                None => {
                    // Like a server, reuse the greeting's scramble: the client keeps it for the certificate proof and
                    // COM_CHANGE_USER.
                    let scramble = *claim.scramble;
                    (
                        scramble,
                        ask(packets, native::PLUGIN, &closed(&scramble), patience).await?,
                    )
                }
            };
            let outcome = judge_native(method, &scramble, &answer);
            answers.native = Some((scramble, answer));
            Ok(outcome)
        }
        Method::Ed25519(public) => {
            let (scramble, answer) = match answers.ed25519.take() {
                Some(given) => given,
                None => {
                    let scramble: [u8; SCRAMBLE_LEN] = rand::rng().random();
                    (scramble, ask(packets, ed25519::PLUGIN, &scramble, patience).await?)
                }
            };
            let outcome = public.map_or(Outcome::Wrong, |public| {
                judge_ed25519(front, claim.user, &public, &scramble, &answer)
            });
            answers.ed25519 = Some((scramble, answer));
            Ok(outcome)
        }
        Method::Other(plugin) => Ok(Outcome::Strange(plugin.clone())),
    }
}

async fn ask<S: AsyncRead + AsyncWrite + Unpin>(
    packets: &mut Packets<'_, S>,
    plugin: &str,
    scramble: &[u8],
    patience: &mut Patience,
) -> Result<Zeroizing<Vec<u8>>, GreetError> {
    let switch = Switch { plugin, scramble };
    patience.spend(packets.write(&switch.packet())).await?;
    patience.spend(packets.read(PHASE_MAX)).await
}

fn judge_native(method: &Method, scramble: &Scramble, answer: &[u8]) -> Outcome {
    if matches!(method, Method::Nothing) {
        return if answer.is_empty() {
            Outcome::Right(Secret::Empty)
        } else {
            Outcome::Wrong
        };
    }
    let hash = match method {
        Method::Native(Some(hash)) => Some(hash),
        _ => None,
    };
    // A response of another length cannot be right, but is still compared so that it takes the same path.
    let whole = <&[u8; 20]>::try_from(answer).ok();
    let found = native::verify(whole.unwrap_or(&NOBODY), scramble, hash.unwrap_or(&NOBODY));
    match found.filter(|_| whole.is_some() && hash.is_some()) {
        Some(stage1) => Outcome::Right(Secret::Native(stage1)),
        None => Outcome::Wrong,
    }
}

fn judge_ed25519(
    front: &Front,
    user: &str,
    public: &ed25519::PublicKey,
    scramble: &[u8; SCRAMBLE_LEN],
    answer: &[u8],
) -> Outcome {
    let right = <&[u8; ANSWER_LEN]>::try_from(answer).is_ok_and(|answer| ed25519::verify(answer, scramble, public));
    if !right {
        return Outcome::Wrong;
    }
    let Some(credentials) = &front.credentials else {
        return Outcome::Useless(remedy(user, "no `credentials_file` is configured"));
    };
    match credentials.find(user) {
        Ok(Some(Secret::Password(password))) if ed25519::public_key(&password) == *public => {
            Outcome::Right(Secret::Password(password))
        }
        Ok(Some(_)) => Outcome::Useless(remedy(user, "`credentials_file` has another password")),
        Ok(None) => Outcome::Useless(remedy(user, "`credentials_file` has no entry")),
        Err(error) => Outcome::Useless(error.to_string()),
    }
}

fn remedy(user: &str, problem: &str) -> String {
    format!(
        "the password is right, but {problem} for `{user}`, so the router cannot log in with `ed25519` for it; \
         add {{\"{user}\": \"…\"}} to that file, or use mysql_native_password"
    )
}

fn admit(account: Option<&Account>, claim: &Claim<'_>, secret: Secret) -> Judged {
    match account {
        Some(account) if account.needs_tls && claim.tls => Judged::Hindered(
            "the account requires TLS up to the server, which a router cannot provide; \
             ALTER USER … REQUIRE NONE and set the router's `client_tls.required`"
                .to_owned(),
        ),
        Some(account) if account.needs_tls => Judged::Unknown,
        Some(_) | None => Judged::Known(secret),
    }
}

/// The server's text for error 1045.
fn denied(claim: &Claim<'_>, answers: &Answers) -> String {
    let given = answers.native.as_ref().is_some_and(|(_, answer)| !answer.is_empty()) || answers.ed25519.is_some();
    let using = if given { "YES" } else { "NO" };
    format!(
        "Access denied for user '{}'@'{}' (using password: {using})",
        claim.user, claim.peer.origin.shown
    )
}

/// Generates twenty printable characters, because some clients treat a scramble as text.
pub(super) fn scramble() -> Scramble {
    let mut rng = rand::rng();
    std::array::from_fn(|_| rng.random_range(b'%'..=b'~'))
}

/// The scramble with a terminating NUL.
fn closed(scramble: &Scramble) -> [u8; 21] {
    let mut closed = [0; 21];
    for (to, from) in closed.iter_mut().zip(scramble) {
        *to = *from;
    }
    closed
}
