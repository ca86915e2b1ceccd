//! Builds a Redis client from the files that the configuration names. They may be replaced at any time.

use quorate_redis::{Account, Client, Tls, TlsError};

use super::operation::OperationError;
use crate::config::RedisConfig;

pub(super) fn tls(config: &RedisConfig) -> Result<Option<Tls>, TlsError> {
    let files = config.tls.as_ref();
    files
        .map(|it| Tls::load(&it.ca, it.cert.as_deref().zip(it.key.as_deref()), it.name.as_deref()))
        .transpose()
}

pub(super) async fn account(config: &RedisConfig) -> std::io::Result<Account> {
    let password = match &config.password_file {
        Some(file) => Some(tokio::fs::read_to_string(file).await?.trim_end().to_owned()),
        None => None,
    };
    Ok(Account {
        user: config.user.clone(),
        password,
    })
}

/// A client for one operation.
pub(crate) async fn client(config: &RedisConfig) -> Result<Client, OperationError> {
    let remedy = "correct the cluster's `password_file` or `tls` in the supervisors' configuration";
    let account = account(config)
        .await
        .map_err(|error| OperationError::failed(format!("cannot read the Redis password: {error}"), remedy))?;
    let tls = tls(config).map_err(|error| OperationError::failed(error.to_string(), remedy))?;
    Ok(Client::new(account).encrypted(tls))
}
