//! The ACL users of the declared accounts. They are changed through a router, and the agents keep them on all nodes.
//!
//! Inputs: the wanted rules, and those of one master. Rule: a user is ours if it may use a channel that begins with
//! [`MARKER`]; the rest of that name identifies its rules. Invariant: no other user is changed.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use quorate_output::Problem;
use quorate_redis::{ACCOUNT_MARKER as MARKER, Account, Client};

use super::target::{Target, name_taken};
use crate::credentials::sha256_hex;

/// A router holds a command during a failover, and then waits for the agents to store the change.
const REPLY_MAX: Duration = Duration::from_secs(30);
/// Key patterns do not apply to the commands that list names, or that change what all users share.
const COMMANDS: &str = "+@all -@admin -@dangerous +info +sort +sort_ro -scan -randomkey -function -script|flush -script|kill \
    -script|debug -cluster -pubsub|channels -pubsub|shardchannels -client|tracking";
/// Redis allows `PSUBSCRIBE` only for a pattern that a rule has literally. Celery's workers subscribe to these.
const CELERY_PATTERNS: [&str; 3] = ["/0.celery.pidbox", "/0.celeryev/worker.*", "/0.celeryev/*"];

/// The rules of an account with these passwords.
pub(super) fn rules(name: &str, prefix: &str, passwords: &[String]) -> String {
    let hashes = String::from_iter(passwords.iter().map(|it| format!(" #{}", sha256_hex(it))));
    let patterns = String::from_iter(CELERY_PATTERNS.map(|it| format!(" &{prefix}{it}")));
    marked(
        name,
        &format!("on{hashes} ~{prefix}* resetchannels &{prefix}*{patterns} {COMMANDS}"),
    )
}

fn marked(name: &str, rules: &str) -> String {
    format!("{rules} {MARKER}{name}:{}", &sha256_hex(rules)[..16])
}

fn marker(rules: &str) -> Option<&str> {
    rules.split(' ').find(|word| word.starts_with(MARKER))
}

pub(super) async fn apply(target: &Target<BTreeMap<String, String>>) -> anyhow::Result<()> {
    let client = Client::new(Account {
        user: None,
        password: Some(target.password.clone()),
    });
    let mut router = client
        .keyspace(&target.address, REPLY_MAX)
        .await
        .context("connecting to Redis")?;
    let present = router.user_rules().await.context("reading Redis's ACL users")?;
    for (name, rules) in changes(&target.wanted, &present)? {
        // Redis's message could quote a password hash.
        let replaced = router.create_user(&name, &rules).await;
        replaced.map_err(|error| {
            anyhow::anyhow!(
                "setting the Redis user `{name}`: {}",
                error.code().unwrap_or("no reply")
            )
        })?;
    }
    Ok(())
}

/// A removed account loses its commands too, because `off` does not affect open connections.
fn changes(
    wanted: &BTreeMap<String, String>,
    present: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Problem> {
    let (ours, others): (Vec<_>, Vec<_>) = present.iter().partition(|(_, rules)| marker(rules).is_some());
    if let Some((name, _)) = others.iter().find(|(name, _)| wanted.contains_key(*name)) {
        return Err(name_taken("Redis", name));
    }
    let mut all = BTreeMap::from_iter(
        ours.iter()
            .map(|(name, _)| ((*name).clone(), marked(name, "off resetchannels -@all"))),
    );
    all.extend(wanted.clone());
    all.retain(|name, rules| present.get(name).and_then(|it| marker(it)) != marker(rules));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_users_are_changed_and_only_if_they_differ() {
        let user = |name: &str, password: &str| (name.to_owned(), rules(name, "a:", &[password.to_owned()]));
        let foreign = ("legacy".to_owned(), "on nopass ~* +@all".to_owned());
        let present = BTreeMap::from([user("same", "1"), user("rotated", "1"), user("removed", "1"), foreign]);
        let found = changes(
            &[user("same", "1"), user("rotated", "2"), user("new", "1")].into(),
            &present,
        )
        .unwrap();
        assert!(found.keys().eq(["new", "removed", "rotated"]) && found["removed"].starts_with("off "));
        assert!(changes(&[user("legacy", "1")].into(), &present).is_err());
    }
}
