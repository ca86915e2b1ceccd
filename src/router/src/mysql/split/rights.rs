//! Connections that know what their user may do now: asked at the primary as a session begins, and seen to on replicas, which may
//! not have the accounts of now yet.

use std::sync::Arc;

use super::backend::Backend;
use super::no_backend::NoBackend;
use super::session::Session;
use super::unseen::say;
use crate::core::route::Access;
use crate::mysql::auth::login::{Login, LoginError};
use crate::mysql::auth::rows::{QueryError, Row, answer};
use crate::mysql::door::DoorStream;
use crate::mysql::fleet::choose::{Ask, judge};
use crate::mysql::fleet::rights::{Rights, Who};
use crate::mysql::session::route::Side;
use crate::mysql::wire::checksum::Checksum;
use crate::mysql::wire::write::put_query;

/// Everything that a server remembers of an account for a connection's life, and of the roles that are on.
const GRANTS: &str = "SHOW GRANTS";
/// Puts the user's own rights in the place of a role's.
pub(super) const ROLE_OFF: &str = "SET ROLE NONE";
/// The position in the router's domain; negative if a role is on.
const POSITION: &str = "SELECT CONCAT(IF(CURRENT_ROLE() IS NULL,'','-'),SUBSTRING_INDEX(SUBSTRING_INDEX(SUBSTRING_INDEX(\
                        CONCAT(',',@@GLOBAL.gtid_binlog_pos),',0-',-1),',',1),'-',-1))";
/// `ER_MUST_CHANGE_PASSWORD`.
const PASSWORD_EXPIRED: u16 = 1820;

/// What the primary says.
struct Asked {
    grants: u128,
    /// None if it lets the user do nothing.
    position: Option<i64>,
}

impl Session {
    /// Learns the rights of the login that was just accepted. The client has its answer already, so this costs only who does not
    /// wait for that.
    pub(super) async fn ask_rights(&mut self) {
        let Some(primary) = self.primary.as_deref_mut() else {
            return;
        };
        let epoch = primary.epoch;
        if let Some(asked) = ask(primary).await {
            self.rights = self.rights_of(&asked);
            if let Some(primary) = self.primary.as_deref_mut() {
                primary.has_rights(self.rights);
            }
            return;
        }
        self.drop_backend(Side::Primary);
        self.lost_between();
        // Nobody can say any more. Whoever has anything of the next epoch has all of this one; the id makes them nobody else's.
        self.rights = Rights::Known {
            since: epoch.next().first_seq(),
            grants: u128::from(self.card.id),
            role: false,
        };
    }

    /// Logs in at a replica if the primary is lost and the failover is overdue. A replica's refusal is not final, so the caller
    /// then waits for a primary.
    pub(super) async fn log_in_at_replica(&mut self) -> bool {
        let view = Arc::clone(&self.split.fleet.view());
        let (now, outage) = (self.split.clock.now(), self.split.fleet.index.state().outage);
        if !view.primary_lost || outage.is_none_or(|outage| now.since(outage.since) < self.failover_grace()) {
            return false;
        }
        for server in &view.replicas {
            if judge(server, &Ask::any(now, &self.split.live().reads)).is_err() {
                continue;
            }
            if let Ok(mut backend) = self.connect(server, view.epoch, Access::Read).await
                && let Some(asked) = ask(&mut backend).await
            {
                self.rights = self.rights_of(&asked);
                backend.has_rights(self.rights);
                self.state.status = backend.status.lasting();
                self.install(Side::Replica, backend);
                return true;
            }
        }
        false
    }

