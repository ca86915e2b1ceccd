//! Checks that the copy would replace nothing in the tier that it did not write.

use std::collections::BTreeSet;

use quorate_copy::{Catalog, Session, Table, sample};

use super::Preflight;
use crate::accounts::Account;
use crate::error::Result;
use crate::scope::{Scope, databases, is_catalog};
use crate::state::State;

impl Preflight {
    /// The copy drops databases, so it must never meet data that it did not write.
    pub(super) async fn check_empty(
        &mut self,
        source: &mut Session,
        tier: &mut Session,
        state: Option<&State>,
    ) -> Result<()> {
        let copied = state.map(|state| state.databases.clone()).unwrap_or_default();
        let (scope, mut existing) = (Scope::of_tier(tier, &copied).await?, databases(tier).await?);
        let shared = &existing & &databases(source).await?;
        for name in shared.iter().filter(|name| scope.is_own(name)) {
            self.obstacles.push(format!(
                "both servers have a database `{name}`, which the tier uses itself; rename the source's, or migrate into a tier \
                 that has no SeaweedFS or model registry yet"
            ));
        }
        if state.is_some() {
            return Ok(());
        }
        existing.retain(|name| scope.includes(name));
        let Catalog { tables, programs, .. } = Catalog::read(tier, &existing).await?;
        let (catalog, others): (Vec<&Table>, Vec<&Table>) = tables.iter().partition(|it| is_catalog(&it.name));
        if let Some(table) = catalog.first() {
            self.obstacles.push(format!(
                "the tier's database `{}` holds a model registry's catalog, which must not be dropped; stop the registry, move its \
                 tables into a database `registry` with an account of that name, and configure the registry for it",
                table.schema
            ));
        }
        let objects = others.into_iter().map(Table::quoted);
        let objects = Vec::from_iter(objects.chain(programs.iter().map(ToString::to_string)));
        if !objects.is_empty() {
            self.obstacles.push(format!(
                "the tier is not empty: it has {}; drop them or use a new tier",
                sample(&objects)
            ));
        }
        Ok(())
    }

    /// The copy replaces and locks the tier's accounts that have the name of one of the source's.
    pub(super) async fn check_own_accounts(
        &mut self,
        source: &mut Session,
        tier: &mut Session,
        state: Option<&State>,
    ) -> Result<()> {
        let State { databases, users, .. } = state.cloned().unwrap_or_default();
        let scope = Scope::of_tier(tier, &databases).await?;
        let names = |accounts: Vec<Account>| BTreeSet::from_iter(accounts.into_iter().map(|it| it.user));
        let shared = &names(Account::read_all(source).await?) & &names(Account::read_all(tier).await?);
        for name in shared.difference(&users).filter(|name| scope.is_own(name)) {
            self.obstacles.push(format!(
                "both servers have an account `{name}`, which the tier uses itself; rename the source's"
            ));
        }
        Ok(())
    }
}
