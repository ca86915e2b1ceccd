//! What the engines should have, and the administrators' logins with which to make it so. It is a secret itself.

use std::collections::BTreeMap;

use quorate_mariadb::install::password_hash;
use serde::{Deserialize, Serialize};

use super::target::Target;
use super::{mariadb, redis};
use crate::credentials::S3_ADMIN;
use crate::secrets::SecretSet;
use crate::secrets::s3::access_key;
use crate::site::accounts::{Endpoint, is_at};

/// A cluster without declared accounts is listed too, so that its removed ones are locked.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// Identifies the declarations, so that a Job can tell whether its Secret is current.
    pub(super) declarations: String,
    pub(super) mariadb: Vec<Target<BTreeMap<String, mariadb::User>>>,
    /// The ACL rules by user.
    pub(super) redis: Vec<Target<BTreeMap<String, String>>>,
    pub(super) buckets: Vec<Target<Vec<String>>>,
}

impl Plan {
    pub(crate) fn new(declarations: String) -> Self {
        Self {
            declarations,
            ..Self::default()
        }
    }

    /// Adds a MariaDB cluster. `admin` names the password of its user `admin`.
    pub(crate) fn add_mariadb(&mut self, secrets: &SecretSet, at: Endpoint, admin: &str) -> anyhow::Result<()> {
        let accounts = secrets
            .accounts()
            .filter(|(it, _)| is_at(it.mariadb.as_ref(), &at.cluster));
        let users = accounts.map(|(account, state)| {
            let hashes = state
                .accepted()
                .into_iter()
                .map(|it| password_hash(&it.derive("mariadb")));
            let user = mariadb::User {
                hashes: hashes.collect(),
                databases: account.rights.databases.iter().cloned().collect(),
            };
            (account.name.clone(), user)
        });
        self.mariadb.push(Target {
            wanted: users.collect(),
            address: at.address,
            user: "admin".to_owned(),
            password: secrets.state(admin)?.current().line().to_owned(),
        });
        Ok(())
    }

    /// Adds a Redis Cluster. `admin` names the password of its user `default`.
    pub(crate) fn add_redis(&mut self, secrets: &SecretSet, at: Endpoint, admin: &str) -> anyhow::Result<()> {
        let accounts = secrets
            .accounts()
            .filter(|(it, _)| is_at(it.redis.as_ref(), &at.cluster));
        let users = accounts.filter_map(|(account, state)| {
            let passwords = Vec::from_iter(state.accepted().into_iter().map(|it| it.derive("redis")));
            let rules = redis::rules(&account.name, account.rights.redis_prefix.as_ref()?, &passwords);
            Some((account.name.clone(), rules))
        });
        self.redis.push(Target {
            wanted: users.collect(),
            address: at.address,
            user: "default".to_owned(),
            password: secrets.state(admin)?.current().value().to_owned(),
        });
        Ok(())
    }

    /// Adds a SeaweedFS cluster. `admin` names the secret key of its identity `app`.
    pub(crate) fn add_s3(&mut self, secrets: &SecretSet, at: Endpoint, admin: &str) -> anyhow::Result<()> {
        let accounts = secrets.accounts().filter(|(it, _)| is_at(it.s3.as_ref(), &at.cluster));
        let (wanted, key) = (
            Vec::from_iter(accounts.flat_map(|(it, _)| it.rights.buckets.clone())),
            secrets.state(admin)?.current(),
        );
        self.buckets.extend((!wanted.is_empty()).then(|| Target {
            wanted,
            address: at.address,
            user: access_key(S3_ADMIN, key),
            password: key.value().to_owned(),
        }));
        Ok(())
    }

    pub(crate) fn text(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string(self)?)
    }
}
