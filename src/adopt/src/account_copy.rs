//! Copies accounts, roles and privileges through the grant tables.
//!
//! GRANT cannot do it: the tier's administrator lacks READ ONLY ADMIN, so it cannot grant ALL, and table privileges
//! need their tables to exist.

use mysql_async::Row;
use quorate_copy::{Session, list};
use quorate_sql::quote::{identifier, literal};
use serde_json::json;

use crate::accounts::Account;
use crate::error::Result;
use crate::state::State;

const GRANT_TABLES: [&str; 6] = [
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
];

/// Replaces the tier's accounts that share a user name with the source's, since `app@localhost` would shadow `app@%`.
/// All copies are locked.
pub(crate) async fn copy(source: &mut Session, tier: &mut Session, state: &mut State) -> Result<()> {
    let administrator: String = tier.one("SELECT CURRENT_USER()").await?;
    let migrator: String = source.one("SELECT CURRENT_USER()").await?;
    let mut accounts = Account::read_all(source).await?;
    accounts.retain(|account| !account.is_reserved() && account.name() != administrator);
    state.users.extend(accounts.iter().map(|account| account.user.clone()));
    let unlock = accounts
        .iter()
        .filter(|account| account.can_log_in() && account.name() != migrator);
    state.unlock = unlock.map(Account::quoted).collect();
    state
        .tier_accounts
        .retain(|name| accounts.iter().all(|account| account.quoted() != *name));
    state.unlock.extend(state.tier_accounts.iter().cloned());
    state.save(tier).await?;
    if state.users.is_empty() {
        return Ok(());
    }
    let users = list(state.users.iter().map(|user| literal(user)));
    let copied = format!(
        "User IN ({users}) AND CONCAT(User, '@', Host) <> {}",
        literal(&administrator)
    );
    // Routers check logins against this table, so an account that stays is replaced, never absent.
    let kept = list(
        accounts
            .iter()
            .map(Account::name)
            .chain([administrator])
            .map(|name| literal(&name)),
    );
    let mut entries = Vec::new();
    for mut account in accounts {
        account.adapt();
        if account.can_log_in() {
            account.entry["account_locked"] = json!(true);
        }
        entries.push(list(
            [account.host, account.user, account.entry.to_string()].map(|text| literal(&text)),
        ));
    }
    tier.run(format!(
        "DELETE FROM mysql.global_priv WHERE {copied} AND CONCAT(User, '@', Host) NOT IN ({kept})"
    ))
    .await?;
    replace(tier, "global_priv (Host, User, Priv)", &entries).await?;
    for table in GRANT_TABLES {
        let rows: Vec<Row> = source
            .all(&format!("SELECT * FROM mysql.{table} WHERE {copied}"))
            .await?;
        tier.run(format!("DELETE FROM mysql.{table} WHERE {copied}")).await?;
        let Some(first) = rows.first() else { continue };
        let columns = list(first.columns_ref().iter().map(|column| identifier(&column.name_str())));
        let values = |row: &Row| {
            list(
                (0..row.len())
                    .filter_map(|index| row.as_ref(index))
                    .map(|value| value.as_sql(false)),
            )
        };
        replace(
            tier,
            &format!("{table} ({columns})"),
            &rows.iter().map(values).collect::<Vec<_>>(),
        )
        .await?;
    }
    Ok(tier.run("FLUSH PRIVILEGES").await?)
}

async fn replace(tier: &mut Session, table: &str, rows: &[String]) -> Result<()> {
    for chunk in rows.chunks(500) {
        tier.run(format!("REPLACE INTO mysql.{table} VALUES ({})", chunk.join("), (")))
            .await?;
    }
    Ok(())
}
