//! The servers' accounts, as an agent lists them, kept until something newer is needed.
//!
//! ```text
//!   login ── find ──► the latest snapshot          no IO
//!         ── fresh ─► wants one read after now ──► Keeper (one task): reads, at most every 500 ms ──► snapshot
//! ```
//! A login that fails against the snapshot waits for a fresh one, so a changed password is known at the very next login.
//! Only the primary is asked, as only its word is final; a router that knows nothing yet takes a replica's.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::login::Proof;
use quorate_model::Endpoint;
use thiserror::Error;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::account::Account;
use super::agents::{Agents, AskError};
use super::pattern::Origin;
use super::rows::QueryError;
use super::service::{Service, ServiceError, ServiceLogin};
use super::withheld::{Verifier, Withheld};
use crate::core::route::Access;

/// Least time between the beginnings of two reads: wrong passwords must not become queries at the servers.
const READ_EVERY_MIN: Duration = Duration::from_millis(500);
/// For one read, its login included.
const READ_MAX: Duration = Duration::from_secs(5);

/// The accounts, at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// The servers' version, as they greet.
    pub(crate) version: String,
    /// By user, in the server's order; the anonymous ones under the empty name.
    accounts: HashMap<String, Vec<Arc<Account>>>,
    /// By user and host.
    withheld: HashMap<(String, String), Arc<Withheld>>,
    begun: Instant,
}

/// The latest snapshot, for everybody who logs in.
#[derive(Debug, Clone)]
pub(crate) struct Accounts {
    state: watch::Receiver<State>,
    wanted: Arc<Notify>,
}

/// Reads snapshots.
#[derive(Debug)]
pub(crate) struct Keeper {
    state: watch::Sender<State>,
    wanted: Arc<Notify>,
}

/// Where to read.
pub(crate) struct Source {
    pub(crate) agents: Agents,
    pub(crate) account: ServiceLogin,
    /// How often to read when nobody asks.
    pub(crate) every: Duration,
}

#[derive(Debug, Clone, Default)]
struct State {
    snapshot: Option<Arc<Snapshot>>,
    failure: Option<Failure>,
}

#[derive(Debug, Clone)]
struct Failure {
    begun: Instant,
    why: String,
    /// Trying again changes nothing until somebody acts.
    lasting: bool,
}

/// There is no snapshot of the age that is needed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the servers' accounts cannot be read: {0}")]
pub(crate) struct Unread(String);

/// The two sides.
pub(crate) fn accounts() -> (Accounts, Keeper) {
    let state = watch::Sender::default();
    let wanted = Arc::new(Notify::new());
    let accounts = Accounts {
        state: state.subscribe(),
        wanted: wanted.clone(),
    };
    (accounts, Keeper { state, wanted })
}

impl Accounts {
    /// Why no account can be read until somebody acts, if so.
    pub(crate) fn why_unread(&self) -> Option<Unread> {
        let state = self.state.borrow();
        let failure = state.failure.as_ref().filter(|failure| failure.lasting)?;
        Some(Unread(failure.why.clone()))
    }

    /// The latest snapshot; waits for the first.
    pub(crate) async fn any(&self, limit: Duration) -> Result<Arc<Snapshot>, Unread> {
        self.begun_after(None, limit).await
    }

    /// A snapshot whose reading began after now.
    pub(crate) async fn fresh(&self, limit: Duration) -> Result<Arc<Snapshot>, Unread> {
        self.begun_after(Some(Instant::now()), limit).await
    }

    async fn begun_after(&self, moment: Option<Instant>, limit: Duration) -> Result<Arc<Snapshot>, Unread> {
        let mut state = self.state.clone();
        let good = |state: &State| {
            let snapshot = state.snapshot.as_ref();
            snapshot
                .filter(|it| moment.is_none_or(|moment| it.begun >= moment))
                .cloned()
        };
        if let Some(snapshot) = good(&state.borrow()) {
            return Ok(snapshot);
        }
        let asked = moment.unwrap_or_else(Instant::now);
        let hopeless = |state: &State| state.failure.as_ref().is_some_and(|it| it.lasting && it.begun >= asked);
        self.wanted.notify_one();
        let waited = timeout(limit, state.wait_for(|state| good(state).is_some() || hopeless(state))).await;
        match waited {
            Ok(Ok(state)) => good(&state).ok_or_else(|| unread(&state)),
            Ok(Err(_)) => Err(Unread("this router is being stopped".to_owned())),
            Err(_) => Err(unread(&self.state.borrow())),
        }
    }
}

