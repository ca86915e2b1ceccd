//! Makes a Redis Cluster of the lab's servers.

use anyhow::Context as _;
use futures_util::future::try_join_all;
use quorate_api::redis::RedisTls;
use quorate_deploy::redis_cluster::form_with_pairs;
use quorate_redis::{Account, Client, Tls};

use super::dir::LabDir;
use super::hosts::redis_pairs;
use super::inventory::Inventory;
use super::redis::tls;
use super::spec::LabSpec;

/// Forms each cluster, unless it exists from an earlier start.
pub(super) async fn form(dir: &LabDir, inventory: &Inventory) -> anyhow::Result<()> {
    let spec = LabSpec::load(dir)?.context("the lab has no layout")?;
    let tls = match spec.redis_tls {
        false => None,
        true => {
            let RedisTls { ca, cert, key, name } = tls(dir, &inventory.redis[0].id);
            Some(Tls::load(&ca, cert.as_deref().zip(key.as_deref()), name.as_deref())?)
        }
    };
    let client = Client::new(Account::default()).encrypted(tls);
    let clusters = Vec::from_iter(spec.redis_clusters().iter().map(|it| spec.redis_addresses(&it.name)));
    let (masters, pairs) = (spec.redis_shards(), redis_pairs(&spec));
    let forming = clusters
        .iter()
        .map(|nodes| form_with_pairs(&client, nodes, masters.into(), &pairs));
    try_join_all(forming).await.map(drop)
}
