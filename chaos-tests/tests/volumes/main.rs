//! Copies of volumes on real SeaweedFS servers, each scenario with a cluster of its own.
//!
//! ```text
//!   absence   a server is away for a moment, or hangs
//!   returns   it comes back with other objects than the rest
//!   damage    torn, corrupt and read-only copies
//!   copying   somebody dies during a repair, or holds the lock
//!   layout    placement, room, shards, and volumes that share a number
//!   leftovers what a repair that was broken off leaves behind
//!   space     many objects, and the files of unmounted copies
//!   masters   volume ids, scripts and TLS
//!   policies  buckets that go on with fewer copies, or do not
//!   default_policy  S3 uploads while servers are down
//!   quorum    the replicated record, and operations through the API
//! ```
//! Servers have no parent. `a` and `b` have the volume at first, `c` and `d` do not. Nothing here asserts a time.

mod absence;
mod agents;
mod chunks;
mod copying;
mod damage;
mod default_policy;
mod durability;
mod layout;
mod leftovers;
mod masters;
mod policies;
mod quorum;
mod returns;
mod space;

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::seaweedfs::{Layout, Store};
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::{stays, until};
use serde_json::json;

/// What every volume begins with, and the size of each.
const FIRST: [u64; 3] = [1, 2, 3];
const SMALL: usize = 9000;
/// For as long as this it is watched that something does not happen. Supervisors look every second.
const WATCHED: Duration = Duration::from_secs(4);

fn up(layout: &Layout<'_>) -> Result<Store> {
    set_up_test(|| Store::up(&binary()?, layout))
}

/// Servers in racks of their own, and a volume with two copies and [`FIRST`].
fn with_a_volume<const N: usize>() -> Result<(Store, u32, [usize; N])> {
    let store = up(&Layout::of(&[1, 2, 3, 4, 5][..N]))?;
    let (volume, servers) = store.volume::<N>("010")?;
    store.put(volume, &FIRST, SMALL, &servers[..2])?;
    Ok((store, volume, servers))
}

/// Waits until `quorate storage` with these words says something.
fn says(store: &Store, words: &str, text: &str) -> Result<()> {
    until(text, || {
        let said = store.storage(words)?;
        ensure!(said.contains(text), "{said}");
        Ok(true)
    })
}

/// The output of a command that uses the supervisors' API. It may report findings, and must not fail otherwise.
fn operate(store: &Store, words: &str) -> Result<String> {
    let output = store.group()?.quorate(words)?;
    ensure!(matches!(output.status.code(), Some(0 | 5)), "{words}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn no_steps(store: &Store) -> Result<bool> {
    let steps = store.steps()?;
    ensure!(steps.is_empty(), "{steps:#?}");
    Ok(true)
}