fn unread(state: &State) -> Unread {
    let why = state.failure.as_ref().map(|failure| failure.why.clone());
    Unread(why.unwrap_or_else(|| "no server has answered yet".to_owned()))
}

impl Snapshot {
    pub(crate) fn new(version: String, all: impl IntoIterator<Item = Account>, begun: Instant) -> Self {
        let mut accounts: HashMap<String, Vec<Arc<Account>>> = HashMap::new();
        for account in all {
            accounts
                .entry(account.user.clone())
                .or_default()
                .push(Arc::new(account));
        }
        for same in accounts.values_mut() {
            same.sort_by_key(|account| account.order());
        }
        Self {
            version,
            accounts,
            withheld: HashMap::new(),
            begun,
        }
    }

    /// What accepts a proof for an account that is listed without its hashes; none if the proof is wrong.
    pub(super) async fn verifier(
        &self,
        account: &Account,
        proof: &Proof,
        limit: Duration,
    ) -> Result<Option<Verifier>, Unread> {
        let Some(withheld) = self.withheld.get(&(account.user.clone(), account.host.clone())) else {
            return Ok(None);
        };
        let found = withheld.verifier(account, proof, limit).await;
        found.map_err(|error| Unread(chain(&error)))
    }

    /// The account that the server would take.
    pub(crate) fn find(&self, user: &str, origin: &Origin) -> Option<&Arc<Account>> {
        let first = |name: &str| {
            self.accounts
                .get(name)?
                .iter()
                .find(|account| account.fits(user, origin))
        };
        let both = [first(user), first("")];
        both.into_iter().flatten().min_by_key(|account| account.order())
    }
}

impl Keeper {
    /// Reads now and then, and whenever somebody needs it.
    pub(crate) async fn run(self, source: Source, stop: CancellationToken) {
        let mut connection = None;
        let mut told = None;
        loop {
            let begun = Instant::now();
            let last = self.state.borrow().snapshot.clone();
            tokio::select! {
                () = stop.cancelled() => return,
                // The server that is being asked may never answer.
                () = source.agents.next_epoch() => {
                    connection = None;
                    continue;
                }
                outcome = source.read(&mut connection, last.as_deref()) => {
                    self.publish(outcome, begun, &mut told);
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep_until(begun + source.every) => {}
                () = self.needed(&source, begun) => {}
            }
        }
    }

    /// Resolves when a read is wanted, or when a failed one may now succeed.
    async fn needed(&self, source: &Source, begun: Instant) {
        let mut routes = source.agents.routes.clone();
        routes.mark_unchanged();
        if self.state.borrow().failure.is_some() {
            tokio::select! {
                () = sleep_until(begun + READ_EVERY_MIN) => {}
                _ = routes.changed() => {}
            }
            return;
        }
        self.wanted.notified().await;
        sleep_until(begun + READ_EVERY_MIN).await;
    }

    #[cfg(test)]
    pub(super) fn tell(&self, snapshot: Snapshot) {
        self.publish(Ok(snapshot), Instant::now(), &mut None);
    }

    fn publish(&self, outcome: Result<Snapshot, Failed>, begun: Instant, told: &mut Option<String>) {
        match outcome {
            Ok(snapshot) => {
                *told = None;
                self.state.send_replace(State {
                    snapshot: Some(Arc::new(snapshot)),
                    failure: None,
                });
            }
            Err(Failed { why, lasting }) => {
                if lasting && told.as_ref() != Some(&why) {
                    tracing::error!(
                        why,
                        "the servers' accounts cannot be read; only passwords known so far are accepted"
                    );
                    *told = Some(why.clone());
                }
                let failure = Failure { begun, why, lasting };
                self.state.send_modify(|state| state.failure = Some(failure));
            }
        }
    }
}

/// A read that yielded nothing.
struct Failed {
    why: String,
    lasting: bool,
}

impl From<ServiceError> for Failed {
    fn from(error: ServiceError) -> Self {
        let lasting = match &error {
            ServiceError::Password { .. } | ServiceError::Unknown { .. } => true,
            // The server may just have died: the next primary tells.
            ServiceError::Query(error) => !matches!(error, QueryError::Packet(_)),
            _ => false,
        };
        Self {
            why: chain(&error),
            lasting,
        }
    }
}

impl Source {
    /// Keeps what the `last` snapshot has learned of passwords.
    async fn list(
        &self,
        kept: &mut Kept,
        door: &Endpoint,
        access: Access,
        last: Option<&Snapshot>,
    ) -> Result<Snapshot, Failed> {
        let begun = Instant::now();
        let listed = match self.agents.list(door, kept.epoch, access).await {
            Ok(listed) => listed,
            Err(AskError::Outdated) => return Ok(with_hashes(&mut kept.service).await?),
            Err(error) => {
                let why = format!("{}: {}", door.node, chain(&error));
                return Err(Failed { why, lasting: false });
            }
        };
        let accounts = listed.iter().filter_map(|listed| {
            let mut account = Account::parse(&listed.user, &listed.host, listed.privileges.as_bytes())?;
            account.version = Some(listed.version);
            Some(account)
        });
        let withheld = listed.iter().map(|listed| {
            let name = (listed.user.clone(), listed.host.clone());
            let known = last.and_then(|last| last.withheld.get(&name)).cloned();
            (
                name,
                known.unwrap_or_else(|| Arc::new(Withheld::new(self.agents.clone()))),
            )
        });
        Ok(Snapshot {
            withheld: withheld.collect(),
            ..Snapshot::new(kept.service.version().to_owned(), accounts, begun)
        })
    }

