//! The environment variables of an application.

use crate::secrets::s3::account_keys;
use crate::secrets::state::State;
use crate::site::accounts::Account;

/// SeaweedFS accepts any region, but SDKs need one.
const REGION: &str = "us-east-1";
const NAMES: [&[&str]; 3] = [
    &["DATABASE_URL"],
    &["REDIS_URL", "REDIS_PREFIX"],
    &[
        "AWS_ENDPOINT_URL",
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_REGION",
        "AWS_DEFAULT_REGION",
    ],
];

/// The names of the variables for the engines that the account uses.
pub(crate) fn variable_names(account: &Account) -> impl Iterator<Item = &'static str> {
    let engines = NAMES
        .into_iter()
        .zip([&account.mariadb, &account.redis, &account.s3].map(Option::is_some));
    engines
        .filter(|(_, is_used)| *is_used)
        .flat_map(|(names, _)| names)
        .copied()
}

/// The variables with their values, none of which needs quotes in a shell or for systemd.
pub(crate) fn variables(account: &Account, state: &State) -> Vec<(&'static str, String)> {
    let (name, rights, secret, mut values) = (&account.name, &account.rights, state.current(), Vec::new());
    if let Some((server, database)) = account.mariadb.as_ref().zip(rights.databases.first()) {
        values.push(format!(
            "mysql://{name}:{}@{}/{database}",
            secret.derive("mariadb"),
            server.address
        ));
    }
    if let Some((server, prefix)) = account.redis.as_ref().zip(rights.redis_prefix.as_ref()) {
        values.extend([
            format!("redis://{name}:{}@{}/0", secret.derive("redis"), server.address),
            prefix.clone(),
        ]);
    }
    if let Some(server) = &account.s3 {
        let (id, key) = account_keys(account, secret);
        values.extend([
            format!("http://{}", server.address),
            id,
            key,
            REGION.to_owned(),
            REGION.to_owned(),
        ]);
    }
    variable_names(account).zip(values).collect()
}