    /// A new connection of a session that goes on has the rights of now, which are not those of its login if somebody has changed them.
    pub(super) async fn see_to_rights(&self, backend: &mut Backend) -> Result<(), NoBackend> {
        if self.rights == Rights::Unasked {
            return Ok(());
        }
        let node = backend.node.clone();
        let unanswered = |node| {
            let source = LoginError::Unexpected("a closed connection during a privilege check");
            NoBackend::Login { node, source }
        };
        if backend.is_primary {
            let asked = ask(backend).await.ok_or_else(|| unanswered(node))?;
            backend.has_rights(self.rights_of(&asked));
            return Ok(());
        }
        let login = Login {
            database: self.state.database.as_deref().map(str::to_owned),
            ..self.login.clone()
        };
        let patience = self.split.live().reads.causal_wait();
        match renew(backend, &login, self.rights.since(), patience.as_secs_f64()).await {
            Ok(true) => {}
            Ok(false) => return Err(NoBackend::Behind(node)),
            Err(error) => return Err(NoBackend::login(node, error)),
        }
        // They may have changed since this session began. Then the connection is for nobody else, as they may change back.
        let asked = ask(backend).await.ok_or_else(|| unanswered(node))?;
        if !self.rights.are(asked.grants) {
            backend.has_rights(Rights::Unasked);
        }
        Ok(())
    }

    /// As of when the account has what it has.
    fn rights_of(&self, asked: &Asked) -> Rights {
        let Some(position) = asked.position else {
            return Rights::Nothing;
        };
        let who: Who = (self.login.user.clone(), self.told_address());
        Rights::Known {
            since: self.split.grants.since(who, asked.grants, position.unsigned_abs()),
            grants: asked.grants,
            role: position < 0,
        }
    }
}

/// Makes a connection that others had one of this login.
pub(super) async fn log_in_anew(backend: &mut Backend, login: &Login) -> Result<(), NoBackend> {
    let node = backend.node.clone();
    // The new login would keep the role.
    if backend.takes_off_role() && !matches!(say(backend, ROLE_OFF.as_bytes()).await, Ok(Ok(_))) {
        let source = LoginError::Unexpected("a closed connection during SET ROLE NONE");
        return Err(NoBackend::Login { node, source });
    }
    let logged_in = backend.log_in(login).await;
    backend.has_rights(Rights::Unasked);
    logged_in.map_err(|error| NoBackend::login(node, error))
}

/// Asks for the rights on a connection that has just logged in, on which nothing is set yet. None if it is lost.
async fn ask(backend: &mut Backend) -> Option<Asked> {
    put_query(&mut backend.outbound, GRANTS);
    put_query(&mut backend.outbound, POSITION);
    backend.flush().await.ok()?;
    let (stream, seat) = backend.stream();
    tokio::select! {
        biased;
        asked = told(stream) => asked,
        () = seat.ended() => None,
    }
}

async fn told(stream: &mut DoorStream) -> Option<Asked> {
    let grants = match answer(stream).await {
        Ok(mut grants) => {
            // Each server has its own order.
            grants.sort_unstable();
            let lines: Vec<_> = grants.into_iter().flatten().flatten().collect();
            Some(Checksum::of(&lines.join(&b'\n')))
        }
        Err(QueryError::Refused(error)) if error.code == PASSWORD_EXPIRED => None,
        Err(_) => return None,
    };
    let position = match answer(stream).await {
        Ok(rows) => number(&rows),
        Err(QueryError::Refused(_)) => None,
        Err(_) => return None,
    };
    Some(Asked {
        grants: grants.unwrap_or_default(),
        position: grants.map(|_| position.unwrap_or_default()),
    })
}

fn number(rows: &[Row]) -> Option<i64> {
    let value = rows.first()?.first()?.as_deref()?;
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// Sees to it that a new connection to a replica was logged in after the replica had the accounts as of `since`: waits for them, and
/// logs in once more. False if they do not come in time.
async fn renew(backend: &mut Backend, login: &Login, since: u64, patience_s: f64) -> Result<bool, LoginError> {
    if backend.server.applied() >= since {
        return Ok(true);
    }
    let wait = format!("SELECT MASTER_GTID_WAIT('0-1-{since}',{patience_s:.3})");
    let waited = say(backend, wait.as_bytes()).await;
    let waited = waited.map_err(|_| LoginError::Unexpected("a closed connection while waiting for account changes"))?;
    if waited.ok().and_then(|outcome| outcome.first?.number()) != Some(0) {
        return Ok(false);
    }
    backend.server.raise(since);
    backend.log_in(login).await.map(|()| true)
}
