//! Stops all writers on the source, including those that `read_only` exempts.
//!
//! A lock would end with this process and release the waiting writes. Locked accounts survive even a server restart.

use std::time::Duration;

use quorate_copy::{Session, sample};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::accounts::Account;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};

/// Held by the session that fences a server.
pub(crate) const LOCK: &str = "quorate_adopt_fence";
const CLIENTS: &str = "SELECT id, user FROM information_schema.processlist WHERE id <> CONNECTION_ID() \
    AND user <> 'system user' AND command NOT IN ('Binlog Dump', 'Daemon')";

/// The source's settings before the fence. They are stored in the tier first, so that another run can restore them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fence {
    /// Every unlocked account but the migration's, quoted.
    accounts: Vec<String>,
    read_only: bool,
    tx_read_only: bool,
    event_scheduler: bool,
}

impl Fence {
    /// Reads the current settings and changes nothing.
    pub(crate) async fn plan(source: &mut Session) -> Result<Self> {
        let (own, read_only, tx_read_only, event_scheduler): (String, bool, bool, bool) = source
            .one("SELECT CURRENT_USER(), @@read_only, @@GLOBAL.tx_read_only, @@event_scheduler='ON'")
            .await?;
        let mut accounts = Account::read_all(source).await?;
        accounts.retain(|account| account.can_log_in() && account.name() != own);
        Ok(Self {
            accounts: accounts.iter().map(Account::quoted).collect(),
            read_only,
            tx_read_only,
            event_scheduler,
        })
    }

    /// Whether it still stops the applications. A restart resets the variables, and `--follow-back` can add accounts.
    pub(crate) async fn holds(&self, source: &mut Session) -> Result<bool> {
        let now = Self::plan(source).await?;
        Ok(now
            .accounts
            .iter()
            .all(|account| now.read_only && !self.accounts.contains(account)))
    }

    /// Makes [`Self::lift`] leave `locked` as they are, and start the scheduler if there are events to run.
    pub(crate) fn amend(&mut self, locked: &[String], has_events: bool) {
        self.accounts.retain(|account| !locked.contains(account));
        self.event_scheduler |= has_events;
    }

    /// Whether all other accounts were already locked.
    pub(crate) const fn locks_nothing(&self) -> bool {
        self.accounts.is_empty()
    }

    /// Returns when no other client is connected. The caller limits the time.
    pub(crate) async fn raise(&self, source: &mut Session) -> Result<()> {
        if !source.lock(LOCK, 0).await? {
            return Err(Error::failed("another migration is fencing the source"));
        }
        if let Some(lock) = self.alter_accounts("LOCK") {
            source.run(lock).await?;
        }
        // Stops applications that share the migration's account.
        source.run("SET GLOBAL tx_read_only=1").await?;
        if self.event_scheduler {
            source.run("SET GLOBAL event_scheduler=OFF").await?;
        }
        // Before read_only, which waits for table locks and running writes.
        disconnect(source, |_| true).await?;
        Ok(source.run("SET GLOBAL read_only=1").await?)
    }

    /// Fails if anything has reopened the source, or could still commit there.
    pub(crate) async fn verify(source: &mut Session) -> Result<()> {
        let now = Self::plan(source).await?;
        if !now.locks_nothing() || !now.read_only || !now.tx_read_only || now.event_scheduler {
            return Err(Error::refused(
                "the source was made writable during the cutover",
                "stop the failover automation or configuration management that changes it",
            ));
        }
        require_no_prepared(source).await
    }

    /// Restores the source on a new connection. Safe to repeat, and after a partial [`Self::raise`].
    pub(crate) async fn lift(&self, endpoint: &Endpoint) -> Result<()> {
        let mut source = endpoint.open("source").await?;
        // An abandoned statement of the fencing session must not take effect later.
        source.seize(LOCK).await?;
        for statement in self.undo() {
            source.run(statement).await?;
        }
        Ok(())
    }

    /// SQL with which the migration's account can lift the fence by hand.
    pub(crate) fn undo_script(&self) -> String {
        format!("SET SESSION tx_read_only=0; {};", self.undo().join("; "))
    }

    /// SQL that raises it again, without disconnecting the clients.
    pub(crate) fn redo_script(&self) -> String {
        let lock = self
            .alter_accounts("LOCK")
            .map(|sql| format!(" {sql};"))
            .unwrap_or_default();
        format!(
            "SET SESSION tx_read_only=0;{lock} SET GLOBAL read_only=1, GLOBAL tx_read_only=1, GLOBAL event_scheduler=OFF;"
        )
    }

    fn undo(&self) -> Vec<String> {
        let mut statements = vec![format!(
            "SET GLOBAL read_only={}, GLOBAL tx_read_only={}",
            self.read_only, self.tx_read_only
        )];
        statements.extend(self.alter_accounts("UNLOCK"));
        if self.event_scheduler {
            statements.push("SET GLOBAL event_scheduler=ON".to_owned());
        }
        statements
    }

    fn alter_accounts(&self, action: &str) -> Option<String> {
        let accounts = self.accounts.join(", ");
        (!accounts.is_empty())
            .then(|| format!("SET STATEMENT sql_log_bin=0 FOR ALTER USER IF EXISTS {accounts} ACCOUNT {action}"))
    }
}

/// The migration's account stays unlocked, so a client that shares it could go on writing. Connections that end within `seconds`
/// do not count.
pub(crate) async fn require_dedicated_account(session: &mut Session, seconds: u32) -> Result<()> {
    let sql = format!("{CLIENTS} AND user = REGEXP_REPLACE(USER(), '@[^@]*$', '')");
    let mut shared = session.texts::<2>(&sql).await?;
    for _ in 0..seconds {
        if shared.is_empty() {
            break;
        }
        sleep(Duration::from_secs(1)).await;
        let later = session.texts::<2>(&sql).await?;
        shared.retain(|client| later.contains(client));
    }
    let Some([_, user]) = shared.first() else { return Ok(()) };
    let ids = Vec::from_iter(shared.iter().map(|[id, _]| id.clone()));
    Err(Error::refused(
        format!(
            "other connections to the {} use the migration's account `{user}`, which cannot be locked (ids {})",
            session.label,
            sample(&ids)
        ),
        "close them, or give them an account of their own",
    ))
}

/// Returns when no client with a selected user name is connected.
pub(crate) async fn disconnect(session: &mut Session, is_selected: impl Fn(&str) -> bool) -> Result<()> {
    loop {
        let mut clients: Vec<(u64, String)> = session.all(CLIENTS).await?;
        clients.retain(|(_, user)| is_selected(user));
        if clients.is_empty() {
            return Ok(());
        }
        for (id, _) in clients {
            session.kill(id).await?;
        }
        sleep(Duration::from_millis(5)).await;
    }
}

pub(crate) async fn require_no_prepared(session: &mut Session) -> Result<()> {
    if session.all::<mysql_async::Row>("XA RECOVER").await?.is_empty() {
        return Ok(());
    }
    Err(Error::failed(format!(
        "the {} has prepared XA transactions",
        session.label
    )))
}
