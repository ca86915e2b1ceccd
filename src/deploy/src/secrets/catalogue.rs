//! Which secrets a site has, and who checks each.

use std::path::Path;

use anyhow::Context as _;
use quorate_api::rotation::Rotation;
use quorate_mariadb::rotated::Rotated;
use quorate_mariadb::secrets::{AGENT_USER, REPLICATION_USER, ROUTER_USER};

use super::state::State;
use super::tokens;
use crate::site::accounts::{Account, is_at};

/// One secret of a site.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    /// Its path below `secrets`, and its name in `quorate secrets rotate`.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) used_by_routers: bool,
}

/// Who checks a secret.
#[derive(Debug, Clone)]
pub(crate) enum Kind {
    /// The supervisors.
    AdminToken,
    Mariadb {
        cluster: String,
        user: String,
    },
    Redis,
    S3,
    /// The model registry.
    RegistryToken,
    /// The engines of a declared account.
    Account(Box<Account>),
}

impl Entry {
    pub(crate) fn new(name: impl Into<String>, kind: Kind) -> Self {
        Self {
            name: name.into(),
            kind,
            used_by_routers: false,
        }
    }

    /// The password of a MariaDB user.
    pub(crate) fn mariadb(name: impl Into<String>, cluster: &str, user: &str) -> Self {
        let (cluster, user) = (cluster.to_owned(), user.to_owned());
        Self::new(name, Kind::Mariadb { cluster, user })
    }

    /// The password in one of the files that a MariaDB agent reads. `dir` is their directory below `secrets`.
    pub(crate) fn of_agent(dir: &str, file: &str, cluster: &str) -> Self {
        let user = match file {
            "agent" => AGENT_USER,
            "replication" => REPLICATION_USER,
            "router" => ROUTER_USER,
            other => other,
        };
        Self {
            used_by_routers: user == ROUTER_USER,
            ..Self::mariadb(format!("{dir}/{file}"), cluster, user)
        }
    }

    pub(crate) fn account(account: Account) -> Self {
        Self::new(account.secret_name(), Kind::Account(Box::new(account)))
    }

    /// Reads the secret in `dir`, as [`State::open`] does, and keeps the admin token's record current.
    pub(crate) fn open(&self, dir: &Path) -> anyhow::Result<State> {
        match self.kind {
            Kind::AdminToken => tokens::open(dir, &self.name),
            _ => State::open(dir, &self.name),
        }
    }
}

/// A site's secrets with their values. It has no `Debug`, because it holds them.
#[derive(Default)]
pub(crate) struct SecretSet(Vec<(Entry, State)>);

impl SecretSet {
    /// Reads the secrets in `dir`, and generates the new ones.
    pub(crate) fn open(dir: &Path, entries: Vec<Entry>) -> anyhow::Result<Self> {
        let opened = entries
            .into_iter()
            .map(|entry| entry.open(dir).map(|state| (entry, state)));
        opened.collect::<anyhow::Result<_>>().map(Self)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(Entry, State)> {
        self.0.iter()
    }

    /// `name` may begin with `secrets/`.
    pub(crate) fn state(&self, name: &str) -> anyhow::Result<&State> {
        let name = name.strip_prefix("secrets/").unwrap_or(name);
        let found = self.iter().find(|(entry, _)| entry.name == name);
        found
            .map(|(_, state)| state)
            .with_context(|| format!("the site has no secret `{name}`"))
    }

    pub(crate) fn accounts(&self) -> impl Iterator<Item = (&Account, &State)> {
        self.iter().filter_map(|(entry, state)| match &entry.kind {
            Kind::Account(account) => Some((&**account, state)),
            _ => None,
        })
    }

    /// The unfinished rotations.
    pub(crate) fn rotations(&self) -> Vec<Rotation> {
        let rotations = self.iter().filter_map(|(entry, state)| {
            Some(Rotation {
                name: entry.name.clone(),
                stage: state.stage()?,
                generation: state.current().generation,
                used_by_routers: entry.used_by_routers,
            })
        });
        rotations.collect()
    }

    /// The content of [`quorate_api::rotation::FILE`].
    pub(crate) fn rotations_file(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string(&self.rotations())?)
    }

    /// The content of [`quorate_mariadb::rotated::FILE`] for the agents of a cluster.
    pub(crate) fn mariadb_file(&self, own: &str) -> anyhow::Result<String> {
        let mut rotated = Rotated::default();
        for (entry, state) in self.iter().filter(|(_, state)| state.is_rotated()) {
            match &entry.kind {
                Kind::Mariadb { cluster, user } if cluster == own => {
                    rotated.accept(user, state.accepted().iter().map(|it| it.line()));
                }
                Kind::Account(account) if is_at(account.mariadb.as_ref(), own) && state.oldest() > 1 => {
                    rotated.revoke(&account.name, state.oldest());
                }
                _ => {}
            }
        }
        Ok(serde_json::to_string(&rotated)?)
    }
}
