//! Stops all writers on the source, including those that `read_only` exempts.
//!
//! A lock would end with this process and release the waiting writes. Locked accounts survive even a server restart.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::accounts::Account;
use crate::error::{Error, Result, tolerate};
use crate::session::{Endpoint, Session, sample};

/// Held on the source by the session that fences it.
const LOCK: &str = "quorate_adopt_fence";
const ER_NO_SUCH_THREAD: u16 = 1094;
const CLIENTS: &str = "SELECT id FROM information_schema.processlist WHERE id <> CONNECTION_ID() \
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

    /// The migration's account stays unlocked, and a client that shares it could override `tx_read_only`.
    pub(crate) async fn require_dedicated_account(source: &mut Session) -> Result<()> {
        let shared: Vec<String> = source
            .all(&format!("{CLIENTS} AND user = REGEXP_REPLACE(USER(), '@[^@]*$', '')"))
            .await?;
        if shared.is_empty() {
            return Ok(());
        }
        Err(Error::refused(
            format!(
                "other connections to the source use the migration's account, which cannot be locked (ids {})",
                sample(&shared)
            ),
            "close them, or pass a dedicated account with --source-user",
        ))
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
        loop {
            let clients: Vec<u64> = source.all(CLIENTS).await?;
            if clients.is_empty() {
                return source.run("SET GLOBAL read_only=1").await;
            }
            for id in clients {
                kill(source, id).await?;
            }
            sleep(Duration::from_millis(5)).await;
        }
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
        if !source.all::<mysql_async::Row>("XA RECOVER").await?.is_empty() {
            return Err(Error::failed("the source has prepared XA transactions"));
        }
        Ok(())
    }

    /// Restores the source on a new connection. Safe to repeat, and after a partial [`Self::raise`].
    pub(crate) async fn lift(&self, endpoint: &Endpoint) -> Result<()> {
        let mut source = Session::open("source", endpoint).await?;
        // An abandoned statement of the fencing session must not take effect later.
        if let Some(id) = source.lock_owner(LOCK).await? {
            kill(&mut source, id).await?;
        }
        if !source.lock(LOCK, 30).await? {
            return Err(Error::failed(
                "the session that fenced the source did not end within 30 s",
            ));
        }
        for statement in self.undo() {
            source.run(statement).await?;
        }
        Ok(())
    }

    /// SQL with which the migration's account can lift the fence by hand.
    pub(crate) fn undo_script(&self) -> String {
        format!("SET SESSION tx_read_only=0; {};", self.undo().join("; "))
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

async fn kill(source: &mut Session, id: u64) -> Result<()> {
    tolerate(
        ER_NO_SUCH_THREAD,
        source.run(format!("KILL SOFT CONNECTION {id}")).await,
    )
}
