//! Stops the applications' writes in a tier. The agents own `read_only` and the event scheduler, so it uses only changes that
//! replicate and survive a failover: it locks the accounts and drops the events.

use quorate_copy::{Program, Session};
use serde::{Deserialize, Serialize};

use crate::accounts::{self, Account};
use crate::error::{Error, Result};
use crate::scope::Scope;
use crate::{events, fence};

/// What the fence takes away. It is stored first, so that another run can put it back.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TierFence {
    /// The unlocked accounts but Quorate's, the filers', the model registry's and the administrator's, quoted.
    pub(crate) accounts: Vec<String>,
    pub(crate) events: Vec<Program>,
}

impl TierFence {
    /// Changes nothing.
    pub(crate) async fn plan(tier: &mut Session, scope: &Scope) -> Result<Self> {
        let own: String = tier.one("SELECT CURRENT_USER()").await?;
        let mut accounts = Account::read_all(tier).await?;
        accounts
            .retain(|account| account.can_log_in() && account.name() != own && is_application(scope, &account.user));
        Ok(Self {
            accounts: accounts.iter().map(Account::quoted).collect(),
            events: events::read(tier, scope).await?,
        })
    }

    /// Returns when no application is connected to the primary. The caller limits the time.
    pub(crate) async fn raise(&self, tier: &mut Session, scope: &Scope) -> Result<()> {
        tier.seize(fence::LOCK).await?;
        accounts::alter(tier, &self.accounts, "LOCK").await?;
        if events::read(tier, scope).await? != self.events {
            return Err(Error::failed("an event changed in the tier during the revert"));
        }
        for event in &self.events {
            event.remove(tier).await?;
        }
        fence::disconnect(tier, |user| is_application(scope, user)).await
    }

    /// Fails if anything has reopened the tier, or could still commit there.
    pub(crate) async fn verify(tier: &mut Session, scope: &Scope) -> Result<()> {
        if Self::plan(tier, scope).await? != Self::default() {
            return Err(Error::refused(
                "the tier has an unlocked account or an event, so it can take writes",
                "find what has created it, and repeat the command",
            ));
        }
        fence::require_no_prepared(tier).await
    }

    /// Safe to repeat, and after a partial [`Self::raise`].
    pub(crate) async fn lift(&self, tier: &mut Session) -> Result<()> {
        accounts::alter(tier, &self.accounts, "UNLOCK").await?;
        let present = events::read(tier, &Scope::default()).await?;
        for event in &self.events {
            if !present
                .iter()
                .any(|it| it.schema == event.schema && it.name == event.name)
            {
                event.create(tier).await?;
            }
        }
        Ok(())
    }
}

/// The process list shows a login in progress as `unauthenticated user`, which counts.
fn is_application(scope: &Scope, user: &str) -> bool {
    user.is_empty() || !(accounts::is_reserved(user) || scope.is_own(user))
}