    async fn read(&self, connection: &mut Option<Kept>, last: Option<&Snapshot>) -> Result<Snapshot, Failed> {
        let route = self.agents.routes.borrow().clone();
        let primary = route.writable().map(|endpoint| (endpoint, Access::Write));
        let replicas = route.readable().iter().map(|endpoint| (endpoint, Access::Read));
        let mut failed = Failed {
            why: "no primary is open".to_owned(),
            lasting: false,
        };
        for (endpoint, access) in primary.into_iter().chain(replicas.filter(|_| last.is_none())) {
            let kept = connection
                .take()
                .filter(|kept| kept.epoch == route.epoch() && kept.node == endpoint.node && !kept.service.is_broken());
            let kept = match kept {
                Some(kept) => Ok(kept),
                None => {
                    let opened = Service::connect(
                        &self.agents.visitor,
                        endpoint,
                        route.epoch(),
                        access,
                        &self.account,
                        READ_MAX,
                    );
                    opened.await.map(|service| Kept {
                        service,
                        epoch: route.epoch(),
                        node: endpoint.node.clone(),
                    })
                }
            };
            match kept {
                Ok(mut kept) => match self.list(&mut kept, endpoint, access, last).await {
                    Ok(snapshot) => {
                        *connection = Some(kept);
                        return Ok(snapshot);
                    }
                    Err(error) => failed = error,
                },
                Err(error) => failed = error.into(),
            }
        }
        Err(failed)
    }
}

/// A connection from the last read. Its greeting tells the server's version, and its login that the routers' account works.
struct Kept {
    service: Service,
    epoch: quorate_model::Epoch,
    node: quorate_model::NodeId,
}

/// From the server itself: under an agent of an older version the routers' account may read them.
async fn with_hashes(service: &mut Service) -> Result<Snapshot, ServiceError> {
    let begun = Instant::now();
    let rows = service
        .rows("SELECT User, Host, Priv FROM mysql.global_priv", READ_MAX)
        .await?;
    let accounts = rows.iter().filter_map(|row| {
        let [Some(user), Some(host), Some(json)] = row.as_slice() else {
            return None;
        };
        Account::parse(&String::from_utf8_lossy(user), &String::from_utf8_lossy(host), json)
    });
    Ok(Snapshot::new(service.version().to_owned(), accounts, begun))
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::mysql::auth::packet::PacketError;

    /// A login waits for the next primary then; it is not sent away.
    #[test]
    fn a_server_that_dies_while_it_is_asked_says_nothing_lasting() {
        let broken = PacketError::Io(io::ErrorKind::UnexpectedEof.into());
        assert!(!Failed::from(ServiceError::Query(broken.into())).lasting);
        assert!(Failed::from(ServiceError::Query(QueryError::TooMuch)).lasting);
    }
}
