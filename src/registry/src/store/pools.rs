//! Each pool's rollout state, as one JSON document.

use std::collections::BTreeMap;

use mysql_async::prelude::Queryable;

use super::Locked;
use crate::Result;
use crate::rollout::Pool;

/// Pools by name.
pub(crate) type Pools = BTreeMap<String, Pool>;

pub(crate) async fn all(db: &mut impl Queryable) -> Result<Pools> {
    let rows: Vec<(String, String)> = db.query("SELECT pool, state FROM registry_pools").await?;
    rows.into_iter()
        .map(|(name, state)| Ok((name, serde_json::from_str(&state)?)))
        .collect()
}

/// A pool that was never stored is empty.
pub(crate) async fn load(tx: &mut Locked, name: &str) -> Result<Pool> {
    let state: Option<String> = tx
        .exec_first("SELECT state FROM registry_pools WHERE pool = ?", (name,))
        .await?;
    Ok(state
        .map(|state| serde_json::from_str::<Pool>(&state))
        .transpose()?
        .unwrap_or_default())
}

pub(crate) async fn save(tx: &mut Locked, name: &str, pool: &Pool) -> Result<()> {
    let state = serde_json::to_string(pool)?;
    Ok(tx
        .exec_drop("REPLACE INTO registry_pools (pool, state) VALUES (?, ?)", (name, state))
        .await?)
}
