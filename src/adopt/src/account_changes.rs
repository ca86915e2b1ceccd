//! Repeats the tier's account statements on the source. Copying the accounts back would also copy what adoption took from them.

use quorate_copy::{ErrorKind, Session, definers, sample};
use quorate_mariadb::schedule::words::{Token, Words};
use quorate_sql::quote::literal;

use crate::accounts::{self, Account};
use crate::binlog::query::Query;
use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::scope::Scope;

/// A statement that fails, as for an account that only the tier has, is reported and skipped. Its text may hold a password.
pub(crate) async fn replay(migration: &Migration, source: &mut Session, scope: &Scope, query: &Query) -> Result<()> {
    let is_protected = |user: &str| {
        [&migration.source.user, &migration.tier.user]
            .iter()
            .any(|own| *own == user)
            || scope.is_own(user)
    };
    if is_unsafe(&String::from_utf8_lossy(&query.text), is_protected) {
        migration.step(
            "warning: skipped an account statement that unlocks an account or may change the migration's own"
                .to_owned(),
        );
        return Ok(());
    }
    if !query.database.is_empty() {
        let _only_in_the_tier = source.enter(&query.database).await;
    }
    source.run(&query.settings).await?;
    match source.run(&query.text).await {
        Err(quorate_copy::Error {
            kind: ErrorKind::Server(code),
            ..
        }) => {
            migration.step(format!(
                "warning: an account statement failed on the source with error {code}; compare SHOW GRANTS"
            ));
        }
        done => done?,
    }
    Ok(source.reset().await?)
}

/// Gives the source a locked copy of the tier's administrator without a password, as the definer of what that account creates.
pub(crate) async fn add_administrator(source: &mut Session, tier: &mut Session) -> Result<()> {
    let sql = "SELECT Host, User, JSON_SET(Priv, '$.authentication_string', 'invalid', '$.account_locked', TRUE) FROM mysql.global_priv \
        WHERE CONCAT(User, '@', Host) = CURRENT_USER()";
    for row in tier.texts::<3>(sql).await? {
        // It would shadow an account of the same name at `%`.
        if Account::read_all(source)
            .await?
            .iter()
            .all(|account| account.user != row[1])
        {
            let [host, user, entry] = row.map(|text| literal(&text));
            source
                .run(format!(
                    "INSERT INTO mysql.global_priv VALUES ({host}, {user}, {entry})"
                ))
                .await?;
        }
    }
    Ok(source.run("FLUSH PRIVILEGES").await?)
}

/// Fails if an object that works in the tier would lack its definer on the source.
pub(crate) async fn require_definers(source: &mut Session, tier: &mut Session) -> Result<()> {
    let mut missing = definers(tier).await?;
    let (old, new) = (Account::read_all(source).await?, Account::read_all(tier).await?);
    missing.retain(|definer| new.iter().any(|it| it.name() == *definer) && !old.iter().any(|it| it.name() == *definer));
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error::refused(
        format!(
            "views, routines, triggers or events have the definers {}, which the source lacks",
            sample(&missing)
        ),
        "in the tier, create those objects again with a DEFINER that came from the source",
    ))
}

/// Whether the statement could lift the fence or lock the migration out.
fn is_unsafe(sql: &str, is_protected: impl Fn(&str) -> bool) -> bool {
    let is_creation = Words::new(sql).consume(&["CREATE", "USER"]);
    Words::new(sql).any(|token| match token {
        Token::Word(word) if word.eq_ignore_ascii_case("CURRENT_USER") => true,
        Token::Word(word) if word.eq_ignore_ascii_case("UNLOCK") => !is_creation,
        Token::Word(name) | Token::Quoted(name) => {
            is_protected(&name) || (!name.is_empty() && accounts::is_reserved(&name))
        }
        Token::Symbol(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fence_and_the_migrations_account_are_protected() {
        for (sql, expected) in [
            ("DROP USER 'mover'@'%'", true),
            ("ALTER USER CURRENT_USER() IDENTIFIED BY 'x'", true),
            ("ALTER USER app ACCOUNT UNLOCK", true),
            ("CREATE USER late IDENTIFIED BY '' ACCOUNT UNLOCK", false),
            ("GRANT SELECT ON shop.* TO app", false),
        ] {
            assert_eq!(is_unsafe(sql, |user| user == "mover"), expected, "{sql}");
        }
    }
}
