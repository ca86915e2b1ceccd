//! Checks the `accounts` of `quorate.yaml`, and finds the clusters and addresses of each.

use quorate_output::Problem;

use super::layout::platform::REGISTRY;
use super::layout::routers::{RW, TUNNEL};
use super::validation::wrong;
use super::{Redis, Seaweedfs, Values, response_cache};
use crate::site::accounts::{self, Account, Declaration, Endpoint};

/// How a pod reaches the clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Services,
    Sidecar,
    /// A sidecar, with its `tunnel` port for MariaDB.
    Tunnel,
}

impl Values {
    /// The declared accounts.
    pub(crate) fn declared_accounts(&self) -> impl Iterator<Item = Account> {
        self.accounts.iter().map(|(name, rights)| {
            let has_sidecar = rights.sidecar.unwrap_or(self.routers == 0);
            let access = if has_sidecar { Access::Sidecar } else { Access::Services };
            Account::new(name, rights, self.candidates(rights, access).map(|mut it| it.pop()))
        })
    }

    /// Every cluster of MariaDB, of Redis and of SeaweedFS that can have accounts.
    pub(crate) fn endpoints(&self, access: Access) -> [Vec<Endpoint>; 3] {
        let at = |cluster: &str, (service, standard): (&str, u16), own: u16| Endpoint {
            cluster: cluster.to_owned(),
            address: match access {
                Access::Services => format!("{service}.{}.svc.{}:{standard}", self.namespace, self.cluster_domain),
                Access::Sidecar | Access::Tunnel => format!("127.0.0.1:{own}"),
            },
        };
        let mysql = if access == Access::Tunnel { TUNNEL } else { RW };
        let redis = self.redis.iter().filter(|it| it.name != response_cache::NAME);
        [
            Vec::from_iter(self.clusters.keys().map(|it| at(it, (&format!("{it}-rw"), RW), mysql))),
            Vec::from_iter(redis.map(|it| at(&it.name, (&it.name, Redis::PORT), it.port))),
            Vec::from_iter(
                self.seaweedfs
                    .iter()
                    .map(|it| at(&it.name, (it.service(), Seaweedfs::PORT), it.port)),
            ),
        ]
    }

    /// For each engine, the clusters that the declaration names, or else all.
    fn candidates(&self, rights: &Declaration, access: Access) -> [Vec<Endpoint>; 3] {
        self.endpoints(access).map(|mut all| {
            let is_named = |it: &Endpoint| rights.clusters.contains(&it.cluster);
            if all.iter().any(is_named) {
                all.retain(is_named);
            }
            all
        })
    }

    pub(super) fn check_accounts(&self) -> Result<(), Problem> {
        let all = self.endpoints(Access::Sidecar);
        accounts::check(&self.accounts, all.each_ref().map(|it| !it.is_empty()))
            .or_else(|(what, remedy)| wrong(what, remedy))?;
        let names = Vec::from_iter(all.iter().flatten().map(|it| it.cluster.as_str()));
        for (name, rights) in &self.accounts {
            if let Some(cluster) = names.iter().find(|it| **it == "accounts" || it.starts_with("account-")) {
                return wrong(
                    format!("the files of `accounts` would replace those of the cluster `{cluster}`"),
                    "remove `accounts`",
                );
            }
            let mut engines = self
                .candidates(rights, Access::Sidecar)
                .into_iter()
                .zip(rights.engines());
            // There is no default among several: adding a cluster could move the account away from its data.
            if engines.any(|(clusters, is_used)| is_used && clusters.len() > 1)
                || rights.clusters.iter().any(|it| !names.contains(&it.as_str()))
            {
                let remedy = format!(
                    "where an engine has several clusters, list one of them there. The site has {}",
                    names.join(", ")
                );
                return wrong(
                    format!("accounts.{name}.clusters does not select one cluster of each engine"),
                    &remedy,
                );
            }
            self.check_account(name, rights)?;
        }
        Ok(())
    }

    fn check_account(&self, name: &str, rights: &Declaration) -> Result<(), Problem> {
        let is_label = |it: &str| it.len() <= 63 && it.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        if let Some(namespace) = rights.namespace.as_ref().filter(|it| it.is_empty() || !is_label(it)) {
            return wrong(
                format!("accounts.{name}.namespace is {namespace:?}"),
                "name an existing namespace",
            );
        }
        if self.routers == 0 && (rights.sidecar == Some(false) || self.sidecar == super::Sidecar::Classic) {
            return wrong(
                format!("accounts.{name} needs the Services, but routers is 0"),
                "set `routers: 2`",
            );
        }
        let registry = self
            .platform
            .iter()
            .filter(|it| it.has_registry())
            .map(|it| &it.registry.bucket);
        match registry.into_iter().find(|it| rights.buckets.contains(it)) {
            Some(bucket) => wrong(
                format!("accounts.{name}.buckets has `{bucket}`, the bucket of {REGISTRY}"),
                "choose another name",
            ),
            None => Ok(()),
        }
    }
}
